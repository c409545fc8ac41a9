package main

import (
	"context"
	"fmt"
)

// Each table is a set of rows with its own make target.
const (
	tableBroker    = "broker"
	tableRetention = "retention"
	tableTimers    = "timers"
	tableKV        = "kv"
	tableAdmin     = "admin"
)

var tables = []string{tableBroker, tableRetention, tableTimers, tableKV, tableAdmin}

// rows returns the rows of the selected table, or of an A/B run, in the order in which they run.
func rows(o options) []row {
	if o.ab.enabled() {
		return abRows(o)
	}
	switch o.table {
	case tableRetention:
		return retentionRows(o)
	case tableTimers:
		return timersRows(o)
	case tableKV:
		return kvRows()
	case tableAdmin:
		return adminRows(o)
	}
	all := append(brokerRows(o), beforeRows(o)...)
	// A load that only A/B runs have can still be selected by name. It then runs side A alone.
	for _, r := range abRows(o) {
		if abOnly[r.name] != "" {
			r.extra = true
			all = append(all, r)
		}
	}
	return all
}

// services returns the services that a table needs.
func services(table string) []string {
	switch table {
	case tableRetention, tableAdmin:
		return []string{"broker", "maintainer"}
	case tableBroker, tableTimers:
		return []string{"broker", "sweeper"}
	}
	return []string{"broker"}
}

func brokerRows(o options) []row {
	return []row{
		{name: "w2", what: "100 messages per request, 64 partitions, 8 pushers, push only, against baselines A and B", run: runW2},
		{name: "auth", what: "w1 with an HS256 token on every request against w1 without authentication", run: runAuth},
		{name: "encryption", what: "w2e on an encrypted queue against w2e without a key", run: runEncryption},
		{name: "w1s", what: "push 1, pop 1, ack 1 on the partitions of w1", run: w1single(w1Partitions)},
		{name: "ephemeral", what: "w1s on an ephemeral queue against w1s on a durable one, both in a closed loop", run: runEphemeral},
		{name: "w1s-64", what: "w1s on 64 partitions", run: w1single(64), extra: true},
		{name: "r", what: "pushes of w1 against a plain INSERT of one row per transaction (baseline R)", run: runR},
		{name: "rss", what: "resident memory of the broker after w4", run: runResident},
		{name: "sdk-w1", what: "w1 through the Go SDK with its defaults against this driver, both in a closed loop", run: runSDKW1},
		{name: "sdk-w4", what: "w4 through the Go SDK with its defaults against this driver, both in a closed loop", run: runSDKW4},
		{name: "idle-lanes", what: "100 active among 100,000 partitions against 100 partitions", run: runIdlePartitions},
		{name: "holds", what: "100 active partitions beside 100,000 waiting or halted ones against the 100 alone; queries of idle pops", run: runHolds},
		{name: "due", what: "end of a retry delay to delivery at a pop parked on another broker, idle, on each route", run: runDue},
		{name: "dedup", what: fmt.Sprintf("client ids, a window of 1 h with %d ids of the last ten minutes against no window; restarts", o.scale.History), run: runDedup},
		{name: "big-segments", what: "pops of 1 from segments of 10,000 messages against segments of 1", run: runBigSegments},
		{name: "spool", what: "the drain of a spool against direct pushes: w2, and 100 messages over 100 of 10,000 partitions per request", run: runSpool},
		{name: "schedules", what: fmt.Sprintf("sweeper cycles with %d schedules that are not due against as many timers; then all due at once", o.scale.Timers), run: runSchedules},
		{name: "hop", what: "push on one broker to delivery at a pop parked on another, idle", run: runHop},
		{name: "parked", what: "memory of 10,000 parked pops", run: runParked},
		{name: "streams", what: "stream cycles of 100 messages and of 1, each with state and sink messages, against the same work by /transaction", run: runStreams},
		{name: "send", what: "queen.send in a transaction against an INSERT of the same payload in a transaction, 8 clients", run: runSend},
		{name: "move", what: fmt.Sprintf("one sweeper moves %d sent messages into %d partitions, against the pushes of w2", 2*o.scale.Timers, movePartitions), run: runMove},
		{name: "sent", what: "queen.send to delivery at a parked pop, while messages keep coming and after a silence; probes without any send", run: runSent},
		{name: "custom", what: "the load that -partitions, -pushers, -batch and so on describe, against baselines A and B", run: runCustom(o.custom), extra: true},
	}
}

func retentionRows(o options) []row {
	stale, many, partitions := o.scale.Stale, o.scale.IdlePartitions, o.scale.Partitions
	return []row{
		{name: "sweep", what: fmt.Sprintf("delete %d segments of 6 kB, against a plain ranged DELETE of the same rows", stale), run: runSweep},
		{name: "beside", what: "pushes of w2 to partitions that such a sweep empties, against the same without it", run: runBeside},
		{name: "evict", what: fmt.Sprintf("eviction of messages while %d segments of another queue are being deleted", stale), run: runEvict},
		{name: "idle", what: fmt.Sprintf("a cycle with nothing due in %d partitions", many), run: runIdle},
		{name: "held", what: fmt.Sprintf("cycles with %d partitions due and held by one abandoned group", many), run: runHeld},
		{name: "stats", what: fmt.Sprintf("refresh of the statistics of %d partitions with 3 groups", partitions), run: runStats},
		{name: "memory", what: "resident memory of the maintainer in the preceding rows", run: runMemory},
	}
}

func timersRows(o options) []row {
	sc := o.scale
	return []row{
		{name: "delay0", what: "timer without delay, from its schedule to a parked pop, idle", run: runDelay0},
		{name: "rested", what: fmt.Sprintf("the same after %s without any timer, on %d installations", sc.IdleTime, sc.IdleStacks), run: runRested},
		{name: "unhinted", what: "the same as delay0 with hints switched off", run: runUnhinted},
		{name: "backlog", what: fmt.Sprintf("%d timers due at once over %d partitions, one sweeper", sc.Timers, timerPartitions), run: runBacklog},
		{name: "beside", what: "pushes of w2 at half their maximum to partitions into which such a backlog is fired, against the same without it", run: runBesideFire},
		{name: "two", what: "two sweepers on such a backlog against one", run: runTwo},
		{name: "later", what: fmt.Sprintf("cycles while %d timers are not yet due", sc.FutureTimers), run: runLater},
	}
}

func kvRows() []row {
	return []row{
		{name: "kv", what: "get, incr, putIfAbsent 30/60/10 by 32 clients, against the same calls and plain statements by pgbench", run: runKV},
		{name: "kvbatch", what: "calls of 25 such operations against calls of one", run: runKVBatch},
	}
}

func adminRows(o options) []row {
	k := adminBulk(o.scale)
	return []row{
		{name: "routes", what: fmt.Sprintf("management routes and scrapes with %d messages in %d partitions of %d queues%s",
			k.total()*k.messages, k.queues*k.partitions, k.queues, adminShare(o.scale)), run: runAdmin},
	}
}

// addCosts adds the processor time and the WAL bytes per message.
func (o *outcome) addCosts(blocks []block) {
	o.addInfo("broker", "µs/msg", each(blocks, block.brokerCPU))
	o.addInfo("postgres", "µs/msg", each(blocks, block.postgresCPU))
	o.addInfo("driver", "µs/msg", each(blocks, block.driverCPU))
	o.addInfo("WAL", "B/msg", each(blocks, block.walBytes))
}

// single runs fn with one broker on a new database.
func (b *bench) single(ctx context.Context, fn func(s *stack) error) error {
	return b.testbed.withBrokers(ctx, 1, fn)
}
