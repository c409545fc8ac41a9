package tenants

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

const (
	// maxWritersWait bounds the wait for transactions that began before a suspension.
	maxWritersWait = 10 * time.Second
	keyForce       = "force"
)

// Suspend returns the tenant once nothing can commit for it and all brokers reject its requests. After a
// *store.OpenWritersError, its new writes stay rejected.
func (s *Service) Suspend(ctx context.Context, call *entry.Call, tenant uuid.UUID) (store.RawJSON, error) {
	if err := enter(call, entry.SuspendTenant, tenant); err != nil {
		return nil, err
	}
	switch err := s.Store.SuspendTenant(ctx, tenant); {
	case errors.Is(err, store.ErrTenantInSplit):
		return nil, conflicts["split"]
	case err != nil:
		return nil, dbcall.Failed("suspend", err)
	}
	committed := time.Now()
	if err := s.awaitWriters(ctx, tenant); err != nil {
		return nil, dbcall.Failed("suspend", err)
	}
	s.awaitBrokers(committed)
	return s.describeSuspended(ctx, tenant)
}

// describeSuspended fails unless the suspension still holds. Suspend waits without a lock, so the tenant may have
// been resumed, and even suspended again by a call that still waits for writers.
func (s *Service) describeSuspended(ctx context.Context, tenant uuid.UUID) (store.RawJSON, error) {
	doc, err := s.describe(ctx, tenant)
	if err != nil {
		return nil, err
	}
	var described struct{ State, Cause string }
	switch err := json.Unmarshal(doc, &described); {
	case err != nil:
		return nil, err
	case described.Cause == "split":
		return nil, conflicts["split"]
	case described.State == "active" || described.State == "suspending":
		return nil, errResumed
	}
	return doc, nil
}

func (s *Service) awaitWriters(ctx context.Context, tenant uuid.UUID) error {
	deadline := time.Now().Add(min(maxWritersWait, time.Duration(s.Config.Postgres.StatementTimeout)*time.Millisecond/2))
	if err := s.slots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.slots.Release(1)
	return s.Store.AwaitWriters(ctx, []uuid.UUID{tenant}, time.Until(deadline))
}

// Resume makes a tenant active and returns it. force allows that for one that lives in another cell.
func (s *Service) Resume(ctx context.Context, call *entry.Call, tenant uuid.UUID, force bool) (store.RawJSON, error) {
	if err := enter(call, entry.ResumeTenant, tenant); err != nil {
		return nil, err
	}
	call.Note(slog.Bool(keyForce, force))
	obstacle, err := s.Store.ResumeTenant(ctx, tenant, force)
	if err != nil {
		return nil, dbcall.Failed("resume", err)
	}
	if obstacle != "" {
		return nil, conflicts[obstacle]
	}
	s.Suspensions.Refresh()
	return s.describe(ctx, tenant)
}
