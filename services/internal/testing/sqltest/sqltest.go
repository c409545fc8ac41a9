// Package sqltest has what the tests of stored procedures share: statements, open transactions, and queues with messages.
package sqltest

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// Bench is a test database. Its methods fail the test on an error, unless they return one.
type Bench struct {
	T     testing.TB
	DB    *pgdb.DB
	Store *store.Store
}

// New returns a Bench on a fresh database.
func New(t testing.TB) *Bench {
	t.Helper()
	return On(t, pgtest.New(t))
}

// On returns a Bench on db.
func On(t testing.TB, db *pgdb.DB) *Bench { return &Bench{T: t, DB: db, Store: store.New(db)} }

// Exec runs a statement that must succeed.
func (b *Bench) Exec(sql string, args ...any) {
	b.T.Helper()
	require.NoError(b.T, b.Try(sql, args...))
}

// One scans the single row of a query that must succeed.
func (b *Bench) One(dest []any, sql string, args ...any) {
	b.T.Helper()
	require.NoError(b.T, sqlcall.ForAll(b.DB).Row(b.T.Context(), "test", sql, args, dest...))
}

// Count returns the single number of a query that must succeed.
func (b *Bench) Count(sql string, args ...any) (n int64) {
	b.T.Helper()
	b.One([]any{&n}, sql, args...)
	return n
}

// Query returns the single text of a query that may fail.
func (b *Bench) Query(sql string, args ...any) (text string, err error) {
	err = sqlcall.ForAll(b.DB).Row(b.T.Context(), "test", sql, args, &text)
	return text, err
}

// Try runs a statement that may fail. It may be called from any goroutine.
func (b *Bench) Try(sql string, args ...any) error {
	return b.DB.Do(b.T.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, sql, args...)
		return err
	})
}

// Document returns the JSON object of a query that must succeed.
func (b *Bench) Document(sql string, args ...any) (doc map[string]any) {
	b.T.Helper()
	b.One([]any{&doc}, sql, args...)
	return doc
}

// Session opens a connection that is closed with the test.
func (b *Bench) Session() *pgx.Conn {
	b.T.Helper()
	conn, err := b.DB.Session(b.T.Context())
	require.NoError(b.T, err)
	b.T.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// SQLState returns the SQLSTATE of a database error.
func SQLState(t testing.TB, err error) string {
	t.Helper()
	var pg *pgconn.PgError
	require.ErrorAs(t, err, &pg)
	return pg.Code
}

// Aborted reports whether a call had no effect and can be retried. It excludes deadlocks, which
// indicate a broken lock order.
func Aborted(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && pg.Code != "40P01" && sqlcall.Classify(err) == sqlcall.Transient && !sqlcall.Ambiguous(err)
}
