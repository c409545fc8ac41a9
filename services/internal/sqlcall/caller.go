// Package sqlcall is how the services call their stored procedures:
//
//	doc, err := sqlcall.For(db, tenant).JSON(ctx, "list traces", `SELECT queen.traces_v1($1)`, tenant)
//
// Each call has a name, which its span and its errors show. Classify decides which errors are worth retrying.
package sqlcall

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/pgdb"
)

// ErrNoTenant is the error of a call whose tenant is uuid.Nil, or whose Scope is incomplete.
var ErrNoTenant = errors.New("no tenant or scope given")

// Caller makes database calls. It is safe for concurrent use.
type Caller struct {
	db        *pgdb.DB
	tenant    uuid.UUID // the first, if any
	noTenant  bool
	yields    time.Duration
	queues    string      // as in Scope
	unchanged func() bool // nil unless the call is confirmed
}

// For returns a Caller for some tenants. Its calls fail with ErrNoTenant if one is uuid.Nil, so a
// forgotten argument cannot read or write anything.
func For(db *pgdb.DB, tenants ...uuid.UUID) Caller {
	return Caller{db: db, tenant: cmp.Or(tenants...), noTenant: slices.Contains(tenants, uuid.Nil)}
}

// ForEach is For with rows that each name a tenant.
func ForEach[Row any](db *pgdb.DB, rows []Row, tenant func(*Row) uuid.UUID) Caller {
	c := Caller{db: db}
	for i := range rows {
		c.noTenant = c.noTenant || tenant(&rows[i]) == uuid.Nil
	}
	return c
}

// ForAll returns a Caller for calls that cover all tenants, or none.
func ForAll(db *pgdb.DB) Caller { return Caller{db: db} }

// Scope is what a client may see in a list of queues, or of their contents. It must come from WholeTenant or
// SomeQueues, so that code which sets only the tenant fails instead of showing a limited caller all queues.
type Scope struct {
	Tenant uuid.UUID `json:"_tenant"` // procedures that take their filters as JSON know it by this name
	queues string
	chosen bool
}

// WholeTenant returns the Scope of all queues of a tenant.
func WholeTenant(tenant uuid.UUID) Scope { return SomeQueues(tenant, "") }

// SomeQueues returns the Scope in which queen.listed_queues_v1 returns a regular expression.
func SomeQueues(tenant uuid.UUID, pattern string) Scope { return Scope{tenant, pattern, true} }

// Within is For with a procedure that calls queen.listed_queues_v1. Calls also fail with ErrNoTenant if s has no choice of queues.
func Within(db *pgdb.DB, s Scope) Caller {
	return Caller{db: db, tenant: s.Tenant, noTenant: s.Tenant == uuid.Nil || !s.chosen, queues: s.queues}
}

// Confirmed returns the Caller for a client's write that may change nothing, such as a repeated one. PostgreSQL would not
// wait for a synchronous standby then, although the result depends on an earlier commit (invariant confirmed-commits).
// Pushes, claims and acks do without it, because they lock their row before they decide, and a row lock counts as a write.
// The Caller is also Yielding.
func (c Caller) Confirmed() Caller { return c.Yielding().ConfirmedIf(func() bool { return true }) }

// ConfirmedIf confirms a frequent call. After a success it adds the round trip only if
// unchanged reports that the call may have written nothing.
func (c Caller) ConfirmedIf(unchanged func() bool) Caller {
	c.unchanged = unchanged
	return c
}

// Row runs a query that returns exactly one row, and scans it into dest.
func (c Caller) Row(ctx context.Context, name, query string, args []any, dest ...any) error {
	if c.yields > 0 {
		return c.rowYielding(ctx, name, query, args, dest...)
	}
	return c.Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, query, args...).Scan(dest...)
	})
}

// JSON runs a query that returns one JSON value, and returns it unparsed.
func (c Caller) JSON(ctx context.Context, name, query string, args ...any) (json.RawMessage, error) {
	var doc []byte // scanning into a json.RawMessage would parse the value first
	err := c.Row(ctx, name, query, args, &doc)
	return doc, err
}

// Rows runs a query, and scans the columns of each row into the fields of a T, in their order.
func Rows[T any](ctx context.Context, c Caller, name, query string, args ...any) ([]T, error) {
	return Collect(ctx, c, pgx.RowToStructByPos[T], name, query, args...)
}

// Collect runs a query, and converts each row with scan.
func Collect[T any](ctx context.Context, c Caller, scan pgx.RowToFunc[T], name, query string, args ...any) (all []T, err error) {
	err = c.Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, query, args...)
		if err == nil {
			all, err = pgx.CollectRows(rows, scan)
		}
		return err
	})
	return all, err
}

// Do runs call on a connection, under the rules of pgdb.DB.Do.
func (c Caller) Do(ctx context.Context, name string, call func(context.Context, *pgx.Conn) error) error {
	if c.noTenant {
		return fmt.Errorf("%s: %w", name, ErrNoTenant)
	}
	if acquire, ok := ctx.Value(slotKey{}).(Acquire); ok {
		release, err := acquire(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w: %s", name, pgdb.ErrExhausted, err.Error()) // every caller handles that error
		}
		defer release()
	}
	if c.queues != "" {
		call = withQueues(c.queues, call)
	}
	if c.unchanged == nil {
		return c.db.DoFor(ctx, c.tenant, name, call)
	}
	return c.db.DoFor(ctx, c.tenant, name, func(ctx context.Context, conn *pgx.Conn) error {
		err := call(ctx, conn)
		if err == nil && c.unchanged() || showsRows(err) {
			// Another connection could lead to another server.
			return cmp.Or(pgdb.AwaitStandby(ctx, conn), err)
		}
		return err
	})
}

// withQueues runs call in a transaction, so that the setting never reaches another call, even behind a pooler.
func withQueues(pattern string, call func(context.Context, *pgx.Conn) error) func(context.Context, *pgx.Conn) error {
	return func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, `SELECT set_config('queen.listed_queues', $1, TRUE)`, pattern); err != nil {
				return err
			}
			return call(ctx, conn)
		})
	}
}

// showsRows reports whether an error tells the caller what is stored: a missing row, a duplicate,
// a lost precondition or a rejected ack.
func showsRows(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (class(pg) == "23" || pg.Code == CodeAckRejected) || errors.Is(err, pgx.ErrNoRows)
}
