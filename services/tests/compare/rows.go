package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/queenmq/queen/services/tests/compare/internal/workload"
)

// The names of the systems.
const (
	queen    = "queen"
	queenB   = "queen-b"
	river    = "river"
	pgmq     = "pgmq"
	redis    = "redis"
	rabbitmq = "rabbitmq"
	nats     = "nats"
	pgBoss   = "pg-boss"
)

var systemNames = []string{queen, queenB, river, pgmq, redis, rabbitmq, nats, pgBoss}

// The names of the rows.
const (
	rowBatches   = "batches"
	rowFew       = "few"
	rowMany      = "many"
	rowMany300   = "many300"
	rowAutopilot = "autopilot"
	rowManyNew   = "many-new"
	rowSingle    = "single"
	rowSingleNew = "single-new"
	rowLatency1  = "latency-1"
	rowLatency4  = "latency-4"
	rowThreeFew  = "three-few"
	rowThreeMany = "three-many"
	rowMillion   = "million"
	rowSteady    = "steady"
	rowLong      = "long"
	rowCustom    = "custom"

	rowOrdinary        = "ordinary"
	rowOrdinaryNew     = "ordinary-new"
	rowTenGroups       = "ten-groups"
	rowQueues24        = "queues24"
	rowThreeOrdinary   = "three-ordinary"
	rowRetentionSpread = "retention-spread"
)

// idleTimeFactor lengthens the row with idle partitions. Their cost is that of the rescans and the
// statistics, which run about once a minute, so a few seconds would see either all of it or none.
const idleTimeFactor = 6

const (
	// steadyRate is the messages per second of row steady. Two cores sustain it, and its dedup window is
	// written in seconds.
	steadyRate = 1000
	// longShare is the part of the highest throughput that row long offers.
	longShare = 0.7
)

// row is one workload, with the peers that run it beside Queen.
type row struct {
	name, what string
	load       load
	peers      []string
	baseline   string // an earlier row, which runs whenever this one does and by which it is divided
	table      string
	scales     string // the name of the load, if the row is one of several that differ in their brokers
}

type load = workload.Load

func vary(l load, change func(*load)) load {
	change(&l)
	return l
}

// tables holds the sets of rows that -table selects. The first is the default. Counts of 10,000 and
// more partitions or stored items are divided by divisor.
var tables = []struct {
	name string
	rows func(divisor int) []row
}{
	{"queues", queueRows}, {tableConditions, conditionRows},
	{"broker", brokerRows}, {"retention", retentionRows}, {"timers", timerRows}, {"kv", keyRows}, {"admin", adminRows},
	{tableWebhooks, webhookRows}, {tableSQS, sqsRows}, {tableWorkers, workerRows}, {tableJobs, jobRows},
	{tableCalls, callRows}, {tableScaling, scalingRows},
}

// allRows returns the rows in the order in which they run.
func allRows(divisor int, custom load) (rows []row) {
	for _, t := range tables {
		for _, r := range t.rows(divisor) {
			r.table = t.name
			rows = append(rows, r)
		}
	}
	r := newRow(rowCustom, "the load that the flags describe", custom)
	if custom.Brokers > 1 {
		one := onOneBroker(r)
		rows, r.baseline, r.scales = append(rows, one), one.name, one.scales
	}
	return append(rows, r)
}

func newRow(name, what string, l load, peers ...string) row {
	return row{name: name, what: what, load: l, peers: peers}
}

func namedRows(rows []row) map[string]row {
	named := map[string]row{}
	for _, r := range rows {
		named[r.name] = r
	}
	return named
}

func (r row) against(baseline string) row {
	r.baseline = baseline
	return r
}

// fewLoad is the load that the rows vary.
var fewLoad = load{
	Partitions: 8, Batch: 1, Producers: 32, Consumers: 8, PopBatch: 100, Backlog: 2000, Brokers: 1, PopPartitions: 1,
}

// lowRate is a rate at which few requests share a database call, in messages per second.
const lowRate = 300

// atLowRate returns the load of r as an open loop of independent producers.
func atLowRate(r row) row {
	// At one push a second, a producer waits for its own previous push too rarely to affect p99.
	r.load.Rate, r.load.Producers, r.load.Random = lowRate, lowRate, true
	what := fmt.Sprintf("%s at %d messages a second from independent producers", r.name, lowRate)
	return newRow(fmt.Sprint(r.name, lowRate), what, r.load)
}

const (
	ordinaryPartitions = 4800
	// quietWarmup is added to the warm-up of a quiet load. Its hundreds of consumers start at once on new database
	// sessions, and the messages that wait meanwhile would raise the throughput and p99 of the window.
	quietWarmup = 5 * time.Second
)

// quietLoad returns queues whose groups each have two consumers with default settings, and independent
// producers that each push one message a second.
func quietLoad(queues, groups, rate int) load {
	return vary(fewLoad, func(l *load) {
		l.Queues, l.Groups, l.Consumers, l.Partitions, l.Old = queues, groups, 2*queues*groups, ordinaryPartitions, true
		l.Rate, l.Producers, l.Random, l.Defaults, l.PopBatch = rate, rate, true, true, 1
	})
}

// queueRows returns the comparison with other queues.
func queueRows(divisor int) []row {
	manyLoad := vary(fewLoad, func(l *load) { l.Partitions, l.PopPartitions, l.Old = 10_000/divisor, 100, true })
	singleLoad := vary(manyLoad, func(l *load) { l.Consumers, l.PopPartitions = 64, 1 })
	// The ordered peers need a queue or a subject per partition, each with a fixed consumer. They
	// run only the rows with few partitions.
	all, unordered, latency := []string{river, pgmq, redis, rabbitmq, nats}, []string{river, pgmq}, []string{pgmq, rabbitmq}
	many := newRow(rowMany, "10,000 old partitions, pops of up to 100 partitions", manyLoad, unordered...)
	ordinary := quietLoad(60, 2, 200)
	return []row{
		newRow(rowOrdinary, "60 queues with two groups each, 200 messages a second, default settings", ordinary, unordered...),
		// Each push uses up one partition number of every queue, so these last for 20,000 messages.
		newRow(rowOrdinaryNew, "ordinary at 100 messages a second, with a new partition for each",
			vary(quietLoad(60, 2, 100), func(l *load) { l.Partitions, l.Old = 1_200_000/divisor, false })),
		newRow(rowTenGroups, "24 queues with ten groups each, 50 messages a second, default settings", quietLoad(24, 10, 50)),
		newRow(rowQueues24, "many over 24 queues with 3 consumers each", vary(manyLoad, func(l *load) { l.Queues, l.Consumers = 24, 3*24 }), unordered...),
		newRow(rowBatches, "batches of 100, 64 partitions", vary(fewLoad, func(l *load) {
			l.Partitions, l.Batch, l.Producers, l.PopBatch, l.PopPartitions, l.Backlog = 64, 100, 16, 1000, 8, 20_000
		}), all...),
		newRow(rowFew, "8 partitions", fewLoad, all...),
		many,
		atLowRate(many),
		newRow(rowAutopilot, "10,000 old partitions, pops with autopilot", vary(manyLoad, func(l *load) { l.Autopilot = true }), unordered...),
		newRow(rowManyNew, "100,000 partitions, mostly new, pops of up to 100 partitions",
			vary(manyLoad, func(l *load) { l.Partitions, l.Old = 100_000/divisor, false }), unordered...),
		newRow(rowSingle, "10,000 old partitions, pops of one partition, 64 consumers", singleLoad, unordered...),
		// 10,000 partitions would be old after the warm-up, so this row has more than a run can use.
		newRow(rowSingleNew, "a new partition for each message, pops of one partition, 64 consumers",
			vary(singleLoad, func(l *load) { l.Partitions, l.Old = 1_000_000/divisor, false }), unordered...),
		newRow(rowLatency1, "one producer, 8 partitions", vary(fewLoad, func(l *load) { l.Producers = 1 }), latency...),
		newRow(rowLatency4, "four producers, 8 partitions", vary(fewLoad, func(l *load) { l.Producers = 4 }), latency...),
		newRow(rowThreeOrdinary, "ordinary on three brokers behind a balancer of single requests", vary(ordinary, func(l *load) { l.Brokers = 3 })),
		newRow(rowThreeFew, "8 partitions, three brokers behind a balancer of single requests", vary(fewLoad, func(l *load) { l.Brokers = 3 })),
		newRow(rowThreeMany, "10,000 old partitions, three brokers behind a balancer of single requests", vary(manyLoad, func(l *load) { l.Brokers = 3 })),
		newRow(rowMillion, "a million old partitions, 10,000 of them active", vary(manyLoad, func(l *load) { l.Idle = 990_000 / divisor })),
		newRow(rowSteady, "many at 1,000 messages a second, with retention and a full dedup window",
			vary(manyLoad, func(l *load) { l.Retention, l.Rate = true, steadyRate/divisor })),
		// The rate is known only once many has run: see longRate.
		newRow(rowLong, "steady at 70 % of the throughput of many, in one long run", vary(manyLoad, func(l *load) { l.Retention = true })).against(rowMany),
	}
}

// systems returns the systems that run the row.
func (r row) systems() []string {
	if r.table == tableCalls {
		return []string{queen} // the calls are compiled into this program, and may not fit another build
	}
	return slices.Concat([]string{queen, queenB}, r.peers)
}

// cell identifies what is measured. Rows with equal cells share their measurements.
type cell struct {
	System string        `json:"system"`
	Load   workload.Load `json:"load"`
}

// cell returns what a system runs for the row. River and pgmq have neither partitions nor groups, so
// they get the row's pushes and queues, and deliver each message once.
func (r row) cell(system string) cell {
	if system != river && system != pgmq {
		return cell{system, r.load}
	}
	l := fewLoad
	l.Batch, l.Producers, l.PopBatch, l.Backlog = r.load.Batch, r.load.Producers, r.load.PopBatch, r.load.Backlog
	l.Rate, l.Random, l.Defaults = r.load.Rate, r.load.Random, r.load.Defaults
	if r.load.Queues > 1 {
		l.Queues, l.Partitions, l.Consumers = r.load.Queues, r.load.Queues, r.load.Consumers/max(r.load.Groups, 1)
	}
	return cell{system, l}
}
