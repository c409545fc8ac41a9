package retention

import (
	"context"
	"time"

	"github.com/google/uuid"
)

// Walk is the result of one step of the watermark rescan.
type Walk struct {
	Last     uuid.UUID // the next step starts after this partition
	Examined int
	Repaired int
	Skipped  int  // wrong but locked, and left for the next rescan
	End      bool // the end was reached
}

// WalkStep checks the age watermarks of the next partitions by id against their offsets and repairs
// them (log_watermark_walk_step_v1). A deep step also checks each partition's first rows.
func (m *Session) WalkStep(ctx context.Context, after uuid.UUID, limit int, deep bool) (Walk, error) {
	w := Walk{Last: after}
	var last *uuid.UUID
	err := m.write(ctx, "watermark walk", `SELECT (r ->> 'last')::UUID, (r ->> 'examined')::INT, (r ->> 'repaired')::INT,
		(r ->> 'skipped')::INT, (r ->> 'end')::BOOLEAN
		FROM queen.log_watermark_walk_step_v1($1, $2, $3) AS r`,
		[]any{after, limit, deep}, &last, &w.Examined, &w.Repaired, &w.Skipped, &w.End)
	if err != nil {
		return Walk{}, err
	}
	if last != nil {
		w.Last = *last
	}
	return w, nil
}

// ClockDue returns true at most once per interval for a name, across all replicas
// (maintenance_clock_due_v1). Returning true restarts the interval.
func (m *Session) ClockDue(ctx context.Context, name string, every time.Duration) (due bool, err error) {
	err = m.write(ctx, "ask the maintenance clock", `SELECT queen.maintenance_clock_due_v1($1, $2)`, []any{name, every.Seconds()}, &due)
	return due, err
}

// positionKey is the prefix of the system_state keys that store rescan positions.
const positionKey = "maintenance_position:"

// Position returns where the named rescan stopped, or uuid.Nil if no position is stored.
func (m *Session) Position(ctx context.Context, name string) (id uuid.UUID, err error) {
	err = m.row(ctx, "read the position", `SELECT COALESCE((SELECT (value #>> '{}')::UUID FROM queen.system_state WHERE key = $1), $2)`,
		[]any{positionKey + name, uuid.Nil}, &id)
	return id, err
}

// SetPosition stores where the named rescan stopped, so that the next leader can continue it.
func (m *Session) SetPosition(ctx context.Context, name string, id uuid.UUID) error {
	return m.do(ctx, "keep the position", func(ctx context.Context) error {
		_, err := m.conn.Exec(ctx, `INSERT INTO queen.system_state (key, value) VALUES ($1, to_jsonb($2::TEXT))
			ON CONFLICT (key) DO UPDATE SET value = excluded.value, updated_at = now() RETURNING `+commitAsync, positionKey+name, id.String())
		return err
	})
}
