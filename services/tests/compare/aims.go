package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// metric is one statistic of a result.
type metric struct {
	name  string
	value func(*workload.Result) float64
}

var (
	throughput   = metric{"throughput", func(r *workload.Result) float64 { return r.Rate }}
	p99          = metric{"p99", func(r *workload.Result) float64 { return r.P99 }}
	postgresTime = metric{"PostgreSQL time per message", func(r *workload.Result) float64 { return r.Postgres }}
	serverTime   = metric{"server time per message", func(r *workload.Result) float64 { return r.Servers }}
	wal          = metric{"WAL per message", func(r *workload.Result) float64 { return r.WAL }}
	commits      = metric{"commits per message", func(r *workload.Result) float64 { return r.Commits }}
	statements   = metric{"statements per message", func(r *workload.Result) float64 { return r.Statements }}
	ownTime      = metric{"Queen's own time per message", func(r *workload.Result) float64 { return r.Servers - r.Postgres }}
	quietP99     = metric{"p99 of the quiet queue", func(r *workload.Result) float64 { return r.QuietP99 }}

	busiestBroker = metric{"busiest broker's time per message", func(r *workload.Result) float64 { return r.BusiestBroker }}
)

// values leaves out the results without a value. A system without PostgreSQL has none for its costs.
func (m metric) values(results map[int]*workload.Result) (values []float64) {
	for _, round := range slices.Sorted(maps.Keys(results)) {
		if v := m.value(results[round]); v > 0 {
			values = append(values, v)
		}
	}
	return values
}

// bound limits a ratio from one side. The zero value is for a ratio that has no aim.
type bound struct {
	AtLeast float64 `json:"at_least,omitempty"`
	AtMost  float64 `json:"at_most,omitempty"`
}

func atLeast(ratio float64) bound { return bound{AtLeast: ratio} }
func atMost(ratio float64) bound  { return bound{AtMost: ratio} }

func (b bound) String() string {
	switch {
	case b.AtLeast > 0:
		return fmt.Sprintf("at least %g", b.AtLeast)
	case b.AtMost > 0:
		return fmt.Sprintf("at most %g", b.AtMost)
	}
	return ""
}

// aims lists the ratios of Queen in a row to a system in another or the same row. Those against queenB
// are set for release 0.4.0. Without another system, the aim is for the value itself.
var aims = []struct {
	row                   string
	metric                metric
	otherRow, otherSystem string
	bound                 bound
}{
	{rowOrdinary, commits, "", "", atMost(1.2)},
	{rowOrdinary, postgresTime, rowOrdinary, river, atMost(0.9)},
	{rowOrdinary, ownTime, rowOrdinary, queenB, atMost(0.6)},
	{rowQueues24, throughput, rowQueues24, river, atLeast(1)},
	{rowQueues24, throughput, rowQueues24, pgmq, atLeast(1)},
	{rowMany, throughput, rowMany, river, atLeast(2.7)},
	{rowMany, throughput, rowMany, pgmq, atLeast(2)},
	{rowMany, postgresTime, rowMany, queenB, atMost(1.05)},
	{rowMany, throughput, rowMany, queenB, atLeast(0.95)},
	{rowAutopilot, throughput, rowMany, queen, bound{}},
	{rowManyNew, throughput, rowMany, queen, atLeast(0.75)},
	{rowSingle, throughput, rowSingle, river, atLeast(1.5)},
	{rowSingle, throughput, rowSingle, pgmq, atLeast(1.3)},
	{rowSingle, postgresTime, rowSingle, queenB, atMost(1.05)},
	{rowSingle, throughput, rowSingle, queenB, atLeast(0.95)},
	{rowSingleNew, throughput, rowSingleNew, river, atLeast(1.2)},
	{rowSingleNew, throughput, rowSingleNew, pgmq, atLeast(1.3)},
	{rowFew, postgresTime, rowFew, queenB, atMost(1.05)},
	{rowFew, throughput, rowFew, queenB, atLeast(0.95)},
	{rowFew, throughput, rowFew, rabbitmq, atLeast(1.5)},
	{rowFew, throughput, rowFew, redis, atLeast(0.7)},
	{rowBatches, throughput, rowBatches, redis, atLeast(1.3)},
	{rowBatches, postgresTime, rowBatches, queenB, atMost(1.05)},
	{rowBatches, throughput, rowBatches, queenB, atLeast(0.95)},
	{rowLatency1, p99, rowLatency1, rabbitmq, atMost(1.5)},
	{rowLatency4, p99, rowLatency4, rabbitmq, atMost(2.5)},
	{rowThreeOrdinary, postgresTime, rowOrdinary, queen, atMost(1.3)},
	{rowThreeMany, postgresTime, rowMany, queen, atMost(1.3)},
	{rowThreeMany, throughput, rowMany, queen, bound{}},
	{rowThreeFew, postgresTime, rowFew, queen, bound{}},
	{rowThreeFew, throughput, rowFew, queen, bound{}},
	{rowMillion, throughput, rowMany, queen, atLeast(0.85)},
	{rowOrdinaryStandby, throughput, rowOrdinaryStandby, queenB, atLeast(0.95)},
	{rowOrdinaryStandby, p99, rowOrdinaryStandby, queenB, atMost(1.2)},
	{rowManyStandby, throughput, rowManyStandby, queenB, atLeast(0.95)},
	{rowManyStandby, p99, rowManyStandby, queenB, atMost(1.2)},
	{rowOrdinarySnapshot, postgresTime, rowOrdinary, queen, atMost(1.1)},
	{rowManySnapshot, postgresTime, rowMany, queen, atMost(1.1)},
	{rowFewSnapshot, throughput, rowFewQuiet, queen, atLeast(0.3)},
	{rowFewSnapshot, quietP99, rowFewQuiet, queen, atMost(2)},
	{rowFew1000Snapshot, p99, "", "", atMost(250)},
	{rowSQSSingle, throughput, rowSingle, queen, atLeast(0.7)},
	{rowSQSBatches, throughput, rowSingle, river, atLeast(2)},
	{rowSQSInFlight, throughput, rowSQSBatches, queen, atLeast(0.8)},
	{rowSQSDelayed, throughput, rowSQSBatches, queen, atLeast(0.8)},
	{rowSQSGroups, throughput, rowSQSFIFO, queen, atLeast(0.8)},
	{rowSQSBlocked, throughput, rowSQSFIFO, queen, atLeast(0.8)},
	{rowWorkerTS, throughput, rowWorkerGo, queen, atLeast(0.5)},
	{rowWorkerTS, throughput, rowWorkerTS, pgBoss, atLeast(2)},
	{rowJobs, throughput, rowJobs, river, atLeast(2)},
	{rowJobsSingle, throughput, rowJobsSingle, river, atLeast(2)},
	{rowJobsTS, throughput, rowJobsTS, pgBoss, atLeast(2)},
	{rowJobsTSSingle, throughput, rowJobsTSSingle, pgBoss, atLeast(2)},
	{rowJobsFailing, throughput, rowJobs, queen, atLeast(0.7)},
	{rowWorkerPy, throughput, rowWorkerGo, queen, atLeast(0.2)},
	{rowWorkerPyAsync, throughput, rowWorkerGo, queen, atLeast(0.2)},
}

// scalingAims returns the aims of a row of the scaling table.
func (r *report) scalingAims(row row) (outcomes []outcome) {
	add := func(what string, values []float64, aim bound) {
		outcomes = append(outcomes, newOutcome(row.name, what, values, aim))
	}
	s, against := r.scaled(row, queen), " against row "+code(row.baseline)
	switch {
	case row.load.Brokers == 1:
		// In an open loop, every build has the same throughput.
		if r.selected(queenB) && row.load.Rate == 0 {
			ratios := r.ratios(throughput, r.results(row.name, queen), r.results(row.name, queenB))
			add(throughput.name+" against "+queenB, ratios, atLeast(0.97))
		}
	case row.scales == rowQueues24 || row.scales == rowBatches:
		if row.load.Brokers == 3 {
			add(busiestBroker.name+against, s.BusiestBroker, atMost(0.55))
		}
	default:
		add(postgresTime.name+against, s.Postgres, atMost(1.25))
		if row.load.Rate > 0 {
			add("added p99 in ms"+against, s.AddedP99, atMost(3))
		}
		if row.scales == rowMany && row.load.Brokers == 3 {
			add(throughput.name+against, s.Throughput, atLeast(0.8))
		}
	}
	return outcomes
}

// flat is the most that a size may grow between the first and the last period of the long run, and
// a worker's memory over a million messages.
const flat = 1.1

// longAims lists the ratios of the long run's last period to its first.
var longAims = []struct {
	what  string
	value func(workload.Period) float64
}{
	{"database size", func(p workload.Period) float64 { return float64(p.Database) }},
	{"memory of the services", func(p workload.Period) float64 { return float64(p.ServiceMemory) }},
}

// outcome is one aim with its ratio in each round, or its time for an added latency or a delay.
type outcome struct {
	Row    string    `json:"row"`
	What   string    `json:"what"`
	Ratios []float64 `json:"ratios"`
	Aim    bound     `json:"aim"`
	Status string    `json:"status,omitempty"`
}

func newOutcome(row, what string, ratios []float64, aim bound) outcome {
	o := outcome{Row: row, What: what, Ratios: ratios, Aim: aim}
	switch {
	case len(ratios) == 0:
		o.Status = "not measured"
	case aim == bound{}:
	case aim.AtLeast > 0 && median(ratios) < aim.AtLeast, aim.AtMost > 0 && median(ratios) > aim.AtMost:
		o.Status = "MISS"
	default:
		o.Status = "OK"
	}
	return o
}

// evaluate returns the aims of the selected rows, apart from those against a system that was not
// selected, and the ratios of rows to their baselines.
func (r *report) evaluate() (outcomes []outcome) {
	if !r.selected(queen) {
		return nil
	}
	otherBuild := r.options.before != "" || r.options.queenB != "" // and not only other settings
	for _, a := range aims {
		if r.hasRow(a.row) && a.otherSystem == "" {
			outcomes = append(outcomes, newOutcome(a.row, a.metric.name, a.metric.values(r.results(a.row, queen)), a.bound))
		}
		if !r.hasRow(a.row) || !r.selected(a.otherSystem) || a.otherSystem == queenB && !otherBuild {
			continue
		}
		other := a.otherSystem
		switch {
		case a.otherSystem == queen:
			other = "row " + code(a.otherRow)
		case a.otherRow != a.row:
			other += " in row " + code(a.otherRow)
		}
		ratios := r.ratios(a.metric, r.results(a.row, queen), r.results(a.otherRow, a.otherSystem))
		outcomes = append(outcomes, newOutcome(a.row, a.metric.name+" against "+other, ratios, a.bound))
	}
	for _, row := range r.options.rows {
		if row.table == tableScaling {
			outcomes = append(outcomes, r.scalingAims(row)...)
		}
		if row.load.Messages > 0 {
			outcomes = append(outcomes, r.memoryAim(row))
		}
		if row.baseline == "" || row.scales != "" || row.table == tableSQS || row.table == tableWorkers {
			continue
		}
		if row.table == tableWebhooks {
			outcomes = append(outcomes, r.webhookAim(row))
			continue
		}
		for _, m := range []metric{throughput, serverTime} {
			ratios := r.ratios(m, r.results(row.name, queen), r.results(row.baseline, queen))
			outcomes = append(outcomes, newOutcome(row.name, m.name+" against row "+code(row.baseline), ratios, bound{}))
		}
	}
	if r.hasRow(rowLong) {
		outcomes = append(outcomes, r.longOutcomes()...)
	}
	return outcomes
}

// longOutcomes returns the aims of the long run.
func (r *report) longOutcomes() (outcomes []outcome) {
	var behind, slowest []float64
	for _, result := range r.results(rowLong, queen) {
		most, least := 0.0, result.Rate
		for _, p := range result.Periods {
			most, least = max(most, p.RetentionBehind, p.PurgeBehind), min(least, p.Rate)
		}
		behind, slowest = append(behind, most), append(slowest, least/result.Rate)
	}
	outcomes = append(outcomes,
		newOutcome(rowLong, "most seconds that retention or the sidecar purge is behind", behind, atMost(60)),
		newOutcome(rowLong, "throughput, slowest period against the whole run", slowest, atLeast(0.9)))
	for _, a := range longAims {
		var ratios []float64
		for _, result := range r.results(rowLong, queen) {
			if first := a.value(result.Periods[0]); first > 0 {
				ratios = append(ratios, a.value(result.Periods[workload.Periods-1])/first)
			}
		}
		outcomes = append(outcomes, newOutcome(rowLong, a.what+", last period against first", ratios, atMost(flat)))
	}
	return outcomes
}

// ratios divides a metric round by round.
func (r *report) ratios(m metric, a, b map[int]*workload.Result) []float64 {
	return r.byRound(m, a, b, func(a, b float64) float64 { return a / b })
}

// byRound compares a metric in each round in which both sides have a value.
func (r *report) byRound(m metric, a, b map[int]*workload.Result, compare func(a, b float64) float64) (values []float64) {
	for round := 1; round <= r.options.rounds; round++ {
		if a[round] != nil && b[round] != nil && m.value(b[round]) > 0 {
			values = append(values, compare(m.value(a[round]), m.value(b[round])))
		}
	}
	return values
}
