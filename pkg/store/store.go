package store

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/pkg/pgdb"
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
