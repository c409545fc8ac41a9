package timers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Store is the part of the store that a Service needs.
type Store interface {
	TimersApply(ctx context.Context, tenant uuid.UUID, producerSub string, ops json.RawMessage) (store.TimersApplied, error)
	TimerPeek(ctx context.Context, tenant uuid.UUID, queue, key string) (json.RawMessage, error)
	TimersList(ctx context.Context, tenant uuid.UUID, queue, after string, limit int) (json.RawMessage, error)
	TimersCount(ctx context.Context, tenant uuid.UUID, queue, prefix string) (int64, error)
}

// Quota applies switches, quotas and rate limits. limits.Quotas implements it.
type Quota interface {
	Timers(tenant uuid.UUID, d limits.TimersDemand) (*limits.Charge, error)
	// TimersPoolRejected counts a call with schedules that found the pool exhausted.
	TimersPoolRejected()
}

// Announcer is notified when timers are scheduled, and must not block. TimerDue receives the
// earliest due time by the database's clock, and how long that is from now.
type Announcer interface {
	TimerDue(at time.Time, in time.Duration)
}

// Deps are the dependencies of a Service.
type Deps struct {
	Store     Store
	Edge      *Edge
	Settings  *queues.Settings  // nil disables encryption
	Admission *limits.Admission // for the reads of Settings
	Quota     Quota
	Announcer Announcer
	Meter     metric.Meter
}

// Service handles the timer routes. It returns a *wire.RejectionError on failure, or the context's error
// if the client of a read has disconnected. It is safe for concurrent use.
type Service struct {
	Deps
	metrics *metrics
}

// New builds a Service.
func New(deps Deps) *Service { return &Service{Deps: deps, metrics: newMetrics(deps.Meter)} }

// Apply runs a JSON array of operations atomically and returns the array of their results.
// producerSub is the authenticated caller, or "". Once the call has passed its checks, a client
// that disconnects does not interrupt it.
func (s *Service) Apply(ctx context.Context, tenant uuid.UUID, producerSub string, ops json.RawMessage) (json.RawMessage, error) {
	p, err := s.Edge.Prepare(tenant, ops, false)
	if err != nil {
		return nil, s.reject(ctx, err)
	}
	if p.Count == 0 {
		return json.RawMessage("[]"), nil
	}
	charge, err := s.Quota.Timers(tenant, limits.TimersDemand{Schedules: p.Schedules, Others: p.Others})
	if err != nil {
		return nil, s.reject(ctx, err)
	}
	out, err := s.apply(context.WithoutCancel(ctx), tenant, producerSub, &p)
	var rejected *wire.RejectionError
	if err != nil && (!sqlcall.Ambiguous(err) || errors.As(err, &rejected) && rejected.Code == entry.CodeTimersBadRequest) {
		charge.Refund()
	}
	if err != nil {
		if p.Schedules > 0 && errors.Is(err, pgdb.ErrExhausted) {
			s.Quota.TimersPoolRejected()
		}
		return nil, s.reject(ctx, err)
	}
	return out, nil
}

// apply runs prepared operations and announces the earliest timer that they scheduled.
func (s *Service) apply(ctx context.Context, tenant uuid.UUID, producerSub string, p *Prepared) (json.RawMessage, error) {
	began := time.Now()
	applied, err := s.submit(ctx, tenant, producerSub, p, false)
	if sqlcall.MustEncrypt(err) {
		applied, err = s.submit(ctx, tenant, producerSub, p, true)
	}
	s.metrics.took(ctx, callApply, began)
	if err != nil {
		return nil, err
	}
	if !applied.Next.IsZero() {
		// Delays count from the start of the transaction, which was after began, so this errs
		// early.
		s.Announcer.TimerDue(applied.Next, max(p.Soonest-time.Since(began), 0))
	}
	if len(applied.Statuses) != p.Count {
		return nil, broken(CodeError, reasonMissing, fmt.Sprintf("%d results for %d operations", len(applied.Statuses), p.Count))
	}
	s.metrics.applied(ctx, p.kinds, applied.Statuses, p.payloadBytes)
	return applied.Results, nil
}

// submit encrypts the payloads that need it and calls the database.
func (s *Service) submit(ctx context.Context, tenant uuid.UUID, producerSub string, p *Prepared, exact bool) (store.TimersApplied, error) {
	ops, err := p.Sealed(s.Admission.Admitting(ctx, limits.ClassConfigure), s.Settings, tenant, exact)
	if err != nil {
		return store.TimersApplied{}, err
	}
	return s.Store.TimersApply(ctx, tenant, producerSub, ops)
}

// Cancel cancels one timer and returns the result. Switches and quotas do not apply. txn is used
// only to be echoed if the timer does not exist.
func (s *Service) Cancel(ctx context.Context, tenant uuid.UUID, queue, key, txn string) (json.RawMessage, error) {
	op := struct {
		Op    string `json:"op"`
		Queue string `json:"queue"`
		Key   string `json:"timerKey"`
		Txn   string `json:"txn,omitempty"`
	}{Cancel.String(), queue, key, txn}
	ops, err := json.Marshal([]any{op})
	if err != nil {
		return nil, fmt.Errorf("cancel timer: %w", err)
	}
	results, err := s.apply(context.WithoutCancel(ctx), tenant, "", &Prepared{Ops: ops, Count: 1, kinds: []Kind{Cancel}})
	if err != nil {
		return nil, s.reject(ctx, err)
	}
	var result [1]json.RawMessage // apply has checked that there is one result
	if err := json.Unmarshal(results, &result); err != nil {
		return nil, s.reject(ctx, broken(CodeError, reasonUnreadable, err.Error()))
	}
	return result[0], nil
}

// Peek returns one timer with its payload. If it does not exist, "found" is false.
func (s *Service) Peek(ctx context.Context, tenant uuid.UUID, queue, key string) (json.RawMessage, error) {
	defer s.metrics.took(ctx, callPeek, time.Now())
	out, err := s.Store.TimerPeek(ctx, tenant, queue, key)
	return out, s.reject(ctx, err)
}

// List returns a page of the timers of a queue, in the order of their keys.
func (s *Service) List(ctx context.Context, tenant uuid.UUID, queue, after string, limit int) (json.RawMessage, error) {
	defer s.metrics.took(ctx, callList, time.Now())
	out, err := s.Store.TimersList(ctx, tenant, queue, after, limit)
	return out, s.reject(ctx, err)
}

// Count returns the number of timers of a queue whose key starts with prefix.
func (s *Service) Count(ctx context.Context, tenant uuid.UUID, queue, prefix string) (int64, error) {
	defer s.metrics.took(ctx, callCount, time.Now())
	n, err := s.Store.TimersCount(ctx, tenant, queue, prefix)
	return n, s.reject(ctx, err)
}

// reject converts err to an API error and counts it.
func (s *Service) reject(ctx context.Context, err error) error {
	var r *wire.RejectionError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &r):
	case ctx.Err() != nil: // the client disconnected, which is not a failure
		return err
	default:
		r = rejectionOf(err)
	}
	s.metrics.rejection(ctx, r)
	return r
}
