package tenants

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
)

// The part of an erasure that a request does itself. Unlike a maintainer, it does not pause for other traffic.
const (
	stepRows    = 1000
	requestRows = 10_000
	requestTime = 2 * time.Second
)

// Erase begins the erasure of a suspended tenant, and finishes that of a small one. It returns the tenant.
func (s *Service) Erase(ctx context.Context, call *entry.Call, tenant uuid.UUID) (doc store.RawJSON, finished bool, err error) {
	if err := enter(call, entry.EraseTenant, tenant); err != nil {
		return nil, false, err
	}
	switch outcome, err := s.Store.EraseTenant(ctx, tenant); {
	case err != nil:
		return nil, false, dbcall.Failed("erase", err)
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
	if !s.slots.TryAcquire(1) {
		return
	}
	defer s.slots.Release(1)
	for total, began := int64(0), time.Now(); total < requestRows && time.Since(began) < requestTime; {
		rows, err := s.Store.ErasureStep(ctx, tenant, stepRows)
		if err != nil && !errors.Is(err, store.ErrLocked) {
			s.Logger.WarnContext(ctx, "erasure step failed", slog.String(logging.KeyTenant, tenant.String()), logging.Err(err))
		}
		if err != nil || rows == 0 {
			return
		}
		total += rows
	}
}
