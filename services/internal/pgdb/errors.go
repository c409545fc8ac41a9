package pgdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// ErrPool means that no connection was available in time, because the pool is exhausted or the
// server is unreachable. No statement was sent.
var ErrPool = errors.New("pool")

// ErrExhausted wraps ErrPool and means that all connections were in use.
var ErrExhausted = fmt.Errorf("%w", ErrPool)

const (
	codeReadOnly           = "25006" // read_only_sql_transaction
	codeTooMany            = "53300" // too_many_connections
	codePrivilege          = "42501"
	codeCanceled           = "57014" // query_canceled
	codeLockTimeout        = "55P03"
	codeFeature            = "0A000"
	codeStatementName      = "26000"
	codeUndefinedFunction  = "42883"
	codeUndefinedSchema    = "3F000"
	classAccessRule        = "42" // a missing object or privilege
	codeInternal           = "XX000"
	missingFunctionMessage = "cache lookup failed for function "
)

// SQLState returns the code of an error from PostgreSQL, and "" for any other error.
func SQLState(err error) string {
	var pg *pgconn.PgError
	if errors.As(err, &pg) {
		return pg.Code
	}
	return ""
}

// suspect reports whether the connection should be closed because its server is shutting down
// (class 57) or failing (58, 08). Two cases are handled elsewhere. pgx closes a broken socket
// itself. A demoted, read-only server triggers a throttled reset of the whole pool, and can serve
// reads until then.
func suspect(err error) bool {
	code := SQLState(err)
	return strings.HasPrefix(code, "57") || strings.HasPrefix(code, "58") || strings.HasPrefix(code, "08")
}

// unsupported reports whether the server has rejected a statement for a reason that will not pass. Hosted
// services have no common SQLSTATE for a function or setting that they withhold.
func unsupported(err error) bool {
	code := SQLState(err)
	passing := []string{"08", "40", "53", "57", codeLockTimeout} // connection, conflict, resources, operator
	return code != "" && !slices.ContainsFunc(passing, func(class string) bool { return strings.HasPrefix(code, class) })
}

// sessionSuspect is like suspect, but treats a statement_timeout as harmless.
func sessionSuspect(err error) bool { return SQLState(err) != codeCanceled && suspect(err) }

// ownSuspect is like sessionSuspect, but includes a read-only server, because a pool reset does not
// close a dedicated session.
func ownSuspect(err error) bool { return SQLState(err) == codeReadOnly || sessionSuspect(err) }

// planInvalidated reports whether a statement failed because a function that it uses was dropped
// and recreated after it was prepared or planned. The statement was rolled back, so it is safe to
// prepare and send it again.
func planInvalidated(err error) bool {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) {
		return false
	}
	switch pg.Code {
	case codeFeature: // cached plan must not change result type
		return pg.Routine == "RevalidateCachedQuery"
	case codeStatementName: // prepared statement does not exist
		return true
	case codeUndefinedFunction:
		// It was looked up between the drop and the creation, or dropped before the check of the role's privilege.
		return pg.Routine == "ParseFuncOrColumn" || strings.Contains(pg.Routine, "_aclmask")
	case codeInternal:
		// The statement was planned with the old function and executed after its replacement. This
		// error has no SQLSTATE of its own and many C functions raise it, so match the text.
		// Internal messages are never translated.
		return strings.HasPrefix(pg.Message, missingFunctionMessage)
	}
	return false
}

// withContextCause wraps err with the error and cause of ctx. The error of a cancelled statement
// includes neither.
func withContextCause(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if !errors.Is(cause, ctx.Err()) {
		cause = fmt.Errorf("%w: %w", ctx.Err(), cause)
	}
	if errors.Is(err, cause) {
		return err
	}
	return fmt.Errorf("%w: %w", cause, err)
}

// DiskFull reports whether a call failed because the database has no space.
func DiskFull(err error) bool { return SQLState(err) == "53100" }
