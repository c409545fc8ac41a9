// Package tenants lets the operator list, suspend, resume and erase tenants. The database holds their state and
// enforces it (invariant suspended-tenants). A maintainer completes what a call leaves unfinished.
package tenants

import (
	"context"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// keyTarget is the key in the audit log of the tenant that a call acts on. The key "tenant" names the caller's.
const keyTarget = "target_tenant"

// States lists the states of a tenant.
var States = []string{"active", "suspending", "suspended", "erasing", "erased"}

// Deps holds what a Service calls.
type Deps struct {
	Store       *store.Store
	Admin       *admin.Service
	Suspensions *limits.Suspensions
	// StatementTimeout is that of Store.
	StatementTimeout time.Duration
	Logger           *slog.Logger
}

// Service is safe for concurrent use.
type Service struct {
	deps Deps
	// slots bounds the connections that wait for writers or erase. Those of admin stay free for dashboards.
	slots *semaphore.Weighted
}

// New returns a Service.
func New(deps Deps) *Service { return &Service{deps: deps, slots: semaphore.NewWeighted(admin.Slots)} }

// Page returns a page of tenants.
func (s *Service) Page(ctx context.Context, call *entry.Call, f store.TenantFilter) (store.RawJSON, error) {
	if err := call.Enter(entry.ReadTenants); err != nil {
		return nil, err
	}
	return s.deps.Admin.Read(ctx, "tenant list", admin.ErrProcedure, func(ctx context.Context) (store.RawJSON, error) {
		return s.deps.Store.TenantPage(ctx, f)
	})
}

// Get describes one tenant.
func (s *Service) Get(ctx context.Context, call *entry.Call, tenant uuid.UUID) (store.RawJSON, error) {
	if err := call.Enter(entry.ReadTenants); err != nil {
		return nil, err
	}
	return s.describe(ctx, tenant)
}

func (s *Service) describe(ctx context.Context, tenant uuid.UUID) (store.RawJSON, error) {
	return s.deps.Admin.Read(ctx, "tenant lookup", admin.ErrProcedure, func(ctx context.Context) (store.RawJSON, error) {
		return s.deps.Store.DescribeTenant(ctx, tenant)
	})
}

// enter admits a change and names its tenant in the audit log.
func enter(call *entry.Call, op *entry.Operation, tenant uuid.UUID) error {
	err := call.Enter(op)
	call.Note(slog.String(keyTarget, tenant.String()))
	return err
}

// awaitBrokers returns when all brokers know of a change that had committed at the given time.
func (s *Service) awaitBrokers(committed time.Time) {
	s.deps.Suspensions.Refresh()
	time.Sleep(limits.SuspensionKnownAfter - time.Since(committed))
}
