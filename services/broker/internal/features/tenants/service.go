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
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// keyTarget is the key in the audit log of the tenant that a call acts on. The key "tenant" names the caller's.
const keyTarget = "target_tenant"

// States lists the states of a tenant.
var States = []string{"active", "suspending", "suspended", "erasing", "erased"}

// Service is safe for concurrent use.
type Service struct {
	*core.Core
	// slots bounds the connections that wait for writers or erase. The management slots stay free for dashboards.
	slots *semaphore.Weighted
}

// Page returns a page of tenants.
func (s *Service) Page(ctx context.Context, call *entry.Call, f store.TenantFilter) (store.RawJSON, error) {
	if err := call.Enter(entry.ReadTenants); err != nil {
		return nil, err
	}
	return s.Gate.Slots.Read(ctx, "tenant list", entry.ErrProcedure, func(ctx context.Context) (store.RawJSON, error) {
		return s.Store.TenantPage(ctx, f)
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
	return s.Gate.Slots.Read(ctx, "tenant lookup", entry.ErrProcedure, func(ctx context.Context) (store.RawJSON, error) {
		return s.Store.DescribeTenant(ctx, tenant)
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
	s.Suspensions.Refresh()
	time.Sleep(limits.SuspensionKnownAfter - time.Since(committed))
}
