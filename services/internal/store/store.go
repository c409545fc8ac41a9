package store

import (
	"context"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Store calls the stored procedures over one pool. It keeps no state of its
// own and is safe for concurrent use.
type Store struct{ db *pgdb.DB }

// New returns a Store that uses db. The caller remains responsible for closing db.
func New(db *pgdb.DB) *Store { return &Store{db: db} }

// Installation returns the id of this database. The first caller creates it, and only the copy
// of a split gets another.
func (s *Store) Installation(ctx context.Context) (id uuid.UUID, err error) {
	err = sqlcall.ForAll(s.db).Do(ctx, "read installation", func(ctx context.Context, conn *pgx.Conn) error {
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
	err = sqlcall.ForAll(s.db).Row(ctx, "read settings", `SELECT jsonb_object_agg(n, current_setting(n)) FROM unnest($1::TEXT[]) AS n`, []any{names}, &values)
	return values, err
}

// values extracts one field from every row.
func values[R, V any](rows []R, value func(R) V) []V {
	out := make([]V, len(rows))
	for i, r := range rows {
		out[i] = value(r)
	}
	return out
}
