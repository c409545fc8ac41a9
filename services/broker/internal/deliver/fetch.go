package deliver

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/envelope"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/wire"
)

// A waiting fetch keeps its goroutine and its caller's buffers, so it counts as baseWeight parked pops,
// and as one more for every entriesPerWeight entries.
const (
	baseWeight       = 4
	entriesPerWeight = 8
)

// FetchStore is the part of the store that fetching needs.
type FetchStore interface {
	Fetch(ctx context.Context, tenant uuid.UUID, entries []store.FetchEntry, limits store.FetchLimits) ([]store.Fetched, int64, error)
	ProbeFetches(ctx context.Context, positions []store.FetchPosition) ([]int, error)
}

// FetchDeps holds the dependencies of a Fetcher.
type FetchDeps struct {
	Store       FetchStore
	Reader      *segment.Reader
	Keys        *envelope.Keyring // nil if the broker has no encryption keys
	Admission   *limits.Admission
	Hub         *signal.Hub
	Pops        *Service // for the limit on waiting requests
	Replies     *BufferPool
	Decoding    *limits.Budget      // for the segments that are read and decoded
	Maintenance func() bool         // reports pop maintenance mode
	Suspensions *limits.Suspensions // may be nil
	Meter       metric.Meter
	Logger      *slog.Logger
}

// Fetcher serves fetches. It is safe for concurrent use.
type Fetcher struct {
	FetchDeps
	watches *watches
	metrics *fetchMetrics
	waiting atomic.Int64
}

// NewFetcher builds a Fetcher.
func NewFetcher(deps FetchDeps) *Fetcher {
	s := &Fetcher{FetchDeps: deps, watches: newWatches(deps.Hub)}
	s.metrics = newFetchMetrics(deps.Meter, &s.waiting)
	return s
}

// Fetch serves one request. It waits up to req.MaxWait for an entry to have records or an error, or
// until the hub is closed. The caller releases the result.
func (s *Fetcher) Fetch(ctx context.Context, tenant uuid.UUID, req wire.Fetch, encoder FetchEncoder) (*FetchResult, error) {
	deadline := time.Now().Add(req.MaxWait)
	r := s.newRead(tenant, req.Entries, encoder)
	defer r.release()
	err := r.run(ctx)
	if err == nil && !r.decided() && len(req.Entries) > 0 && time.Until(deadline) > 0 {
		err = s.wait(ctx, r, deadline)
	}
	if err != nil {
		return nil, err
	}
	s.metrics.records.Add(int64(r.count))
	return r.result(), nil
}

// wait repeats the read whenever a probe has found something. If the wait ends first, r keeps the
// result of its last run.
func (s *Fetcher) wait(ctx context.Context, r *read, deadline time.Time) error {
	r.release()
	weight := baseWeight + len(r.entries)/entriesPerWeight
	if !s.Pops.CountAsParked(weight) {
		return limits.ErrOverloaded
	}
	defer s.Pops.UncountAsParked(weight)
	found, leave := s.watches.join(r.tenant, r.entries)
	defer leave()
	s.waiting.Add(1)
	defer s.waiting.Add(-1)
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	active, stop := s.Suspensions.WhileActive(ctx, r.tenant)
	defer stop()
	for {
		select {
		case <-found:
		case <-timer.C:
			return nil
		case <-s.Hub.Done():
			return nil
		case <-active.Done():
			return cmp.Or(ctx.Err(), context.Cause(active))
		}
		// After an overload the fetch keeps waiting, and the next re-check signals it again.
		if err := r.run(ctx); err != nil && !errors.Is(err, limits.ErrOverloaded) || r.decided() {
			return err
		}
		r.release()
	}
}

// FetchResult is the outcome of a fetch.
type FetchResult struct {
	Entries []wire.FetchResult // in the order of the request
	Paused  bool               // nothing was read because of pop maintenance
	Buffer  Buffer             // the output of the FetchEncoder
}

// Release returns the memory of the result to the budget.
func (r *FetchResult) Release() { r.Buffer.Release() }

// FetchEncoder writes messages in the caller's format while their segment is decoded, so that no payload
// is copied on its way to the caller. The byte limits of a fetch apply to its output. It must not block.
type FetchEncoder interface {
	// Append appends a message, which is valid only during the call. first marks the start of an entry.
	// Output that exceeds a limit is removed from dst.
	Append(dst []byte, first bool, m *wire.FetchRecord) []byte
	// Finish appends the whole result. During the call, each entry's Records holds its output of Append.
	Finish(dst []byte, r *FetchResult) []byte
}

type fetchMetrics struct{ records, probes *telemetry.Counter }

func newFetchMetrics(meter metric.Meter, waiting *atomic.Int64) *fetchMetrics {
	meters.Gauge(meter, "queen.fetch.waiting", "", "Fetches that wait at this broker.", waiting.Load)
	return &fetchMetrics{
		records: meters.NewAtomic(meter, "queen.fetch.records", "Records that fetches returned.").With(),
		probes:  meters.NewAtomic(meter, "queen.fetch.probes", "Statements that checked the positions of waiting fetches.").With(),
	}
}
