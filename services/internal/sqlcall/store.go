// Package sqlcall lets a feature call its own stored procedures under the rules that services/internal/store applies to the
// released ones:
//
//	doc, err := sqlcall.For(db, tenant).JSON(ctx, "list traces", `SELECT queen.traces_v1($1)`, tenant)
//
// Each call has a name, which its span and its errors show.
package sqlcall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
)

// Caller makes database calls. It is safe for concurrent use.
type Caller struct {
	db        *pgdb.DB
	noTenant  bool
	confirmed bool
}

// For returns a Caller for one tenant. Its calls fail with store.ErrNoTenant if that is uuid.Nil, so a
// forgotten argument cannot read or write anything.
func For(db *pgdb.DB, tenant uuid.UUID) Caller { return Caller{db: db, noTenant: tenant == uuid.Nil} }

// ForAll returns a Caller for calls that cover several tenants, or none.
func ForAll(db *pgdb.DB) Caller { return Caller{db: db} }

// Confirmed returns the Caller for a client's write that may change nothing, such as a repeated one. PostgreSQL would not
// wait for a synchronous standby then, although the result depends on an earlier commit (invariant confirmed-commits).
func (c Caller) Confirmed() Caller {
	c.confirmed = true
	return c
}

// Row runs a query that returns exactly one row, and scans it into dest.
func (c Caller) Row(ctx context.Context, name, query string, args []any, dest ...any) error {
	return c.do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, query, args...).Scan(dest...)
	})
}

// JSON runs a query that returns one JSON value, and returns it unparsed.
func (c Caller) JSON(ctx context.Context, name, query string, args ...any) (store.RawJSON, error) {
	var doc []byte // scanning into RawJSON would parse the value first
	err := c.Row(ctx, name, query, args, &doc)
	return doc, err
}

// Rows runs a query, and scans the columns of each row into the fields of a T, in their order.
func Rows[T any](ctx context.Context, c Caller, name, query string, args ...any) (all []T, err error) {
	err = c.do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, query, args...)
		if err == nil {
			all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		}
		return err
	})
	return all, err
}

func (c Caller) do(ctx context.Context, name string, call func(context.Context, *pgx.Conn) error) error {
	if c.noTenant {
		return fmt.Errorf("%s: %w", name, store.ErrNoTenant)
	}
	return c.db.Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		err := call(ctx, conn)
		if c.confirmed && showsRows(err) {
			// Another connection could lead to another server.
			return cmp.Or(pgdb.AwaitStandby(ctx, conn), err)
		}
		return err
	})
}

// showsRows reports whether an outcome tells the caller what is stored: a success, a missing row or a violated constraint.
func showsRows(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return err == nil || errors.Is(err, pgx.ErrNoRows) || ok && strings.HasPrefix(pg.Code, "23")
}
