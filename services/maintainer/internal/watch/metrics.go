package watch

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
)

// register creates all gauges.
func (w *Watch) register(meter metric.Meter) {
	meters.Flag(meter, "queen.postgres.up", "1 if the last poll of the database succeeded.", w.up.Load)
	g := meters.NewGroup(meter)
	off := g.Int("queen.retention.switched_off_queues", "", "Queues that have a retention period although their retention is disabled.")
	w.off.export(g, func(o meters.Observer, queues int64) { o.Int(off, queues) })
	w.registerServer(meters.NewGroup(meter))
	w.registerStorage(meters.NewGroup(meter))
	w.registerQueues(meters.NewGroup(meter))
	w.registerGroups(meters.NewGroup(meter))
}

// registerServer adds the server-wide gauges. One that the server withholds is negative and is not exported.
func (w *Watch) registerServer(g *meters.Group) {
	snapshot := g.Float("queen.postgres.oldest_snapshot", "s", "Age of the oldest snapshot of a session, prepared transaction, replication slot or standby: vacuum cannot remove newer row versions.")
	longest := g.Float("queen.postgres.longest_transaction", "s", "Age of the longest transaction.")
	long := g.Float("queen.postgres.long_transactions", "", "Transactions that have lasted for more than a minute.")
	longestIdle := g.Float("queen.postgres.longest_idle_transaction", "s", "Longest time that a session has been idle in a transaction.")
	idle := g.Float("queen.postgres.idle_transactions", "", "Sessions that are idle in a transaction.")
	lockWaiters := g.Float("queen.postgres.lock_waiters", "", "Sessions that wait for a lock.")
	connections := g.Float("queen.postgres.connections", "", "Connections of the server, of all databases.")
	maxConnections := g.Float("queen.postgres.max_connections", "", "Connections that the server allows.")
	reserved := g.Float("queen.postgres.reserved_connections", "", "Connections reserved for superusers.")
	freezeAge := g.Float("queen.postgres.freeze_age", "", "Transactions since the oldest one that is not frozen; the server stops writing at two billion.")
	size := g.Float("queen.postgres.database_size", "By", "Size of the database.")
	w.health.export(g, func(o meters.Observer, h DatabaseHealth) {
		known := func(gauge metric.Float64Observable, value float64) {
			if value >= 0 {
				o.Float(gauge, value)
			}
		}
		known(snapshot, h.OldestSnapshot)
		known(longest, h.LongestTransaction)
		known(long, float64(h.LongTransactions))
		known(longestIdle, h.LongestIdle)
		known(idle, float64(h.IdleInTransaction))
		known(lockWaiters, float64(h.WaitingForLocks))
		known(connections, float64(h.Connections))
		known(maxConnections, float64(h.MaxConnections))
		known(reserved, float64(h.ReservedConnections))
		known(freezeAge, float64(h.FreezeAge))
		known(size, float64(h.DatabaseBytes))
	})
}

// registerStorage adds the instruments of vacuum and of the write-ahead log.
func (w *Watch) registerStorage(g *meters.Group) {
	horizon := g.Int("queen.postgres.horizon_age", "", "Transactions since the oldest that a session, a replication slot or a prepared transaction still sees, by holder.")
	live := g.Int("queen.postgres.table_live_rows", "", "Estimated live rows of a frequently written table.")
	dead := g.Int("queen.postgres.table_dead_rows", "", "Estimated dead rows of a frequently written table.")
	walSize := g.Int("queen.postgres.wal_size", "By", "Write-ahead log kept on disk; none where the role is not a member of pg_monitor.")
	walWritten := g.Total("queen.postgres.wal_written", "By", "Write-ahead log written since the server was set up.")
	w.health.export(g, func(o meters.Observer, h DatabaseHealth) {
		for holder, age := range h.Horizons {
			o.Int(horizon, age, "holder", holder)
		}
		for _, t := range h.Tables {
			o.Int(live, t.Live, "table", t.Table)
			o.Int(dead, t.Dead, "table", t.Table)
		}
		if h.WALBytes != nil {
			o.Int(walSize, *h.WALBytes)
		}
		if h.WALWritten >= 0 {
			o.Int(walWritten, h.WALWritten)
		}
	})
}

// registerQueues adds the gauges of each queue.
func (w *Watch) registerQueues(g *meters.Group) {
	partitions := g.Float("queen.queue.partitions", "", "Partitions of a queue.")
	pending := g.Float("queen.queue.pending_messages", "", "Messages of a queue that its slowest consumer group has not consumed.")
	processing := g.Float("queen.queue.processing_messages", "", "Messages of a queue that are leased.")
	retained := g.Float("queen.queue.retained", "By", "Stored bytes of a queue.")
	oldest := g.Float("queen.queue.oldest_pending", "s", "Age of the oldest message of a queue that a consumer group has not consumed; 0 without one.")
	w.backlogs.export(g, func(o meters.Observer, backlogs []QueueBacklog) {
		for _, b := range backlogs {
			o.Float(partitions, float64(b.Partitions), "queue", b.Queue)
			o.Float(pending, float64(b.Pending), "queue", b.Queue)
			o.Float(processing, float64(b.Processing), "queue", b.Queue)
			o.Float(retained, float64(b.RetainedBytes), "queue", b.Queue)
			o.Float(oldest, b.OldestPendingSeconds, "queue", b.Queue)
		}
	})
}

// registerGroups adds the gauges of each consumer group in each queue.
func (w *Watch) registerGroups(g *meters.Group) {
	const summed = " The groups with the least lag may be summed as other."
	messages := g.Int("queen.consumer_group.lag_messages", "", "Messages of a queue that a consumer group has not consumed."+summed)
	partitions := g.Int("queen.consumer_group.lag_partitions", "", "Partitions that have messages for a consumer group and are not paused, halted or waiting."+summed)
	halted := g.Int("queen.consumer_group.halted_partitions", "", "Partitions that are halted for a consumer group until they are resumed or skipped."+summed)
	w.lags.export(g, func(o meters.Observer, lags []GroupLag) {
		for _, l := range lags {
			o.Int(messages, l.Messages, "queue", l.Queue, "group", l.Group)
			o.Int(partitions, l.Partitions, "queue", l.Queue, "group", l.Group)
			o.Int(halted, l.Halted, "queue", l.Queue, "group", l.Group)
		}
	})
}
