package schema

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/pgdb"
)

const (
	retryPause     = 200 * time.Millisecond
	shortStatement = 80
)

// existsQuery reports whether the statement $1 is the one that adds an existing index, column or trigger.
const existsQuery = `
WITH rel AS (
	SELECT c.oid, c.relname, n.nspname || '.' || c.relname AS name
	FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
	WHERE n.nspname IN ('queen', 'queen_streams') AND strpos($1, c.relname) > 0
), starts (tab, start) AS (
	SELECT r.name, format('CREATE %sINDEX IF NOT EXISTS %s ', CASE WHEN i.indisunique THEN 'UNIQUE ' END, x.relname)
	FROM rel AS r JOIN pg_catalog.pg_index AS i ON i.indrelid = r.oid JOIN rel AS x ON x.oid = i.indexrelid
	UNION ALL
	SELECT r.name, format('ALTER TABLE IF EXISTS %s ADD COLUMN IF NOT EXISTS %s ', r.name, a.attname)
	FROM rel AS r JOIN pg_catalog.pg_attribute AS a ON a.attrelid = r.oid
	UNION ALL
	SELECT r.name, format('CREATE OR REPLACE TRIGGER %s ', t.tgname)
	FROM rel AS r JOIN pg_catalog.pg_trigger AS t ON t.tgrelid = r.oid
)
SELECT EXISTS (SELECT FROM starts WHERE starts_with($1, start) AND strpos($1, ' ' || tab || ' ') > 0)`

// alreadyThere reports whether a statement adds an index, a column or a trigger that exists. Those statements lock their
// table before PostgreSQL finds that they have nothing to do. The lock would wait for all current writers and block later ones.
func (a *applier) alreadyThere(ctx context.Context, statement string) (exists bool, err error) {
	if err := a.conn.QueryRow(ctx, existsQuery, oneLine(statement)).Scan(&exists); err != nil {
		return false, fmt.Errorf("check whether %q is needed: %w", shorten(statement), err)
	}
	return exists, nil
}

// execute runs one statement in a transaction of its own.
func (a *applier) execute(ctx context.Context, statement string, args ...any) error {
	return a.retry(ctx, shorten(statement), func() error {
		_, err := a.conn.Exec(ctx, statement, args...)
		return err
	})
}

// retry runs a transaction. After a conflict with other sessions it tries again.
func (a *applier) retry(ctx context.Context, what string, transaction func() error) error {
	for timeout := lockTimeoutMin; ; {
		began := time.Now()
		blockers, err := a.attempt(ctx, timeout, transaction)
		if err == nil {
			return nil
		}
		if !retriable(err) {
			return fmt.Errorf("%s: %w", what, err)
		}
		c := conflict{statement: what, began: began, timeout: timeout, blockers: blockers}
		if err := a.outwait(ctx, c); err != nil {
			return err
		}
		timeout = c.nextTimeout()
	}
}

// attempt runs a transaction once, and returns the locks that it has waited for.
func (a *applier) attempt(ctx context.Context, timeout time.Duration, transaction func() error) ([]blocker, error) {
	if timeout != a.lockTimeout {
		if _, err := a.conn.Exec(ctx, fmt.Sprintf("SET lock_timeout = %d", timeout.Milliseconds())); err != nil {
			return nil, fmt.Errorf("set the lock timeout: %w", err)
		}
		a.lockTimeout = timeout
	}
	stop := a.watchBlockers(ctx, timeout/blockerPolls)
	err := transaction()
	return stop(), err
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

func oneLine(statement string) string { return strings.Join(strings.Fields(statement), " ") }

func shorten(statement string) string { return fmt.Sprintf("%.*s", shortStatement, oneLine(statement)) }
