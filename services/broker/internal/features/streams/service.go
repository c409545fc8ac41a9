package streams

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/settle"
)

// The errors of a Service, in addition to *wire.Error, wire.ErrStateTooLarge and
// limits.ErrOverloaded.
var (
	// ErrConflict rejects a registration whose hash differs from the stored one.
	ErrConflict = errors.New("config_hash mismatch")
	// ErrDenied rejects a new query of a tenant that has no grant or has reached its cap.
	ErrDenied = errors.New("tenant may not register the query")
	// ErrNotOwned means, under tenancy, that the partition is missing or belongs to another tenant.
	ErrNotOwned = errors.New("partition is not the tenant's")
	// ErrFailed wraps the error of a database call, which may have committed if its response was lost.
	ErrFailed = errors.New("stream request failed")
)

// deadline is how long a request waits for memory and retries a database call.
const deadline = 10 * time.Second

// Store is the part of the store that streams need.
type Store interface {
	RegisterStreamQuery(ctx context.Context, tenant uuid.UUID, q store.StreamQuery) (store.StreamRegistered, error)
	DeleteStreamQuery(ctx context.Context, tenant uuid.UUID, name string) (deleted, pending bool, err error)
	StreamQueries(ctx context.Context, tenant uuid.UUID, after string, limit int) (store.RawJSON, error)
	StreamState(ctx context.Context, tenant uuid.UUID, read store.StateRead) (store.StateRows, error)
	StreamCycle(ctx context.Context, c store.Cycle) (store.CycleResult, error)
}

// Announcer is notified of committed messages and of ended leases.
type Announcer interface {
	Wake(tenant uuid.UUID, queue, partition string)
	Released(tenant, partition uuid.UUID, group, lease, queue, name string, full bool)
}

// Config holds the settings of a Service.
type Config struct {
	// Tenancy makes a partition that is not the caller's an ErrNotOwned.
	Tenancy bool
}

// Deps are the dependencies of a Service.
type Deps struct {
	Store     Store
	Pushes    produce.TxDeps
	Late      *settle.LateResolver
	Admission *limits.Admission
	Announcer Announcer
	Registry  *settle.Registry // nil disables the registry
	Responses *limits.Budget   // the memory for state reads; nil has no limit
	IDs       *produce.IDs
	Counters  *collector.Counters // nil disables counting
	Meter     metric.Meter
}

// Service serves stream queries. It is safe for concurrent use. A method must not read its request after
// it returns, because the next request reuses the buffer.
type Service struct {
	Deps
	cfg     Config
	metrics *metrics
}

// New builds a Service. It fails only when an instrument cannot be created.
func New(cfg Config, deps Deps) (*Service, error) {
	m, err := newMetrics(deps.Meter)
	if err != nil {
		return nil, fmt.Errorf("create stream metrics: %w", err)
	}
	return &Service{Deps: deps, cfg: cfg, metrics: m}, nil
}

// call runs a database call that is safe to repeat, in an admission slot.
func (s *Service) call(ctx context.Context, class limits.Class, op func(context.Context) error) error {
	release, err := s.Admission.Acquire(ctx, class)
	if err != nil {
		return err
	}
	defer release()
	return s.failure(dbcall.RetryRead(ctx, time.Now().Add(deadline), op))
}

// failure converts the error of a database call. It returns nil for nil.
func (s *Service) failure(err error) error {
	switch {
	case err == nil, errors.Is(err, limits.ErrOverloaded), store.Suspended(err):
		return err
	case store.UnstorableJSON(err):
		return entry.Invalid(
			`bad body: %s; state may hold any JSON except \u0000, unpaired surrogates and numbers beyond PostgreSQL's range`, dbcall.ErrorText(err))
	}
	s.Counters.DatabaseFailed()
	return fmt.Errorf("%w: %w", ErrFailed, err)
}

// rejection returns the error for a code of the database that has a status of its own, and otherwise
// nil.
func (s *Service) rejection(code string) error {
	switch {
	case code == store.StreamStateTooLarge:
		return wire.ErrStateTooLarge
	case code == store.StreamNoPartition && s.cfg.Tenancy:
		return ErrNotOwned
	}
	return nil
}
