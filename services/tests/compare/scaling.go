package main

import (
	"fmt"
	"io"
	"slices"
)

const (
	tableScaling = "scaling"
	maxBrokers   = 5

	byConnection = "connection"
	byRequest    = "request"
)

// scalingRows returns each load on one broker, and on two to maxBrokers with both kinds of balancing.
func scalingRows(divisor int) (rows []row) {
	for _, l := range scalingLoads(divisor) {
		one := onOneBroker(l)
		rows = append(rows, one)
		for brokers := 2; brokers <= maxBrokers; brokers++ {
			for _, balancing := range []string{byConnection, byRequest} {
				r := one.against(one.name)
				r.name = fmt.Sprintf("%s-%d-%s", l.name, brokers, balancing)
				r.what = fmt.Sprintf("%s on %d brokers, balanced by %s", l.name, brokers, balancing)
				r.load.Brokers, r.load.ByConnection = brokers, balancing == byConnection
				rows = append(rows, r)
			}
		}
	}
	return rows
}

func scalingLoads(divisor int) []row {
	named := namedRows(queueRows(divisor))
	loads := []row{named[rowMany], named[rowFew], named[rowSingle]}
	for _, r := range slices.Clone(loads) {
		loads = append(loads, atLowRate(r))
	}
	return append(loads, named[rowQueues24], named[rowBatches])
}

// onOneBroker returns the baseline for the rows that run the load of r on several brokers.
func onOneBroker(r row) row {
	r.load.Brokers, r.load.ByConnection = 1, false
	return row{name: r.name + "-1", what: r.what + ", one broker", load: r.load, scales: r.name}
}

// scaled compares a row with the same load on one broker, round by round.
type scaled struct {
	Row           string    `json:"row"`
	System        string    `json:"system"`
	Baseline      string    `json:"baseline"`
	Throughput    []float64 `json:"throughput"`
	AddedP99      []float64 `json:"added_p99_ms"`
	Postgres      []float64 `json:"postgres"`
	BusiestBroker []float64 `json:"busiest_broker"`
}

func (r *report) scaled(row row, system string) scaled {
	several, one := r.results(row.name, system), r.results(row.baseline, system)
	return scaled{
		Row: row.name, System: system, Baseline: row.baseline,
		Throughput:    r.ratios(throughput, several, one),
		AddedP99:      r.byRound(p99, several, one, func(a, b float64) float64 { return a - b }),
		Postgres:      r.ratios(postgresTime, several, one),
		BusiestBroker: r.ratios(busiestBroker, several, one),
	}
}

// scaling returns every comparison with one broker that has been measured.
func (r *report) scaling() (all []scaled) {
	for _, row := range r.options.rows {
		if row.scales == "" {
			continue
		}
		for _, system := range row.systems() {
			if s := r.scaled(row, system); len(s.Throughput) > 0 {
				all = append(all, s)
			}
		}
	}
	return all
}

func (r *report) printScaling(w io.Writer) {
	var lines [][]string
	for _, s := range r.scaling() {
		lines = append(lines, []string{code(s.Row), s.System, spread(s.Throughput), spread(s.AddedP99), spread(s.Postgres), spread(s.BusiestBroker)})
	}
	printTable(w, lines, "Against one broker", "System", "Throughput", "Added p99, ms", "PostgreSQL time", "Time of the busiest broker")
}
