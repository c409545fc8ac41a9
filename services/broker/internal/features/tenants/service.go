// Package tenants lets the operator list, suspend, resume and erase tenants. The database holds their state and
// enforces it (invariant suspended-tenants). A maintainer completes what a call leaves unfinished.
package tenants

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// keyTarget is the key in the audit log of the tenant that a call acts on. The key "tenant" names the caller's.
const keyTarget = "target_tenant"

// States lists the states of a tenant.
var States = []string{"active", "suspending", "suspended", "erasing", "erased"}

// Service is safe for concurrent use.
type Service struct{ *core.Core }

// Page returns a page of tenants.
func (s *Service) Page(ctx context.Context, call *entry.Call, f TenantFilter) (json.RawMessage, error) {
	if err := call.Enter(entry.ReadTenants); err != nil {
		return nil, err
	}
	return s.Gate.Slots.Read(ctx, "tenant list", entry.ErrProcedure, func(ctx context.Context) (json.RawMessage, error) {
		return s.database().TenantPage(ctx, f)
	})
}

// Get describes one tenant.
func (s *Service) Get(ctx context.Context, call *entry.Call, tenant uuid.UUID) (json.RawMessage, error) {
	if err := call.Enter(entry.ReadTenants); err != nil {
		return nil, err
	}
	return s.describe(ctx, tenant)
}

func (s *Service) describe(ctx context.Context, tenant uuid.UUID) (json.RawMessage, error) {
	return s.Gate.Slots.Read(ctx, "tenant lookup", entry.ErrProcedure, func(ctx context.Context) (json.RawMessage, error) {
		return s.database().DescribeTenant(ctx, tenant)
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

var errResumed = conflict(
	"tenant_resumed", "another request resumed the tenant during the suspension", "its writes may still commit; repeat the suspension if you still want it",
)

// conflicts holds the error for each state or cause that the database reports as an obstacle.
var conflicts = map[string]error{
	"active": conflict("tenant_not_suspended", "the tenant is not suspended", "only a suspended tenant can be erased; suspend it first"),
	"suspending": conflict(
		"tenant_not_suspended", "the tenant is not suspended yet", "a transaction may still write for it; repeat the suspension until it succeeds",
	),
	"erasing": conflict("tenant_erasing", "the tenant is being erased", "it can be resumed, without data, once a maintainer has finished the erasure"),
	"split":   conflict("tenant_in_split", "a split has suspended the tenant", "finish or abandon the split with queen-broker split"),
	"otherCell": conflict(
		"tenant_in_other_cell", "the tenant lives in another cell",
		"resuming it here would deliver its messages and fire its timers in both cells; use force=true only if the other cell no longer serves it",
	),
}

// conflict rejects a change that the state of the tenant does not allow.
func conflict(code, text, detail string) error {
	return &entry.Error{Kind: entry.KindConflict, Code: code, Text: text, Detail: detail}
}

const (
	// maxWritersWait bounds the wait for transactions that began before a suspension.
	maxWritersWait = 10 * time.Second
	keyForce       = "force"
)

// Suspend returns the tenant once nothing can commit for it and all brokers reject its requests. After a
// *store.OpenWritersError, its new writes stay rejected.
func (s *Service) Suspend(ctx context.Context, call *entry.Call, tenant uuid.UUID) (json.RawMessage, error) {
	if err := enter(call, entry.SuspendTenant, tenant); err != nil {
		return nil, err
	}
	switch _, err := entry.InSlot(ctx, s.Gate.Slots, "suspend", func(ctx context.Context) (any, error) {
		return nil, s.database().SuspendTenant(ctx, tenant)
	}); {
	case errors.Is(err, ErrTenantInSplit):
		return nil, conflicts["split"]
	case err != nil:
		return nil, err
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
func (s *Service) describeSuspended(ctx context.Context, tenant uuid.UUID) (json.RawMessage, error) {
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
	wait := min(maxWritersWait, time.Duration(s.Config.Postgres.StatementTimeout)*time.Millisecond/2)
	return s.Store.AwaitWriters(s.Gate.Slots.Admitting(ctx, "await writers"), []uuid.UUID{tenant}, wait)
}

// Resume makes a tenant active and returns it. force allows that for one that lives in another cell.
func (s *Service) Resume(ctx context.Context, call *entry.Call, tenant uuid.UUID, force bool) (json.RawMessage, error) {
	if err := enter(call, entry.ResumeTenant, tenant); err != nil {
		return nil, err
	}
	call.Note(slog.Bool(keyForce, force))
	obstacle, err := entry.InSlot(ctx, s.Gate.Slots, "resume", func(ctx context.Context) (string, error) { return s.database().ResumeTenant(ctx, tenant, force) })
	if err != nil {
		return nil, err
	}
	if obstacle != "" {
		return nil, conflicts[obstacle]
	}
	s.Suspensions.Refresh()
	return s.describe(ctx, tenant)
}

// The part of an erasure that a request does itself. Unlike a maintainer, it does not pause for other traffic.
const (
	stepRows    = 1000
	requestRows = 10_000
	requestTime = 2 * time.Second
)

// Erase begins the erasure of a suspended tenant, and finishes that of a small one. It returns the tenant.
func (s *Service) Erase(ctx context.Context, call *entry.Call, tenant uuid.UUID) (doc json.RawMessage, finished bool, err error) {
	if err := enter(call, entry.EraseTenant, tenant); err != nil {
		return nil, false, err
	}
	switch outcome, err := entry.InSlot(ctx, s.Gate.Slots, "erase", func(ctx context.Context) (string, error) { return s.database().EraseTenant(ctx, tenant) }); {
	case err != nil:
		return nil, false, err
	case outcome == "begun":
		committed := time.Now()
		s.eraseSome(ctx, tenant)
		s.awaitBrokers(committed) // they drop its ephemeral messages, which an immediate resumption would prevent
	case outcome == "erasing":
		s.eraseSome(ctx, tenant)
	case outcome != "erased":
		return nil, false, conflicts[outcome]
	}
	if doc, err = s.describe(ctx, tenant); err != nil {
		return nil, false, err
	}
	var described struct{ State string }
	err = json.Unmarshal(doc, &described)
	return doc, described.State != "erasing", err
}

// eraseSome returns no error, because the erasure is recorded and a maintainer repeats a failed step.
func (s *Service) eraseSome(ctx context.Context, tenant uuid.UUID) {
	ctx = s.Gate.Slots.Admitting(ctx, "erasure step")
	for total, began := int64(0), time.Now(); total < requestRows && time.Since(began) < requestTime; {
		rows, err := s.database().ErasureStep(ctx, tenant, stepRows)
		if err != nil && !errors.Is(err, sqlcall.ErrLocked) {
			s.Logger.WarnContext(ctx, "erasure step failed", slog.String(logging.KeyTenant, tenant.String()), logging.Err(err))
		}
		if err != nil || rows == 0 {
			return
		}
		total += rows
	}
}
