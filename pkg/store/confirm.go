package store

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/pkg/pgdb"
)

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
