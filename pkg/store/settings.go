package store

import "context"

// Settings reads PostgreSQL settings as they apply to this store's sessions.
func (s *Store) Settings(ctx context.Context, names ...string) (values map[string]string, err error) {
	err = s.scanOne(ctx, "read settings", `SELECT jsonb_object_agg(n, current_setting(n)) FROM unnest($1::TEXT[]) AS n`, []any{names}, &values)
	return values, err
}
