package reports

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/internal/meters"
)

const (
	// Fresh is how long the result of a database read is cached, even if the read failed.
	Fresh = 3 * time.Second
	// Timeout is how long a scrape waits for a refresh if the cached result is younger than Old. A
	// slower refresh benefits the next scrape.
	Timeout = 20 * time.Millisecond
	// Old is the age of the cached result at which a scrape waits for the full refresh.
	Old = 30 * time.Second
	// ReadTimeout limits the database call, including the wait for a connection.
	ReadTimeout = time.Second
	// logInterval is the minimum time between two log lines about a failure.
	logInterval = 30 * time.Second
)

// Other is the queue name under which queues without their own series are summed.
const Other = "other"

// ScrapeStore is what a Scrape needs of the database.
type ScrapeStore interface {
	PrometheusMetrics(ctx context.Context, maxQueues int) (store.PrometheusMetrics, error)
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
	maxQueues int           // the queues with their own series
	wanted    chan struct{} // holds a token while a refresh is requested

	mu      sync.Mutex // protects the fields below; not held during the database call
	running bool
	errors  logging.Quiet
	known   *snapshot // nil if the last refresh failed
	at      time.Time // time of the last refresh
	shown   map[string]bool
	next    chan struct{} // closed when the pending refresh ends; nil if none is pending
}

// NewScrape registers the metrics.
func NewScrape(maxQueues int, deps ScrapeDeps) *Scrape {
	s := &Scrape{ScrapeDeps: deps, maxQueues: maxQueues, wanted: make(chan struct{}, 1), errors: logging.Quiet{Every: logInterval}}
	g := meters.NewGroup(deps.Meter)
	in := newInstruments(g)
	g.Observe(func(ctx context.Context, o meters.Observer) { s.observe(ctx, in, o) })
	return s
}

// Run refreshes the values from the database on request, until ctx ends.
func (s *Scrape) Run(ctx context.Context) error {
	s.run(true)
	defer s.run(false)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-s.wanted:
			s.refresh(ctx)
		}
	}
}

func (s *Scrape) run(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = on
	if !on {
		s.known = nil
		s.wakeWaiters()
	}
}

// wakeWaiters releases the scrapes that wait for a refresh. The caller holds mu.
func (s *Scrape) wakeWaiters() {
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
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
	if next, timeout := s.requestRefresh(); next != nil {
		limit := time.NewTimer(timeout)
		defer limit.Stop()
		select {
		case <-next:
		case <-limit.C:
		case <-ctx.Done():
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known, s.shown
}

// requestRefresh requests a refresh unless the cached result is fresh, and returns how long to wait
// for it.
func (s *Scrape) requestRefresh() (next <-chan struct{}, timeout time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	age := time.Since(s.at)
	if !s.running || age < Fresh {
		return nil, 0
	}
	if s.next == nil {
		s.next = make(chan struct{})
		select {
		case s.wanted <- struct{}{}:
		default: // already requested
		}
	}
	if s.known != nil && age < Old {
		return s.next, Timeout
	}
	return s.next, ReadTimeout
}

// refresh reads the values from the database.
func (s *Scrape) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	m, err := s.Store.PrometheusMetrics(ctx, s.maxQueues)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at = time.Now()
	defer s.wakeWaiters()
	if err == nil {
		s.known, s.shown = newSnapshot(&m), namesOf(&m)
		return
	}
	s.known = nil
	if left, ok := s.errors.Speak(); ok {
		s.Log.WarnContext(ctx, "metrics of the installation are missing", slog.Int(logging.KeyNotLogged, left), logging.Err(err))
	}
}

// namesOf returns the queues with their own series. Each of them has a dead-letter count.
func namesOf(m *store.PrometheusMetrics) map[string]bool {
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
