package watch

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/store"
)

const (
	queueKey  = attribute.Key("queue")
	groupKey  = attribute.Key("group")
	tableKey  = attribute.Key("table")
	holderKey = attribute.Key("holder")
)

// register registers all gauges.
func (w *Watch) register(meter metric.Meter) error {
	_, err1 := meter.Int64ObservableGauge("queen.postgres.up",
		metric.WithDescription("1 if the last poll of the database succeeded."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			w.mu.Lock()
			defer w.mu.Unlock()
			var up int64
			if w.up {
				up = 1
			}
			o.Observe(up)
			return nil
		}))
	_, err2 := meter.Int64ObservableGauge("queen.retention.switched_off_queues",
		metric.WithDescription("Queues that have a retention period although their retention is disabled."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			w.mu.Lock()
			defer w.mu.Unlock()
			if w.off.fresh() {
				o.Observe(w.off.value)
			}
			return nil
		}))
	return errors.Join(err1, err2, w.registerHealth(meter), w.registerParts(meter), w.registerQueues(meter), w.registerGroups(meter))
}

// registerHealth registers the server-wide gauges. One that the server withholds has no value.
func (w *Watch) registerHealth(meter metric.Meter) error {
	var errs []error
	for _, g := range []struct {
		name, unit, help string
		value            func(*store.DatabaseHealth) float64
	}{
		{"oldest_snapshot", "s", "Age of the oldest snapshot of a session, prepared transaction, replication slot or standby: vacuum cannot remove newer row versions.", func(h *store.DatabaseHealth) float64 { return h.OldestSnapshot }},
		{"longest_transaction", "s", "Age of the longest transaction.", func(h *store.DatabaseHealth) float64 { return h.LongestTransaction }},
		{"long_transactions", "", "Transactions that have lasted for more than a minute.", func(h *store.DatabaseHealth) float64 { return float64(h.LongTransactions) }},
		{"longest_idle_transaction", "s", "Longest time that a session has been idle in a transaction.", func(h *store.DatabaseHealth) float64 { return h.LongestIdle }},
		{"idle_transactions", "", "Sessions that are idle in a transaction.", func(h *store.DatabaseHealth) float64 { return float64(h.IdleInTransaction) }},
		{"lock_waiters", "", "Sessions that wait for a lock.", func(h *store.DatabaseHealth) float64 { return float64(h.WaitingForLocks) }},
		{"connections", "", "Connections of the server, of all databases.", func(h *store.DatabaseHealth) float64 { return float64(h.Connections) }},
		{"max_connections", "", "Connections that the server allows.", func(h *store.DatabaseHealth) float64 { return float64(h.MaxConnections) }},
		{"reserved_connections", "", "Connections reserved for superusers.", func(h *store.DatabaseHealth) float64 { return float64(h.ReservedConnections) }},
		{"freeze_age", "", "Transactions since the oldest one that is not frozen; the server stops writing at two billion.", func(h *store.DatabaseHealth) float64 { return float64(h.FreezeAge) }},
		{"database_size", "By", "Size of the database.", func(h *store.DatabaseHealth) float64 { return float64(h.DatabaseBytes) }},
	} {
		_, err := meter.Float64ObservableGauge("queen.postgres."+g.name, metric.WithUnit(g.unit), metric.WithDescription(g.help),
			metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
				w.withHealth(func(h *store.DatabaseHealth) {
					if value := g.value(h); value >= 0 {
						o.Observe(value)
					}
				})
				return nil
			}))
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// registerParts registers the instruments that have a label or may have no value.
func (w *Watch) registerParts(meter metric.Meter) error {
	tables := func(name, help string, value func(store.TableRows) int64) error {
		_, err := meter.Int64ObservableGauge("queen.postgres."+name, metric.WithDescription(help),
			metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
				w.withHealth(func(h *store.DatabaseHealth) {
					for _, t := range h.Tables {
						o.Observe(value(t), metric.WithAttributes(tableKey.String(t.Table)))
					}
				})
				return nil
			}))
		return err
	}
	_, err1 := meter.Int64ObservableGauge("queen.postgres.horizon_age",
		metric.WithDescription("Transactions since the oldest that a session, a replication slot or a prepared transaction still sees, by holder."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			w.withHealth(func(h *store.DatabaseHealth) {
				for holder, age := range h.Horizons {
					o.Observe(age, metric.WithAttributes(holderKey.String(holder)))
				}
			})
			return nil
		}))
	_, err2 := meter.Int64ObservableGauge("queen.postgres.wal_size", metric.WithUnit("By"),
		metric.WithDescription("Write-ahead log kept on disk; none where the role is not a member of pg_monitor."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			w.withHealth(func(h *store.DatabaseHealth) {
				if h.WALBytes != nil {
					o.Observe(*h.WALBytes)
				}
			})
			return nil
		}))
	_, err3 := meter.Int64ObservableCounter("queen.postgres.wal_written", metric.WithUnit("By"),
		metric.WithDescription("Write-ahead log written since the server was set up."),
		metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
			w.withHealth(func(h *store.DatabaseHealth) {
				if h.WALWritten >= 0 {
					o.Observe(h.WALWritten)
				}
			})
			return nil
		}))
	return errors.Join(err1, err2, err3,
		tables("table_live_rows", "Estimated live rows of a frequently written table.", func(t store.TableRows) int64 { return t.Live }),
		tables("table_dead_rows", "Estimated dead rows of a frequently written table.", func(t store.TableRows) int64 { return t.Dead }))
}

// withHealth calls use with the last health sample, unless it is stale.
func (w *Watch) withHealth(use func(*store.DatabaseHealth)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.health.fresh() {
		use(&w.health.value)
	}
}

// registerQueues registers the per-queue gauges.
func (w *Watch) registerQueues(meter metric.Meter) error {
	var errs []error
	for _, g := range []struct {
		name, unit, help string
		value            func(*store.QueueBacklog) float64
	}{
		{"partitions", "", "Partitions of a queue.", func(b *store.QueueBacklog) float64 { return float64(b.Partitions) }},
		{"pending_messages", "", "Messages of a queue that its slowest consumer group has not consumed.", func(b *store.QueueBacklog) float64 { return float64(b.Pending) }},
		{"processing_messages", "", "Messages of a queue that are leased.", func(b *store.QueueBacklog) float64 { return float64(b.Processing) }},
		{"retained", "By", "Stored bytes of a queue.", func(b *store.QueueBacklog) float64 { return float64(b.RetainedBytes) }},
		{"oldest_pending", "s", "Age of the oldest message of a queue that a consumer group has not consumed; 0 without one.", func(b *store.QueueBacklog) float64 { return b.OldestPendingSeconds }},
	} {
		_, err := meter.Float64ObservableGauge("queen.queue."+g.name, metric.WithUnit(g.unit), metric.WithDescription(g.help),
			metric.WithFloat64Callback(func(_ context.Context, o metric.Float64Observer) error {
				w.mu.Lock()
				defer w.mu.Unlock()
				if w.backlogs.fresh() {
					for i := range w.backlogs.value {
						b := &w.backlogs.value[i]
						o.Observe(g.value(b), metric.WithAttributes(queueKey.String(b.Queue)))
					}
				}
				return nil
			}))
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// registerGroups registers the gauges of each consumer group in each queue.
func (w *Watch) registerGroups(meter metric.Meter) error {
	var errs []error
	for _, g := range []struct {
		name, help string
		value      func(*store.GroupLag) int64
	}{
		{"queen.consumer_group.lag_messages", "Messages of a queue that a consumer group has not consumed.", func(l *store.GroupLag) int64 { return l.Messages }},
		{"queen.consumer_group.lag_partitions", "Partitions that have messages for a consumer group and are not paused, halted or waiting.", func(l *store.GroupLag) int64 { return l.Partitions }},
		{"queen.consumer_group.halted_partitions", "Partitions that are halted for a consumer group until they are resumed or skipped.", func(l *store.GroupLag) int64 { return l.Halted }},
	} {
		_, err := meter.Int64ObservableGauge(g.name, metric.WithDescription(g.help+" The groups with the least lag may be summed as other."),
			metric.WithInt64Callback(func(_ context.Context, o metric.Int64Observer) error {
				w.mu.Lock()
				defer w.mu.Unlock()
				if w.lags.fresh() {
					for i := range w.lags.value {
						l := &w.lags.value[i]
						o.Observe(g.value(l), metric.WithAttributes(queueKey.String(l.Queue), groupKey.String(l.Group)))
					}
				}
				return nil
			}))
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
