package store

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/pkg/pgdb"
)

// Store calls the stored procedures over one pool. It keeps no state of its
// own and is safe for concurrent use.
type Store struct {
	db *pgdb.DB
}

// New returns a Store that uses db. The caller remains responsible for closing db.
func New(db *pgdb.DB) *Store { return &Store{db: db} }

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
