package reports

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const (
	// Fresh is how long the result of a database read is cached, even if the read failed.
	Fresh = 3 * time.Second
	// Timeout is how long a scrape waits for a refresh if the cached result is younger than Old. A
	// slower refresh benefits the next scrape.
	Timeout = 20 * time.Millisecond
	// Old is the age of the cached result at which a scrape waits up to MaxWait for the refresh.
	Old = 30 * time.Second
	// MaxWait is well below Prometheus's scrape timeout, so that a database that does not respond
	// leaves the broker's own metrics available.
	MaxWait = 3 * time.Second
	// ReadTimeout limits a refresh, including the wait for a connection. It is longer than MaxWait
	// because alerts need these metrics most while the database is slow.
	ReadTimeout = 10 * time.Second
	// MaxAge is the age at which a cached result is no longer reported.
	MaxAge = 5 * time.Minute
	// logInterval is the minimum time between two log lines about a failure.
	logInterval = 30 * time.Second
)

// Other is the queue name under which queues without their own series are summed.
const Other = "other"

// ScrapeStore is what a Scrape needs of the database.
type ScrapeStore interface {
	PrometheusMetrics(ctx context.Context, maxQueues int) (PrometheusMetrics, error)
	// ExpiringGroups lists the groups whose leases keep expiring.
	ExpiringGroups(ctx context.Context, maxQueues int) ([]ExpiringGroup, error)
	LimitedGroups(ctx context.Context, maxQueues int) ([]LimitedGroup, error)
}

// ExpiringGroup counts the partitions in which the leases of a group keep expiring.
type ExpiringGroup struct {
	Queue, Group string
	Partitions   int64
}

// LimitedGroup has the limits of a group, each 0 if it lacks it.
type LimitedGroup struct {
	Queue, Group                   string
	Rate, PartitionRate, ShareRate float64
	MaxRunning, ShareMaxRunning    int64
	Running                        int64 // under MaxRunning
}

// ExpiringGroups limits the series by leaving out the groups with the fewest partitions.
func (d Database) ExpiringGroups(ctx context.Context, maxQueues int) ([]ExpiringGroup, error) {
	return sqlcall.Rows[ExpiringGroup](ctx, sqlcall.ForAll(d.DB), "count expiring leases",
		`SELECT r_queue, r_group, r_partitions FROM queen.group_expiring_v1($1, $2)`, maxQueues, max(maxQueues, 1))
}

// LimitedGroups returns the groups that have a limit.
func (d Database) LimitedGroups(ctx context.Context, maxQueues int) ([]LimitedGroup, error) {
	return sqlcall.Rows[LimitedGroup](ctx, sqlcall.ForAll(d.DB), "list limits",
		`SELECT * FROM queen.group_limits_v2($1, $2)`, maxQueues, max(maxQueues, 1))
}

// ScrapeDeps holds the dependencies of a Scrape.
type ScrapeDeps struct {
	Store ScrapeStore
	// Waiting returns the number of pops waiting on this broker, per queue and in total.
	Waiting func() (byQueue map[string]int64, all int64)
	// Away reports whether the spool has found that the database cannot store messages. It may be nil.
	Away  func() bool
	Meter metric.Meter
	Log   *slog.Logger
}

// Scrape supplies the metrics when they are collected. It is safe for concurrent use. Its Run
// method is a lifecycle component.
type Scrape struct {
	ScrapeDeps
	maxQueues int // the queues with their own series
	refresher *dbcall.Refresher
	running   atomic.Bool
	last      atomic.Pointer[reading]
	errors    logging.Quiet // only refresh uses it
}

// reading is the outcome of one refresh.
type reading struct {
	at    time.Time
	known *snapshot       // nil if it failed
	shown map[string]bool // from the last one that succeeded
}

// NewScrape registers the metrics.
func NewScrape(maxQueues int, deps ScrapeDeps) *Scrape {
	s := &Scrape{ScrapeDeps: deps, maxQueues: maxQueues, errors: logging.Quiet{Every: logInterval}}
	s.refresher = dbcall.NewRefresher(MaxWait, ReadTimeout, s.refresh)
	s.last.Store(&reading{})
	g := meters.NewGroup(deps.Meter)
	in := newInstruments(g)
	g.Observe(func(ctx context.Context, o meters.Observer) { s.observe(ctx, in, o) })
	return s
}

// Run refreshes the values from the database on request, until ctx ends.
func (s *Scrape) Run(ctx context.Context) error {
	s.running.Store(true)
	defer s.running.Store(false)
	s.refresher.Run(ctx, func(error) {}) // refresh logs its own errors
	return nil
}

func (s *Scrape) observe(ctx context.Context, in *instruments, o metric.Observer) {
	known, shown := s.current(ctx)
	if known != nil {
		in.observe(known, o)
	}
	in.observeLocal(s.parked(shown), known != nil && (s.Away == nil || !s.Away()), o)
}

// current returns the values from the database, or nil if it is unavailable, and the last known set
// of queues with their own series. Concurrent callers share one refresh.
func (s *Scrape) current(ctx context.Context) (known *snapshot, shown map[string]bool) {
	last := s.last.Load()
	if !s.running.Load() {
		return nil, last.shown
	}
	if age := time.Since(last.at); age >= Fresh {
		if last.known != nil && age < Old {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, Timeout)
			defer cancel()
		}
		s.refresher.Request().Wait(ctx)
		last = s.last.Load()
	}
	if time.Since(last.at) >= MaxAge {
		return nil, last.shown
	}
	return last.known, last.shown
}

// refresh reads the values from the database, unless a read has just ended. It returns no error, because a
// failure is a result that scrapes use too.
func (s *Scrape) refresh(ctx context.Context) error {
	last := s.last.Load()
	if time.Since(last.at) < Fresh {
		return nil
	}
	m, err := s.Store.PrometheusMetrics(ctx, s.maxQueues)
	var expiring []ExpiringGroup
	if err == nil {
		expiring, err = s.Store.ExpiringGroups(ctx, s.maxQueues)
	}
	var limited []LimitedGroup
	if err == nil {
		limited, err = s.Store.LimitedGroups(ctx, s.maxQueues)
	}
	if err == nil {
		s.last.Store(&reading{time.Now(), newSnapshot(&m, expiring, limited), namesOf(&m)})
		return nil
	}
	s.last.Store(&reading{at: time.Now(), shown: last.shown})
	if left, ok := s.errors.Speak(); ok {
		s.Log.WarnContext(ctx, "metrics of the installation are missing", slog.Int(logging.KeyNotLogged, left), logging.Err(err))
	}
	return nil
}

// namesOf returns the queues with their own series. Each of them has a dead-letter count.
func namesOf(m *PrometheusMetrics) map[string]bool {
	names := make(map[string]bool, len(m.DeadLetters))
	for i := range m.DeadLetters {
		names[m.DeadLetters[i].Queue] = true
	}
	return names
}

// parked returns the number of waiting pops per queue label. Pops that name no queue count as
// Other.
func (s *Scrape) parked(shown map[string]bool) map[string]int64 {
	byQueue, all := s.Waiting()
	parked := make(map[string]int64, len(byQueue))
	for name, n := range byQueue {
		if shown[name] {
			parked[name] += n
			all -= n
		}
	}
	if all > 0 {
		parked[Other] += all
	}
	return parked
}

const (
	queueKey  = attribute.Key("queue")
	resultKey = attribute.Key("result")
	statKey   = attribute.Key("stat")
	scopeKey  = attribute.Key("scope")
)

// snapshot is the result of a database read with its attribute sets prebuilt, because building them
// is the main cost when there are many queues.
type snapshot struct {
	cluster          store.WorkerMetrics
	rates            []rate
	deadLetters      []deadLetterCount
	totalDeadLetters int64
	staging          StagingMetrics
	suspended        map[string]map[string]int64
	expiring         []ExpiringGroup
	limited          []LimitedGroup
}

type rate struct {
	QueueRate
	queue, success, failed, mean, longest metric.MeasurementOption
}

type deadLetterCount struct {
	count int64
	queue metric.MeasurementOption
}

func newSnapshot(m *PrometheusMetrics, expiring []ExpiringGroup, limited []LimitedGroup) *snapshot {
	s := &snapshot{
		cluster: m.Cluster, staging: m.Staging, suspended: m.Suspended, expiring: expiring, limited: limited,
		rates: make([]rate, len(m.Rates)), deadLetters: make([]deadLetterCount, len(m.DeadLetters)),
	}
	for i := range m.Rates {
		queue := queueKey.String(m.Rates[i].Queue)
		s.rates[i] = rate{
			QueueRate: m.Rates[i], queue: labelled(queue),
			success: labelled(queue, resultKey.String("success")), failed: labelled(queue, resultKey.String("failed")),
			mean: labelled(queue, statKey.String("avg")), longest: labelled(queue, statKey.String("max")),
		}
	}
	for i := range m.DeadLetters {
		s.deadLetters[i] = deadLetterCount{m.DeadLetters[i].Count, labelled(queueKey.String(m.DeadLetters[i].Queue))}
		s.totalDeadLetters += m.DeadLetters[i].Count
	}
	return s
}

func labelled(attrs ...attribute.KeyValue) metric.MeasurementOption {
	return metric.WithAttributeSet(attribute.NewSet(attrs...))
}
