package produce

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
)

// ErrOverloaded rejects a request before anything is stored.
var ErrOverloaded = limits.ErrOverloaded

// ErrMaintenance means that push maintenance is on and nothing was stored. It comes with a result for
// every item.
var ErrMaintenance = errors.New("push maintenance is on")

// ErrUnavailable means that the database was unavailable and no item is known to be stored. It
// comes with a result for every item.
var ErrUnavailable = errors.New("the database is unavailable")

// maintenanceText is the error text of each item during push maintenance.
const maintenanceText = "push maintenance is on and this broker has no disk spool: nothing was stored"

// Writer gives every message of a request an outcome. It is a Router, or the disk spool
// around one.
type Writer interface {
	Push(ctx context.Context, parts []Part)
}

// Deps are the dependencies of a Service.
type Deps struct {
	Fuser     Writer
	Stager    Stager
	Admission *limits.Admission
	Backlog   *queues.Backlog // nil disables maxSize
	IDs       *IDs
	Counters  *collector.Counters // nil disables counting
	// Held reports whether push maintenance is on. It is nil if the Writer handles that itself.
	Held  func() bool
	Meter metric.Meter
}

// Service stores messages. It is safe for concurrent use.
type Service struct {
	Deps
	deadline time.Duration
	metrics  *metrics
}

// New builds a Service.
func New(cfg config.Engine, deps Deps) *Service {
	return &Service{Deps: deps, deadline: cfg.PushDeadline, metrics: newMetrics(deps.Meter)}
}

// Push stores the items of one request and returns one result for each, in request order. It
// returns only when every item has a result and the payloads are no longer being read, so a client
// that disconnects after admission does not interrupt it. delays lists the items that are due later, in their order.
//
// ErrOverloaded, a suspension, a *wire.RejectionError and the context's error come without
// results and mean that nothing was stored. ErrMaintenance and ErrUnavailable come with results.
func (s *Service) Push(ctx context.Context, tenant uuid.UUID, producerSub string, items []wire.PushItem, delays ...wire.Delay) ([]wire.PushResult, error) {
	if len(items) == 0 {
		return nil, nil
	}
	if err := checkDelayed(items, delays); err != nil {
		return nil, err
	}
	if s.Held != nil && s.Held() {
		return s.rejectInMaintenance(items)
	}
	if err := s.Backlog.Admit(ctx, tenant, queuesOf(items), nil); err != nil {
		return nil, err
	}
	leave, err := s.Admission.Enter(ctx, limits.ClassPush)
	if err != nil {
		return nil, err
	}
	defer leave()
	r, err := s.plan(tenant, producerSub, items, delays)
	if err != nil {
		return nil, err
	}
	deadline := time.Now().Add(s.deadline)
	if parts := r.parts(deadline); len(parts) > 0 {
		s.Fuser.Push(ctx, parts)
		switch {
		case every(parts, overloaded):
			return nil, ErrOverloaded
		case every(parts, suspended):
			return nil, sqlcall.SuspendedError(tenant)
		}
		r.collect(parts)
	}
	// Delayed items come last, so that a short delay cannot overtake the others.
	if len(delays) > 0 {
		if err := r.stage(ctx, deadline); len(delays) == len(items) && (sqlcall.Suspended(err) || errors.Is(err, ErrOverloaded)) {
			return nil, err
		}
	}
	s.metrics.results(r.results)
	r.count()
	if r.outage && !r.stored {
		return r.results, ErrUnavailable
	}
	return r.results, nil
}

// queuesOf yields the queue and the length of each run of items for one queue.
func queuesOf(items []wire.PushItem) iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		from := 0
		for i := range items {
			if i+1 < len(items) && items[i+1].Queue == items[i].Queue {
				continue
			}
			if !yield(items[i].Queue, i+1-from) {
				return
			}
			from = i + 1
		}
	}
}

// rejectInMaintenance fails every item of a request during push maintenance.
func (s *Service) rejectInMaintenance(items []wire.PushItem) ([]wire.PushResult, error) {
	r := &pushRequest{Service: s, items: items, results: make([]wire.PushResult, len(items))}
	if err := r.generateIDs(); err != nil {
		return nil, err
	}
	for i := range r.results {
		r.results[i].Status, r.results[i].Error = wire.StatusFailed, maintenanceText
	}
	s.metrics.results(r.results)
	return r.results, ErrMaintenance
}

// metrics counts items by their status.
type metrics struct {
	queued, duplicate, buffered, failed *telemetry.Counter
}

func newMetrics(meter metric.Meter) *metrics {
	items := meters.NewAtomic(meter, "queen.push.items", "Pushed items by their status in the response.")
	return &metrics{
		queued: items.With("status", wire.StatusQueued), duplicate: items.With("status", wire.StatusDuplicate),
		buffered: items.With("status", wire.StatusBuffered), failed: items.With("status", wire.StatusFailed),
	}
}

func (m *metrics) results(rs []wire.PushResult) {
	var queued, duplicate, buffered, failed int64
	for i := range rs {
		switch rs[i].Status {
		case wire.StatusQueued:
			queued++
		case wire.StatusDuplicate:
			duplicate++
		case wire.StatusBuffered:
			buffered++
		default:
			failed++
		}
	}
	m.queued.Add(queued)
	m.duplicate.Add(duplicate)
	m.buffered.Add(buffered)
	m.failed.Add(failed)
}
