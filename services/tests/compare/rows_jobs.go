package main

import "github.com/queenmq/queen/services/tests/compare/internal/system"

const (
	tableJobs = "jobs"

	rowJobs         = "jobs"
	rowJobsSingle   = "jobs-single"
	rowJobsFailing  = "jobs-failing"
	rowJobsTS       = "jobs-ts"
	rowJobsTSSingle = "jobs-ts-single"
)

// jobRows returns loads of empty jobs without order, for workers with their default settings.
func jobRows(int) []row {
	single := func(worker string) load {
		return vary(fewLoad, func(l *load) { l.Unordered, l.Worker, l.Consumers, l.Partitions = true, worker, 1, 64 })
	}
	batches := func(worker string) load {
		return vary(single(worker), func(l *load) { l.Batch, l.Producers, l.PopBatch, l.Backlog = 100, 16, 1000, 20_000 })
	}
	return []row{
		newRow(rowJobs, "jobs without order in pushes of 100, a Go worker", batches(system.GoWorker), river),
		newRow(rowJobsSingle, "jobs pushed singly", single(system.GoWorker), river),
		newRow(rowJobsFailing, "jobs, of which 2 % fail once", vary(batches(system.GoWorker), func(l *load) { l.Failing = true })).against(rowJobs),
		newRow(rowJobsTS, "jobs in TypeScript", batches(system.TypeScriptWorker), pgBoss),
		newRow(rowJobsTSSingle, "jobs-single in TypeScript", single(system.TypeScriptWorker), pgBoss),
	}
}
