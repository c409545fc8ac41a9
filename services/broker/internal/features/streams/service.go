package streams

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// The errors of a Service, in addition to *wire.Error, wire.ErrStateTooLarge and
// limits.ErrOverloaded.
var (
	// ErrConflict rejects a registration whose hash differs from the stored one.
	ErrConflict = &entry.Error{Kind: entry.KindConflict, Text: "config_hash mismatch"}
	// ErrDenied rejects a new query of a tenant that has no grant or has reached its cap.
	ErrDenied = &entry.Error{Kind: entry.KindForbidden, Text: "tenant may not register the query"}
	// ErrNotOwned means, under tenancy, that the partition is missing or belongs to another tenant.
	ErrNotOwned = &entry.Error{Kind: entry.KindNotFound, Text: "not found"}
	// ErrFailed wraps the error of a database call, which may have committed if its response was lost.
	ErrFailed = &entry.Error{Kind: entry.KindCallFailed, Text: "stream request failed"}
)

// deadline is how long a request waits for memory and retries a database call.
const deadline = 10 * time.Second

// Service serves stream queries. It is safe for concurrent use. A method must not read its request after
// it returns, because the next request reuses the buffer.
type Service struct {
	*core.Core
	metrics *metrics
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
	case code == store.StreamNoPartition && s.Config.Security.Tenancy():
		return ErrNotOwned
	}
	return nil
}
