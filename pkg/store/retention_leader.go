package store

import (
	"context"

	"github.com/google/uuid"
)

// leaderKey is the system_state key that names the replica that led the latest retention cycle.
const leaderKey = "maintenance_leader"

// RecordLeader stores that replica leads the current cycle. It changes no row if the same replica
// led the previous one.
func (m *MaintenanceSession) RecordLeader(ctx context.Context, replica uuid.UUID) error {
	return m.do(ctx, "record the leader", func(ctx context.Context) error {
		// WHERE NOT EXISTS avoids the row lock that ON CONFLICT takes even if it updates nothing.
		_, err := m.conn.Exec(ctx, `INSERT INTO queen.system_state (key, value) SELECT $1::TEXT, to_jsonb($2::TEXT)
			WHERE NOT EXISTS (SELECT FROM queen.system_state WHERE key = $1 AND value = to_jsonb($2::TEXT))
			ON CONFLICT (key) DO UPDATE SET value = excluded.value, updated_at = now() RETURNING `+commitAsync, leaderKey, replica.String())
		return err
	})
}

// LedLatestCycle reports whether replica is the one that RecordLeader stored last.
func (s *Store) LedLatestCycle(ctx context.Context, replica uuid.UUID) (led bool, err error) {
	err = s.scanOne(ctx, "read the leader", `SELECT EXISTS (SELECT FROM queen.system_state WHERE key = $1 AND value = to_jsonb($2::TEXT))`,
		[]any{leaderKey, replica.String()}, &led)
	return led, err
}
