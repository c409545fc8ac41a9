package store

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// OpenWritersError reports transactions that may still commit for a tenant that is being suspended.
type OpenWritersError struct {
	// PIDs are their processes in PostgreSQL, with 0 for a prepared transaction.
	PIDs []int
}

// Error implements error.
func (e *OpenWritersError) Error() string {
	names := make([]string, len(e.PIDs))
	for i, pid := range e.PIDs {
		if names[i] = "PostgreSQL process " + strconv.Itoa(pid); pid == 0 {
			names[i] = "a prepared transaction"
		}
	}
	return fmt.Sprintf("transactions that began before the suspension are still open (%s)", strings.Join(names, ", "))
}

// The bounds of the pause between two looks at an application's open transaction.
const (
	firstWritersPause = 10 * time.Millisecond
	lastWritersPause  = 250 * time.Millisecond
)

// AwaitWriters completes the suspension of some tenants (tenants_await_writers_v1). It returns an *OpenWritersError
// if a transaction is still open after wait, which must be shorter than the statement timeout. It can be repeated.
// Only the transactions of services are awaited on a connection, because an application's can stay open for any time.
func (s *Store) AwaitWriters(ctx context.Context, tenants []uuid.UUID, wait time.Duration) error {
	for attempt, deadline := 0, time.Now().Add(wait); ; attempt++ {
		var open []int
		err := sqlcall.For(s.db, tenants...).Yielding().ConfirmedIf(func() bool { return len(open) == 0 }).Row(ctx, "await writers", `
			SELECT queen.tenants_await_writers_v1($1, CASE WHEN queen.tenants_without_applications_v1($1) @> $1 THEN $2 ELSE 0 END)`,
			[]any{tenants, time.Until(deadline).Milliseconds()}, &open)
		if err != nil || len(open) == 0 {
			return err
		}
		if left := time.Until(deadline); left <= 0 || !lifecycle.Sleep(ctx, min(left, lifecycle.Backoff(attempt, firstWritersPause, lastWritersPause))) {
			return &OpenWritersError{open}
		}
	}
}
