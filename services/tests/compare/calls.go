package main

import (
	"io"

	"github.com/queenmq/queen/services/tests/compare/internal/system"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

const tableCalls = "calls"

func callRows(divisor int) []row {
	of := func(partitions int) load {
		return vary(fewLoad, func(l *load) {
			l.Feature, l.Partitions, l.Old, l.Batch = system.Calls, 10_000/divisor, true, partitions
		})
	}
	return []row{
		newRow("calls-1", "a push, claim and ack of one of 10,000 old partitions, against plain statements", of(1)),
		newRow("calls-20", "calls-1 with 20 partitions in each call", of(20)),
	}
}

// printCalls writes a line for each call of a row, and one for their sum.
func (r *report) printCalls(w io.Writer) {
	var lines [][]string
	for _, row := range r.options.rows {
		var rounds [][]workload.Call
		for _, result := range r.results(row.name, queen) {
			if len(result.Calls) > 0 {
				rounds = append(rounds, withSum(result.Calls))
			}
		}
		if len(rounds) == 0 {
			continue
		}
		for i, call := range rounds[0] {
			var columns [6][]float64
			for _, calls := range rounds {
				a, b := calls[i].Procedure, calls[i].Plain
				for k, v := range []float64{a.Postgres, b.Postgres, a.Postgres / b.Postgres, a.WAL, b.WAL, a.WAL / b.WAL} {
					columns[k] = append(columns[k], v)
				}
			}
			line := []string{code(row.name), call.Name}
			for _, values := range columns {
				line = append(line, spread(values))
			}
			lines = append(lines, line)
		}
	}
	printTable(w, lines, "Row", "Call", "Procedure, µs per message", "Plain statement", "Ratio",
		"Procedure, WAL bytes per message", "Plain statement", "Ratio")
}

func withSum(calls []workload.Call) (all []workload.Call) {
	sum := workload.Call{Name: "all"}
	for _, c := range calls {
		sum.Procedure.Postgres += c.Procedure.Postgres
		sum.Procedure.WAL += c.Procedure.WAL
		sum.Plain.Postgres += c.Plain.Postgres
		sum.Plain.WAL += c.Plain.WAL
		all = append(all, c)
	}
	return append(all, sum)
}
