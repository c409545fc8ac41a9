package streams

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/core"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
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
func (s *Service) call(ctx context.Context, op func(context.Context) error) error {
	admit := func(ctx context.Context) (func(), error) { return s.Admission.Acquire(ctx, limits.ClassStream) }
	return sqlcall.Holding(ctx, admit, func(ctx context.Context) error {
		return s.failure(dbcall.RetryRead(ctx, time.Now().Add(deadline), op))
	})
}

// failure converts the error of a database call. It returns nil for nil.
func (s *Service) failure(err error) error {
	switch {
	case err == nil, errors.Is(err, limits.ErrOverloaded), sqlcall.Suspended(err):
		return err
	case sqlcall.UnstorableJSON(err):
		return wire.Invalid(
			`%s; state may hold any JSON except \u0000, unpaired surrogates and numbers beyond PostgreSQL's range`, dbcall.ErrorText(err))
	}
	s.Counters.DatabaseFailed()
	return fmt.Errorf("%w: %w", &entry.Error{Kind: entry.KindCallFailed, Text: "stream request failed", NoEffect: !sqlcall.Ambiguous(err)}, err)
}

// rejection returns the error for a code of the database that has a status of its own, and otherwise
// nil.
func (s *Service) rejection(code string) error {
	switch {
	case code == StreamStateTooLarge:
		return wire.ErrStateTooLarge
	case code == StreamNoPartition && s.Config.Security.Tenancy():
		return ErrNotOwned
	}
	return nil
}

// Register creates, updates or resets a query. It returns a response along with ErrConflict and
// ErrDenied. A reset deletes the state in as many transactions as its size requires.
func (s *Service) Register(ctx context.Context, scope sqlcall.Scope, q Query) (RegisterResponse, error) {
	var out Registered
	var reset bool
	for more := true; more; more = out.Pending {
		err := s.call(ctx, func(ctx context.Context) (err error) {
			out, err = s.database().RegisterStreamQuery(ctx, scope, q)
			return err
		})
		if err != nil {
			return RegisterResponse{}, err
		}
		// Another runner's registration may complete the reset that this one began. Only the first
		// call may begin one, or two runners with different hashes could reset each other forever.
		reset, q.Reset = reset || out.Reset || out.Pending, false
	}
	switch {
	case out.Denied:
		return RegisterResponse{Denied: true, Error: out.Error}, ErrDenied
	case !out.Success:
		return RegisterResponse{QueryID: out.QueryID, Name: q.Name, Error: out.Error}, ErrConflict
	}
	return RegisterResponse{Success: true, QueryID: out.QueryID, Name: q.Name, ConfigHash: q.ConfigHash, Fresh: &out.Fresh, Reset: &reset}, nil
}

// Delete removes a query and its state, in as many transactions as its size requires. It reports
// whether the query existed.
func (s *Service) Delete(ctx context.Context, scope sqlcall.Scope, name string) (existed bool, err error) {
	for pending := true; pending && err == nil; {
		err = s.call(ctx, func(ctx context.Context) error {
			deleted, more, err := s.database().DeleteStreamQuery(ctx, scope, name)
			existed, pending = existed || deleted || more, more
			return err
		})
	}
	return existed, err
}

// List returns the page of queries that follows the name after, with the size of their state.
func (s *Service) List(ctx context.Context, scope sqlcall.Scope, after string, limit int) (json.RawMessage, error) {
	return s.database().StreamQueries(ctx, scope, after, limit)
}

const (
	// firstReadBytes is how much state a read expects. A larger one takes a second call.
	firstReadBytes = 128 << 10
	// readCopies is the memory that a read takes for each byte of state: the driver's buffer and the
	// response, both with the JSON around the rows.
	readCopies = 4
)

// State reads state rows and passes the response to send. Its memory stays reserved until send returns.
func (s *Service) State(ctx context.Context, tenant uuid.UUID, req StateRead, send func(response []byte) error) error {
	memory := s.Pops.Replies.Budget().Reservation()
	defer memory.Release()
	response, err := s.read(ctx, tenant, req, &memory)
	s.metrics.read(err)
	if err != nil {
		return err
	}
	memory.Set(int64(len(response)))
	return send(response)
}

// read reserves memory before each call. The database returns no more than that, and otherwise reports
// how much is needed.
func (s *Service) read(ctx context.Context, tenant uuid.UUID, read StateRead, memory *limits.Reservation) ([]byte, error) {
	read.MaxBytes, read.RequirePartition = firstReadBytes, s.Config.Security.Tenancy()
	waiting, cancel := context.WithDeadlineCause(ctx, time.Now().Add(deadline), limits.ErrOverloaded)
	defer cancel()
	for {
		if err := memory.Grow(waiting, readCopies*read.MaxBytes); err != nil {
			return nil, err
		}
		var rows StateRows
		err := s.call(ctx, func(ctx context.Context) (err error) {
			rows, err = s.database().StreamState(ctx, tenant, read)
			return err
		})
		if err != nil {
			return nil, err
		}
		if rows.Code != StreamStateTooLarge || rows.Bytes > MaxStateBytes {
			return rows.JSON, s.rejection(rows.Code)
		}
		// Waiting reads hold nothing, so they cannot block each other.
		memory.Release()
		read.MaxBytes = min(rows.Bytes+rows.Bytes/4, MaxStateBytes) // the state may grow meanwhile
	}
}
