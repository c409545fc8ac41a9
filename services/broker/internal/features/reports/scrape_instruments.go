package reports

import (
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/store"
)

// instruments holds the metrics that are read from the database and those of this broker.
type instruments struct {
	totals                  [9]metric.Int64Observable
	acks                    metric.Int64Observable
	rates                   [8]metric.Float64Observable
	ackRate, lag            metric.Float64Observable
	totalDeadLetters, depth metric.Int64Observable

	staged, stagedCapped    metric.Int64Observable
	stagedAge, scheduleLate metric.Float64Observable

	suspended, expiring metric.Int64Observable
	rateLimit           metric.Float64Observable
	maxRunning, running metric.Int64Observable

	parked, healthy metric.Int64Observable
}

// totals are the counters of the installation.
var totals = [...]struct { //nolint:gochecknoglobals // a constant
	name, help string
	value      func(*store.WorkerMetrics) int64
}{
	{"queen.cluster.push_requests", "Push requests of all brokers since installation.", func(w *store.WorkerMetrics) int64 { return w.PushRequests }},
	{"queen.cluster.push_messages", "Messages stored by all brokers and sweepers since installation.", func(w *store.WorkerMetrics) int64 { return w.PushMessages }},
	{"queen.cluster.pop_requests", "Pop requests of all brokers since installation.", func(w *store.WorkerMetrics) int64 { return w.PopRequests }},
	{"queen.cluster.pop_messages", "Messages delivered by all brokers since installation.", func(w *store.WorkerMetrics) int64 { return w.PopMessages }},
	{"queen.cluster.ack_requests", "Requests with acks of all brokers since installation.", func(w *store.WorkerMetrics) int64 { return w.AckRequests }},
	{"queen.cluster.ack_messages", "Acks of all brokers since installation that had an effect.", func(w *store.WorkerMetrics) int64 { return w.AckSuccess }},
	{"queen.cluster.transactions", "Transactions of all brokers since installation.", func(w *store.WorkerMetrics) int64 { return w.Transactions }},
	{"queen.cluster.db_errors", "Failed database calls of all brokers since installation.", func(w *store.WorkerMetrics) int64 { return w.DatabaseErrors }},
	{"queen.cluster.dlq", "Messages that all brokers have dead-lettered since installation.", func(w *store.WorkerMetrics) int64 { return w.DeadLetters }},
}

// rates are the per-queue gauges. Each covers the last recorded minute.
var rates = [...]struct { //nolint:gochecknoglobals // a constant
	name, unit, help string
	value            func(*QueueRate) float64
}{
	{"queen.queue.push_requests_per_minute", "", "Push requests of a queue in its last minute.", func(r *QueueRate) float64 { return float64(r.PushRequests) }},
	{"queen.queue.push_messages_per_minute", "", "Messages stored in a queue in its last minute.", func(r *QueueRate) float64 { return float64(r.PushMessages) }},
	{"queen.queue.pop_messages_per_minute", "", "Messages of a queue delivered in its last minute.", func(r *QueueRate) float64 { return float64(r.PopMessages) }},
	{"queen.queue.pop_empty_per_minute", "", "Pops of a queue that found nothing in its last minute.", func(r *QueueRate) float64 { return float64(r.PopEmpty) }},
	{"queen.queue.transactions_per_minute", "", "Transactions with a queue in its last minute.", func(r *QueueRate) float64 { return float64(r.Transactions) }},
	{"queen.queue.conflated_per_minute", "", "Messages of a queue that conflating groups skipped in its last minute.", func(r *QueueRate) float64 { return float64(r.Conflated) }},
	{"queen.queue.parked_consumers", "", "Pops that waited for a queue in its last minute, on average.", func(r *QueueRate) float64 { return r.Parked }},
	{"queen.queue.metrics_age", "s", "Age of the last minute of a queue, from its beginning.", func(r *QueueRate) float64 { return r.AgeSeconds }},
}

// newInstruments adds the instruments to g. Brokers export the sweepers' backlog too, because it matters
// most when no sweeper runs.
func newInstruments(g *meters.Group) *instruments {
	in := &instruments{
		acks:             g.Total("queen.cluster.ack", "", "Acks processed by all brokers since installation, by result."),
		ackRate:          g.Float("queen.queue.ack_per_minute", "", "Acks of a queue in its last minute, by result."),
		lag:              g.Float("queen.queue.pop_lag", "ms", "Age of the messages of a queue at their delivery, in its last minute."),
		totalDeadLetters: g.Int("queen.dlq_depth", "", "Dead letters of all queues."),
		depth:            g.Int("queen.dlq_depth_by_queue", "", "Dead letters of a queue."),
		staged:           g.Int("queen.staging.backlog_messages", "", "Staged messages that are due and wait for a sweeper."),
		stagedCapped:     g.Int("queen.staging.backlog_capped", "", "1 if the count of staged messages stopped at its limit."),
		stagedAge:        g.Float("queen.staging.oldest_age", "s", "How long the oldest staged message has been due."),
		scheduleLate:     g.Float("queen.schedules.oldest_late", "s", "How late the most overdue schedule is."),
		suspended:        g.Int("queen.tenants.suspended", "", "Tenants that are not active, by state and cause. The cause split means an unfinished split."),
		expiring:         g.Int("queen.consumer_group.expiring_partitions", "", "Partitions in which the lease of a consumer group keeps expiring. Other groups have no series."),
		rateLimit:        g.Float("queen.consumer_group.rate_limit", "", "Messages per second that a consumer group may get, as a whole or in each partition or share. Other groups have no series."),
		maxRunning:       g.Int("queen.consumer_group.max_running", "", "Messages that a consumer group may run at once, as a whole or in each share. Other groups have no series."),
		running:          g.Int("queen.consumer_group.running", "", "Messages that a consumer group with maxRunning runs now."),
		parked:           g.Int("queen.parked_long_polls", "", "Pops that wait at this broker, by queue."),
		healthy:          g.Int("queen.file_buffer_db_healthy", "", "1 while this broker can reach the database."),
	}
	for i, c := range totals {
		in.totals[i] = g.Total(c.name, "", c.help)
	}
	for i, r := range rates {
		in.rates[i] = g.Float(r.name, r.unit, r.help)
	}
	return in
}

// observe records the values from the database.
func (in *instruments) observe(s *snapshot, o metric.Observer) {
	scope := scopeKey.String("cluster")
	cluster := labelled(scope)
	for i, c := range totals {
		o.ObserveInt64(in.totals[i], c.value(&s.cluster), cluster)
	}
	o.ObserveInt64(in.acks, s.cluster.AckSuccess, labelled(scope, resultKey.String("success")))
	o.ObserveInt64(in.acks, s.cluster.AckFailed, labelled(scope, resultKey.String("failed")))
	for i := range s.rates {
		r := &s.rates[i]
		for k, g := range rates {
			o.ObserveFloat64(in.rates[k], g.value(&r.QueueRate), r.queue)
		}
		o.ObserveFloat64(in.ackRate, float64(r.AckSuccess), r.success)
		o.ObserveFloat64(in.ackRate, float64(r.AckFailed), r.failed)
		o.ObserveFloat64(in.lag, r.AvgLagMillis, r.mean)
		o.ObserveFloat64(in.lag, r.MaxLagMillis, r.longest)
	}
	o.ObserveInt64(in.staged, s.staging.Messages)
	o.ObserveInt64(in.stagedCapped, meters.Bit(s.staging.Messages >= StagingRowsCounted))
	o.ObserveFloat64(in.stagedAge, s.staging.OldestSeconds)
	o.ObserveFloat64(in.scheduleLate, s.staging.ScheduleLateSeconds)
	in.observeTenants(o, s)
	for _, e := range s.expiring {
		o.ObserveInt64(in.expiring, e.Partitions, meters.Labels("queue", e.Queue, "group", e.Group))
	}
	for _, l := range s.limited {
		for scope, rate := range map[string]float64{"group": l.Rate, "partition": l.PartitionRate, "share": l.ShareRate} {
			if rate > 0 {
				o.ObserveFloat64(in.rateLimit, rate, meters.Labels("queue", l.Queue, "group", l.Group, "scope", scope))
			}
		}
		if l.MaxRunning > 0 {
			o.ObserveInt64(in.maxRunning, l.MaxRunning, meters.Labels("queue", l.Queue, "group", l.Group, "scope", "group"))
			o.ObserveInt64(in.running, l.Running, meters.Labels("queue", l.Queue, "group", l.Group))
		}
		if l.ShareMaxRunning > 0 {
			o.ObserveInt64(in.maxRunning, l.ShareMaxRunning, meters.Labels("queue", l.Queue, "group", l.Group, "scope", "share"))
		}
	}
	o.ObserveInt64(in.totalDeadLetters, s.totalDeadLetters, cluster)
	for i := range s.deadLetters {
		o.ObserveInt64(in.depth, s.deadLetters[i].count, s.deadLetters[i].queue)
	}
}

// observeLocal records the values of this broker.
func (in *instruments) observeLocal(parked map[string]int64, healthy bool, o metric.Observer) {
	for name, n := range parked {
		o.ObserveInt64(in.parked, n, labelled(queueKey.String(name)))
	}
	o.ObserveInt64(in.healthy, meters.Bit(healthy))
}

// observeTenants also reports zeros, so that each series exists before the first suspension.
func (in *instruments) observeTenants(o metric.Observer, s *snapshot) {
	for _, state := range []string{"suspending", "suspended", "erasing", "erased"} {
		for _, cause := range []string{"operator", "split", "otherCell"} {
			o.ObserveInt64(in.suspended, s.suspended[state][cause], meters.Labels("state", state, "cause", cause))
		}
	}
}
