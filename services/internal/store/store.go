package store

import (
	"context"
	"errors"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/pgdb"
)

// Store calls the stored procedures over one pool. It keeps no state of its
// own and is safe for concurrent use.
type Store struct {
	db      database
	strict  bool // a zero tenant is an error
	tenancy bool // the callers belong to different tenants
}

// database is the part of *pgdb.DB that a Store uses.
type database interface {
	Do(ctx context.Context, name string, fn func(ctx context.Context, conn *pgx.Conn) error) error
	DoOn(ctx context.Context, conn *pgx.Conn, name string, fn func(ctx context.Context, conn *pgx.Conn) error) error
	Session(ctx context.Context) (*pgx.Conn, error)
}

// New returns a Store that uses db, and treats uuid.Nil like any other tenant. The caller remains
// responsible for closing db.
func New(db *pgdb.DB) *Store { return &Store{db: db} }

// NewStrict is New for a program that serves requests. Every call for the tenant uuid.Nil fails with
// ErrNoTenant, so a forgotten argument cannot read or write anything. Set tenancy if the requests
// come from different tenants; it affects Overview and RecordTrace. Seeks, skips, purges and
// deletions do not keep their locks while they wait long for another; see OperatorLockTimeout.
func NewStrict(db *pgdb.DB, tenancy bool) *Store {
	return &Store{db: db, strict: true, tenancy: tenancy}
}

// scanOne runs a call that returns exactly one row and scans it into dest. Every error, including
// pgx.ErrNoRows, is wrapped with name.
func (s *Store) scanOne(ctx context.Context, name, call string, args []any, dest ...any) error {
	return s.db.Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, call, args...).Scan(dest...)
	})
}

// rawJSON runs a call that returns one JSON value and returns its bytes unparsed.
func (s *Store) rawJSON(ctx context.Context, name, call string, args ...any) (RawJSON, error) {
	var out []byte // scanning into RawJSON would parse the value first
	if err := s.scanOne(ctx, name, call, args, &out); err != nil {
		return nil, err
	}
	return out, nil
}

// A repeated write may find its work done by a commit that no synchronous standby has. It then writes
// nothing, so PostgreSQL does not wait for a standby either. This file adds that wait (invariant
// confirmed-commits). Pushes, claims and acks do without it, because they lock their row before they
// decide, and a row lock counts as a write.

// confirmed returns the Store on which to run a client's write that may change nothing.
func (s *Store) confirmed() *Store { return s.confirmedIf(func() bool { return true }) }

// confirmedIf is confirmed for a frequent call. After a success it adds the round trip only if
// unchanged reports that the call may have written nothing.
func (s *Store) confirmedIf(unchanged func() bool) *Store {
	c := *s
	c.db = confirming{s.db, unchanged}
	return &c
}

// confirming is a database whose calls wait for the synchronous standbys. The wait uses the connection
// of the call, because another one could lead to another server.
type confirming struct {
	database
	unchanged func() bool
}

// Do implements database.
func (c confirming) Do(ctx context.Context, name string, fn func(context.Context, *pgx.Conn) error) error {
	return c.database.Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		err := fn(ctx, conn)
		if err == nil && c.unchanged() || dependsOnRows(err) {
			if err := pgdb.AwaitStandby(ctx, conn); err != nil {
				return err
			}
		}
		return err
	})
}

// dependsOnRows reports whether an error tells the caller what is stored: a missing row, a duplicate,
// a lost precondition or a rejected ack.
func dependsOnRows(err error) bool {
	pg, ok := errors.AsType[*pgconn.PgError](err)
	return ok && (class(pg) == "23" || pg.Code == sqlstateAckRejected) || errors.Is(err, pgx.ErrNoRows)
}

// anotherProgram recognises brokers by their statements too, because a URL can give all services one
// application name.
const anotherProgram = `(a.application_name <> current_setting('application_name') OR a.query ~ 'queen\.log_(push_multi|pop|ack|transaction)')`

// OthersAtWork reports whether a broker, or a session with a different application name, is running a
// statement in the database. A role that cannot see other roles' sessions considers only its own.
func (s *Store) OthersAtWork(ctx context.Context) (busy bool, err error) {
	err = s.scanOne(ctx, "look for others at work", atWork(anotherProgram), nil, &busy)
	return busy, err
}

// atWork builds a query for running sessions that satisfy the condition. Sessions that are idle in
// a transaction do not count.
func atWork(whose string) string {
	return `SELECT EXISTS (SELECT 1 FROM pg_catalog.pg_stat_get_activity(NULL) AS a
		WHERE a.datid = (SELECT d.oid FROM pg_catalog.pg_database AS d WHERE d.datname = current_database())
		  AND a.state = 'active' AND a.backend_type = 'client backend' AND ` + whose + `)`
}

// Installation returns the id of this database. The first caller creates it, and only the copy
// of a split gets another.
func (s *Store) Installation(ctx context.Context) (id uuid.UUID, err error) {
	err = s.db.Do(ctx, "read installation", func(ctx context.Context, conn *pgx.Conn) error {
		const create = `INSERT INTO queen.system_state (key, value) VALUES ('cluster_id', to_jsonb($1::TEXT)) ON CONFLICT (key) DO NOTHING`
		if _, err := conn.Exec(ctx, create, uuid.NewString()); err != nil {
			return err
		}
		return conn.QueryRow(ctx, `SELECT (value #>> '{}')::UUID FROM queen.system_state WHERE key = 'cluster_id'`).Scan(&id)
	})
	return id, err
}

// Settings reads PostgreSQL settings as they apply to this store's sessions.
func (s *Store) Settings(ctx context.Context, names ...string) (values map[string]string, err error) {
	err = s.scanOne(ctx, "read settings", `SELECT jsonb_object_agg(n, current_setting(n)) FROM unnest($1::TEXT[]) AS n`, []any{names}, &values)
	return values, err
}
