package store

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Waits maps the names of held partitions to the time until their holds end.
type Waits map[string]time.Duration

// set records a wait in microseconds, unless it is 0.
func (w *Waits) set(partition string, us int64) {
	if us == 0 {
		return
	}
	if *w == nil {
		*w = make(Waits)
	}
	(*w)[partition] = time.Duration(us) * time.Microsecond
}

// HotlistRescan lists the partitions of a queue that have offsets beyond the group's cursor,
// including leased ones, and held ones whose hold ends within ahead (log_hotlist_reseed_v2). It
// returns ids above after in ascending order; start with uuid.Nil.
func (s *Store) HotlistRescan(ctx context.Context, r HotlistRing, after uuid.UUID, limit int, ahead time.Duration) (refs []PartitionRef, waits Waits, err error) {
	err = sqlcall.For(s.db, r.Tenant).Do(ctx, "reseed hot list", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_id, r_name, COALESCE(r_wait_us, 0) FROM queen.log_hotlist_reseed_v2($1, $2, $3, $4, $5, $6)`,
			r.Queue, r.Group, after, limit, r.Tenant, secondsUp(ahead))
		if err != nil {
			return err
		}
		var us int64
		refs, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (ref PartitionRef, err error) {
			err = row.Scan(&ref.ID, &ref.Name, &us)
			waits.set(ref.Name, us)
			return ref, err
		})
		return err
	})
	return refs, waits, err
}

// HotlistRing identifies the hot list of one group on one queue.
type HotlistRing struct {
	Tenant       uuid.UUID
	Queue, Group string
}

func recentArgs(rings []HotlistRing, within time.Duration, limit int) []any {
	tenants, queues, groups := make([]uuid.UUID, len(rings)), make([]string, len(rings)), make([]string, len(rings))
	for i, r := range rings {
		tenants[i], queues[i], groups[i] = r.Tenant, r.Queue, r.Group
	}
	return []any{tenants, queues, groups, secondsUp(within), limit}
}

func secondsUp(d time.Duration) int { return int((d + time.Second - 1) / time.Second) }

// HotlistSight is the state of one ring, as read by the periodic check for lost hints.
type HotlistSight struct {
	// Registered reports whether the group is registered on the queue, and Age since how long.
	Registered bool
	Age        time.Duration
	// MovedAt is the database time at which the group's cursors were last moved. It is zero unless
	// that happened within the requested period.
	MovedAt time.Time
	// DelayedProcessing and WindowBuffer are the options of the queue, in seconds.
	DelayedProcessing, WindowBuffer int
	// Lanes are the partitions that may have messages for the group.
	Lanes []PartitionRef
	// Waits has those of them that are held.
	Waits Waits
	// PausedFor is how long the group stays paused in the whole queue, at most a year. It is 0 or
	// less if the group is not paused.
	PausedFor time.Duration
}

// KnownPush identifies a call of PushBundle by its first segment.
type KnownPush struct {
	PartitionID uuid.UUID
	LastOffset  int64
}

// HotlistWatch returns, for each ring, up to limit recently written partitions that may have messages, and everything
// else that a lost hint could have reported (log_hotlist_watch_v2). It leaves out the writes of the known pushes.
// A held partition is listed only if its hold ends within ahead.
func (s *Store) HotlistWatch(
	ctx context.Context, rings []HotlistRing, known []KnownPush, within time.Duration, limit int, ahead time.Duration,
) (states []HotlistSight, err error) {
	ids, offsets := make([]uuid.UUID, len(known)), make([]int64, len(known))
	for i, push := range known {
		ids[i], offsets[i] = push.PartitionID, push.LastOffset
	}
	err = sqlcall.ForEach(s.db, rings, func(r *HotlistRing) uuid.UUID { return r.Tenant }).Do(ctx, "watch hot list", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_age, r_moved_at, r_delay, r_window, COALESCE(r_paused_for, '0'), r_ids, r_names, r_waits_us
			FROM queen.log_hotlist_watch_v2($1, $2, $3, $4, $5, NULL, NULL, $6, $7, $8)`,
			append(recentArgs(rings, within, limit), secondsUp(ahead), ids, offsets)...)
		if err != nil {
			return err
		}
		states, err = pgx.CollectRows(rows, scanRingState)
		return err
	})
	return states, err
}

func scanRingState(row pgx.CollectableRow) (s HotlistSight, err error) {
	var age *time.Duration
	var moved *time.Time
	var ids []uuid.UUID
	var names []string
	var waits []int64
	if err := row.Scan(&age, &moved, &s.DelayedProcessing, &s.WindowBuffer, &s.PausedFor, &ids, &names, &waits); err != nil {
		return s, err
	}
	if age != nil {
		s.Registered, s.Age = true, *age
	}
	if moved != nil {
		s.MovedAt = *moved
	}
	for i := range ids {
		s.Lanes = append(s.Lanes, PartitionRef{ID: ids[i], Name: names[i]})
		s.Waits.set(names[i], waits[i])
	}
	return s, nil
}

// HotlistUnleased returns the positions of the keys whose cursor has no lease and is behind its
// partition's last offset (log_hotlist_unleased_v1).
func (s *Store) HotlistUnleased(ctx context.Context, keys []LaneGroup) (positions []int, err error) {
	tenants, queues, partitions, groups := keyColumns(keys)
	err = sqlcall.For(s.db, tenants...).Row(ctx, "check leases", `SELECT queen.log_hotlist_unleased_v1($1, $2, $3, $4)`,
		[]any{tenants, queues, partitions, groups}, &positions)
	return positions, err
}
