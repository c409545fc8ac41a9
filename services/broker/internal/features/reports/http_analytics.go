package reports

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"time"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/wire"
)

func (a *Routes) addAnalyticsRoutes() {
	a.AddRead("/api/v1/status", entry.ReadStatistics, a.series("status", Database.Status, byQueue, byLabels))
	a.ReadWith("/api/v1/status/queues", entry.Read, labelNames("from", "to", "limit", "offset"), a.statusQueues).Finding(httpapi.Listed)
	a.ReadWith("/api/v1/status/queues/:queue", entry.Read, wire.NewNames(includePartitions), a.statusQueue)
	a.ReadWith("/api/v1/status/analytics", entry.Read, labelNames("from", "to", "interval"), a.messageVolume).Finding(httpapi.Listed)
	a.Handle(http.MethodPost, "/api/v1/stats/refresh", entry.RefreshStatistics, a.refreshStats)
	a.ReadWith("/api/v1/analytics/backlog", entry.Read, wire.NewNames("queue", "from", "to"), a.backlogSeries).Finding(httpapi.Named)
	a.AddRead("/api/v1/analytics/queue-lag", entry.Read, a.series("queue lag", Database.QueueLag, byQueue)).Finding(httpapi.Listed)
	a.AddRead("/api/v1/analytics/queue-ops", entry.Read, a.series("queue ops", Database.QueueOps, byQueue)).Finding(httpapi.Listed)
	a.AddRead("/api/v1/analytics/queue-parked-replicas", entry.Read, a.series("parked replicas", Database.QueueParkedReplicas, byQueue)).Finding(httpapi.Listed)
	a.AddRead("/api/v1/analytics/retention", entry.Read, a.series("retention analytics", Database.RetentionTimeseries, byQueue, grouped)).Finding(httpapi.Listed)
	a.AddRead("/api/v1/analytics/system-metrics", entry.ReadStatistics, a.series("system metrics", Database.SystemMetrics, byProcess))
	a.AddRead("/api/v1/analytics/worker-metrics", entry.ReadStatistics, a.series("worker metrics", Database.WorkerMetrics, byQueue, byLabels, byProcess))
	a.AddRead("/api/v1/analytics/workload", entry.Read, a.series("workload", Database.Workload, byQueue, byLabels, grouped)).Finding(httpapi.Listed)
	a.ReadWith("/api/v1/analytics/dlq-signatures", entry.Read, wire.NewNames("queue", "limit"), a.dlqSignatures).Finding(httpapi.Named)
	a.ReadWith("/api/v1/analytics/partition-liveness", entry.Read, labelNames("limit"), a.partitionLiveness).Finding(httpapi.Listed)
	a.Read("/api/v1/analytics/postgres-stats", entry.ReadStatistics, a.postgresStats)
}

// Limits of a time series. In the longest windows each point covers six hours.
const (
	seriesPointsMax = 10_000
	seriesWindowMax = seriesPointsMax * 6 * time.Hour
)

// labelNames returns the parameters that select queues, plus the given ones.
func labelNames(more ...string) *wire.Names {
	return wire.NewNames(append([]string{"queue", "namespace", "task"}, more...)...)
}

// seriesFilter declares some parameters of a time series and the function that reads them.
type seriesFilter struct {
	names []string
	read  func(p *wire.Fields, f *TimeseriesFilter)
}

// series returns the handler for a time series that takes a window and the given filters.
func (a *Routes) series(
	verb string, read func(d Database, ctx context.Context, f TimeseriesFilter) (json.RawMessage, error), filters ...seriesFilter,
) httpapi.Handler {
	names := []string{"from", "to"}
	for _, filter := range filters {
		names = append(names, filter.names...)
	}
	return httpapi.WithQuery(wire.NewNames(names...), func(c *httpapi.Exchange, p *wire.Fields) error {
		var f TimeseriesFilter
		f.From, f.To = window(p, seriesWindowMax)
		for _, filter := range filters {
			filter.read(p, &f)
		}
		if err := p.Err(); err != nil {
			return err
		}
		f.Scope = c.Call.Scope()
		return c.Procedure(verb, func(ctx context.Context) (json.RawMessage, error) { return read(a.Store, ctx, f) })
	})
}

var (
	byQueue = seriesFilter{[]string{"queue"}, func(p *wire.Fields, f *TimeseriesFilter) {
		f.Queue = p.Name("queue", wire.KindQueue)
	}}
	byLabels = seriesFilter{[]string{"namespace", "task"}, func(p *wire.Fields, f *TimeseriesFilter) {
		f.Namespace, f.Task = p.Name("namespace", wire.KindNamespace), p.Name("task", wire.KindTask)
	}}
	byProcess = seriesFilter{[]string{"hostname", "workerId"}, func(p *wire.Fields, f *TimeseriesFilter) {
		f.Hostname = p.Name("hostname", "hostname")
		if p.Given("workerId") {
			worker := p.Int("workerId", 0, 0, math.MaxInt32)
			f.Worker = &worker
		}
	}}
	grouped = seriesFilter{[]string{"groupBy"}, func(p *wire.Fields, f *TimeseriesFilter) {
		var known bool
		if f.GroupBy, known = wire.MatchWord(p.Text("groupBy"), "namespace", "task", "queue"); !known && p.Given("groupBy") {
			p.Fail(wire.Invalid("bad groupBy"))
		}
	}}
)

// window reads and validates the parameters from and to. Either may be absent.
func window(p *wire.Fields, most time.Duration) (from, to time.Time) {
	from, to = p.Time("from"), p.Time("to")
	end := to
	if end.IsZero() {
		end = time.Now()
	}
	switch {
	case from.IsZero() && time.Until(end) > most: // the window then begins shortly before now
		p.Reject("to", "must be at most %d days ahead", most/(24*time.Hour))
	case from.IsZero():
	case from.After(end) && !to.IsZero():
		p.Reject("from", "must not be after to")
	case end.Sub(from) > most:
		p.Reject("from", "must be at most %d days before the end of the window", most/(24*time.Hour))
	}
	return from, to
}

// statusQueues handles GET /api/v1/status/queues. It returns the latest statistics. Clients send
// from and to, which are validated but have no effect.
func (a *Routes) statusQueues(c *httpapi.Exchange, p *wire.Fields) error {
	f := StatusFilter{
		Queue: p.Name("queue", wire.KindQueue), Namespace: p.Name("namespace", wire.KindNamespace), Task: p.Name("task", wire.KindTask),
	}
	f.Limit, f.Offset = httpapi.PageBounds(p, statusQueuesDefault)
	window(p, math.MaxInt64)
	if err := p.Err(); err != nil {
		return err
	}
	f.Scope = c.Call.Scope()
	return c.Procedure("queue status", func(ctx context.Context) (json.RawMessage, error) { return a.Store.StatusQueues(ctx, f) })
}

const statusQueuesDefault = 100

// statusQueue handles GET /api/v1/status/queues/:queue. The response always includes the
// partitions.
func (a *Routes) statusQueue(c *httpapi.Exchange, p *wire.Fields) error {
	queue, err := httpapi.PathName(c, "queue", wire.KindQueue)
	if err != nil {
		return err
	}
	detail := Database.QueueDetail
	if !p.Bool(includePartitions, true) {
		detail = Database.QueueDetailTotals
	}
	if err := p.Err(); err != nil {
		return err
	}
	return c.Lookup("queue status", func(ctx context.Context) (json.RawMessage, error) {
		return detail(a.Store, ctx, c.Call.Tenant, queue)
	})
}

// messageVolume handles GET /api/v1/status/analytics. An unknown interval is treated as an hour.
func (a *Routes) messageVolume(c *httpapi.Exchange, p *wire.Fields) error {
	width := time.Hour
	f := TimeseriesFilter{
		Queue: p.Name("queue", wire.KindQueue), Namespace: p.Name("namespace", wire.KindNamespace), Task: p.Name("task", wire.KindTask),
		Interval: p.Word("interval", "hour", "minute", "day"),
	}
	switch f.Interval {
	case "minute":
		width = time.Minute
	case "day":
		width = 24 * time.Hour
	default:
		f.Interval = ""
	}
	f.From, f.To = window(p, seriesPointsMax*width)
	if err := p.Err(); err != nil {
		return err
	}
	f.Scope = c.Call.Scope()
	return c.Procedure("analytics", func(ctx context.Context) (json.RawMessage, error) { return a.Store.Analytics(ctx, f) })
}

// backlogSeries handles GET /api/v1/analytics/backlog.
func (a *Routes) backlogSeries(c *httpapi.Exchange, p *wire.Fields) error {
	f := TimeseriesFilter{Scope: c.Call.Scope(), Queue: p.Name("queue", wire.KindQueue)}
	f.From, f.To = window(p, seriesWindowMax)
	if f.Queue == "" && c.Call.Queues != nil {
		p.Fail(entry.OutsideQueues("the backlog without the parameter queue covers all queues"))
	}
	if err := cmp.Or(p.Err(), c.Call.CheckQueues(f.Queue)); err != nil {
		return err
	}
	return c.Lookup("backlog", func(ctx context.Context) (json.RawMessage, error) { return a.Store.BacklogSeries(ctx, f) })
}

// refreshStats handles POST /api/v1/stats/refresh. It ignores the body.
func (a *Routes) refreshStats(c *httpapi.Exchange) error {
	return c.Procedure("stats refresh", a.Store.RefreshStatsNow)
}

// Defaults and maximums of the parameter limit on the next two routes.
const (
	signaturesDefault = 200
	signaturesMax     = 1000
	livenessDefault   = 20
	livenessMax       = 200
)

// dlqSignatures handles GET /api/v1/analytics/dlq-signatures.
func (a *Routes) dlqSignatures(c *httpapi.Exchange, p *wire.Fields) error {
	f := SignatureFilter{Queue: p.Name("queue", wire.KindQueue), Limit: p.Clamped("limit", signaturesDefault, 1, signaturesMax)}
	if f.Queue == "" {
		p.Fail(wire.Invalid("queue required"))
	}
	if err := cmp.Or(p.Err(), c.Call.CheckQueues(f.Queue)); err != nil {
		return err
	}
	f.Scope = c.Call.Scope()
	return c.Procedure("dead letter signatures", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.DLQSignatures(ctx, f)
	})
}

// partitionLiveness handles GET /api/v1/analytics/partition-liveness. An empty label is a filter
// value, not an absent filter.
func (a *Routes) partitionLiveness(c *httpapi.Exchange, p *wire.Fields) error {
	label := func(param, kind string) *string {
		value := p.Name(param, kind)
		if !p.Has(param) {
			return nil
		}
		return &value
	}
	f := LivenessFilter{
		Queue: label("queue", wire.KindQueue), Namespace: label("namespace", wire.KindNamespace), Task: label("task", wire.KindTask),
		Limit: p.Clamped("limit", livenessDefault, 1, livenessMax),
	}
	if err := p.Err(); err != nil {
		return err
	}
	f.Scope = c.Call.Scope()
	return c.Procedure("partition liveness", func(ctx context.Context) (json.RawMessage, error) {
		return a.Store.PartitionLiveness(ctx, f)
	})
}

// postgresStats handles GET /api/v1/analytics/postgres-stats.
func (a *Routes) postgresStats(c *httpapi.Exchange) error {
	return c.Procedure("postgres stats", a.Store.PostgresStats)
}
