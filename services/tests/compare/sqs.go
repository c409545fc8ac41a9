package main

import "github.com/queenmq/queen/services/tests/compare/internal/system"

const (
	tableSQS = "sqs"

	rowSQSBatches  = "sqs-batches"
	rowSQSSingle   = "sqs-single"
	rowSQSInFlight = "sqs-in-flight"
	rowSQSDelayed  = "sqs-delayed"
	rowSQSFIFO     = "sqs-fifo"
	rowSQSGroups   = "sqs-fifo-groups"
	rowSQSBlocked  = "sqs-fifo-blocked"
)

// sqsRows returns loads with as many producers and consumers as row single has.
func sqsRows(divisor int) []row {
	large := 100_000 / divisor
	single := vary(fewLoad, func(l *load) { l.Feature, l.Consumers, l.PopBatch = system.SQS, 64, 1 })
	batches := vary(single, func(l *load) { l.Batch, l.PopBatch = 10, 10 })
	// With a group for each batch of the backlog, blocked groups do not limit the throughput.
	fifo := vary(batches, func(l *load) { l.Feature, l.Partitions = system.SQSFIFO, l.Backlog/l.Batch })
	return []row{
		newRow(rowSQSSingle, "SQS sends, receives and deletes of one message", single).against(rowSingle),
		newRow(rowSQSBatches, "SQS sends, receives and deletes in batches of 10", batches).against(rowSingle),
		newRow(rowSQSInFlight, "sqs-batches with 100,000 messages in flight", with(batches, system.SQSInFlight, large)).against(rowSQSBatches),
		newRow(rowSQSDelayed, "sqs-batches with 100,000 delayed messages", with(batches, system.SQSDelayed, large)).against(rowSQSBatches),
		newRow(rowSQSFIFO, "sqs-batches on a FIFO queue with 200 old groups", fifo),
		newRow(rowSQSGroups, "sqs-fifo with 100,000 old groups", vary(fifo, func(l *load) { l.Partitions = large })).against(rowSQSFIFO),
		newRow(rowSQSBlocked, "sqs-fifo beside 100,000 blocked groups", with(fifo, system.SQSFIFO, large)).against(rowSQSFIFO),
	}
}
