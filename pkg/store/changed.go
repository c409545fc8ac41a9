package store

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// ChangedEntry requests the partitions of one queue: all of them in name order or, if Since is set,
// those written since then in write order. After is the page token of the previous page.
type ChangedEntry struct {
	Queue string     `json:"queue"`
	Since *time.Time `json:"since,omitempty"`
	After *string    `json:"after,omitempty"`
	Limit int        `json:"limit"`
}

// safeTimeMargin is the least distance from now that log_safe_time_v1 keeps.
const safeTimeMargin = 5 * time.Second

// PartitionsChanged lists the requested partitions (log_partitions_changed_v1) together with a safe
// time, before which all writes are visible. The safe time is read first, in its own statement
// (log_safe_time_v1), so that earlier writes have committed by the time the tables are read. floor
// is its minimum distance from now when other sessions' start times are hidden.
func (s *Store) PartitionsChanged(ctx context.Context, tenant uuid.UUID, entries []ChangedEntry, floor time.Duration) (RawJSON, error) {
	const name = "list changed partitions"
	doc, err := json.Marshal(entries)
	if err != nil {
		return nil, fmt.Errorf("%s: write the entries: %w", name, err)
	}
	var out []byte
	err = s.of(tenant).db.Do(ctx, name, func(ctx context.Context, conn *pgx.Conn) error {
		var safe time.Time
		var degraded bool
		err := conn.QueryRow(ctx, `SELECT r_at, r_degraded FROM queen.log_safe_time_v1($1)`, floor.Milliseconds()).Scan(&safe, &degraded)
		if err != nil {
			return err
		}
		// Clients pass this time back. If the database's clock is ahead, they would miss what is written
		// after its correction. An earlier time is always safe.
		if local := time.Now().Add(-safeTimeMargin); local.Before(safe) {
			safe = local
		}
		return conn.QueryRow(ctx, `SELECT queen.log_partitions_changed_v1($1, $2, $3, $4)`, string(doc), safe, degraded, tenant).Scan(&out)
	})
	return out, err
}
