package store

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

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

// AwaitWriters completes the suspension of some tenants (tenants_await_writers_v1). It returns an *OpenWritersError
// if a transaction is still open after wait, which must be shorter than the statement timeout. It can be repeated.
func (s *Store) AwaitWriters(ctx context.Context, tenants []uuid.UUID, wait time.Duration) error {
	var open []int
	err := sqlcall.For(s.db, tenants...).Confirmed().Row(ctx, "await writers", `SELECT queen.tenants_await_writers_v1($1, $2)`,
		[]any{tenants, wait.Milliseconds()}, &open)
	if err == nil && len(open) > 0 {
		return &OpenWritersError{open}
	}
	return err
}
