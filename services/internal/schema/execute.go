package schema

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/pgdb"
)

const (
	retryPause     = 200 * time.Millisecond
	shortStatement = 80
	idle           = 'I' // transaction status: none open
)

// createIndex captures the name of an index and the schema of its table.
var createIndex = regexp.MustCompile(`(?i)^CREATE\s+(?:UNIQUE\s+)?INDEX\s+IF\s+NOT\s+EXISTS\s+(\w+)\s+ON\s+(?:ONLY\s+)?(\w+)\.\w+[\s(]`)

// alreadyThere reports whether a piece creates an index or adds a column that exists. PostgreSQL
// would find that out only after locking the table, which waits for all current writers and blocks
// later ones.
func (a *applier) alreadyThere(ctx context.Context, piece string) (bool, error) {
	var query, parent, name string
	if m := createIndex.FindStringSubmatch(piece); m != nil {
		parent, name = m[2], m[1]
		query = `SELECT EXISTS (SELECT 1 FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
			WHERE c.relkind = 'i' AND n.nspname = lower($1) AND c.relname = lower($2))`
	} else if m := columnForm.FindStringSubmatch(piece); m != nil {
		parent, name = m[1], m[3]
		query = `SELECT EXISTS (SELECT 1 FROM pg_catalog.pg_attribute WHERE attrelid = to_regclass($1) AND attname = lower($2))`
	} else {
		return false, nil
	}
	var exists bool
	if err := a.conn.QueryRow(ctx, query, parent, name).Scan(&exists); err != nil {
		return false, fmt.Errorf("check whether %s.%s exists: %w", parent, name, err)
	}
	return exists, nil
}

// execute runs one piece. After a conflict with other sessions it tries again, until the total wait
// exceeds the budget.
func (a *applier) execute(ctx context.Context, piece string, args ...any) error {
	for timeout := lockTimeoutMin; ; {
		began := time.Now()
		blockers, err := a.attempt(ctx, timeout, piece, args)
		if err == nil {
			return nil
		}
		if !retriable(err) {
			return fmt.Errorf("%s: %w", shorten(piece), err)
		}
		c := conflict{statement: shorten(piece), began: began, timeout: timeout, blockers: blockers, cause: err}
		if err := a.outwait(ctx, c); err != nil {
			return err
		}
		a.waited += time.Since(began)
		timeout = c.nextTimeout()
	}
}

// attempt runs a piece once, and returns the locks that it has waited for.
func (a *applier) attempt(ctx context.Context, timeout time.Duration, piece string, args []any) ([]blocker, error) {
	if timeout != a.lockTimeout {
		if _, err := a.conn.Exec(ctx, fmt.Sprintf("SET lock_timeout = %d", timeout.Milliseconds())); err != nil {
			return nil, fmt.Errorf("set the lock timeout: %w", err)
		}
		a.lockTimeout = timeout
	}
	stop := a.watchBlockers(ctx, timeout/blockerPolls)
	_, err := a.conn.Exec(ctx, piece, args...)
	blockers := stop()
	if err != nil {
		if rerr := a.rollback(ctx); rerr != nil {
			return nil, errors.Join(rerr, err)
		}
	}
	return blockers, err
}

// rollback ends the transaction that a failed BEGIN block leaves open.
func (a *applier) rollback(ctx context.Context) error {
	if a.conn.IsClosed() || a.conn.PgConn().TxStatus() == idle {
		return nil
	}
	_, err := a.conn.PgConn().Exec(ctx, "ROLLBACK").ReadAll()
	return err
}

// retriable reports whether DDL was rolled back by a conflict with concurrent work.
func retriable(err error) bool {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) {
		return false
	}
	switch pg.Code {
	case "55P03", "40P01", "40001": // lock timeout, deadlock, serialisation
		return true
	case "23505": // another session created the same object concurrently
		return pg.SchemaName == "pg_catalog"
	case "XX000": // "tuple concurrently updated": concurrent DDL on the same catalogue row
		return pg.Routine == "simple_heap_update" || pg.Routine == "simple_heap_delete"
	}
	return false
}

// pause sleeps for a short random time, so that appliers do not retry in step.
func pause(ctx context.Context) error {
	t := time.NewTimer(retryPause/2 + rand.N(retryPause))
	defer t.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.C:
		return nil
	}
}

// explain adds advice for the operator to a missing-privilege error.
func explain(err error, cfg pgdb.Config) error {
	var pg *pgconn.PgError
	if errors.As(err, &pg) && pg.Code == codePrivilege {
		return fmt.Errorf("%w: role %q needs CREATE on database %q unless the schemas queen and queen_streams exist, and must own both and all in them: %w",
			ErrPrivilege, cfg.User, cfg.Database, err)
	}
	return err
}

// explainRead is like explain for a role that only uses the schema.
func explainRead(err error, cfg pgdb.Config) error {
	var pg *pgconn.PgError
	if errors.As(err, &pg) && pg.Code == codePrivilege {
		return fmt.Errorf("%w: role %q may not use the schema in database %q; `broker migrate` with QUEEN_RUNTIME_ROLE=%s lets it: %w",
			ErrPrivilege, cfg.User, cfg.Database, cfg.User, err)
	}
	return err
}

func shorten(s string) string {
	s = strings.Join(strings.Fields(s), " ")
	if r := []rune(s); len(r) > shortStatement {
		return string(r[:shortStatement]) + "..."
	}
	return s
}
