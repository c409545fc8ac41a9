package store

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// HotlistReseed lists the partitions of a queue that have offsets beyond the group's cursor,
// including leased ones (log_hotlist_reseed_v1). It returns ids above after in ascending order;
// start with uuid.Nil.
func (s *Store) HotlistReseed(ctx context.Context, tenant uuid.UUID, queue, group string, after uuid.UUID, limit int) ([]PartitionRef, error) {
	var refs []PartitionRef
	err := s.of(tenant).db.Do(ctx, "reseed hot list", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_id, r_name FROM queen.log_hotlist_reseed_v1($1, $2, $3, $4, $5)`,
			queue, group, after, limit, tenant)
		if err != nil {
			return err
		}
		refs, err = pgx.CollectRows(rows, pgx.RowToStructByPos[PartitionRef])
		return err
	})
	return refs, err
}

// HotlistRing identifies the hot list of one group on one queue.
type HotlistRing struct {
	Tenant       uuid.UUID
	Queue, Group string
}

// HotlistRow is a partition that may have messages for one of the requested rings.
type HotlistRow struct {
	Ring int // index into the requested rings
	PartitionRef
}

// HotlistRecent lists, for each ring, up to limit recently written partitions that may have
// messages for the group (log_hotlist_recent_v1). within is rounded up to whole seconds.
func (s *Store) HotlistRecent(ctx context.Context, rings []HotlistRing, within time.Duration, limit int) (found []HotlistRow, err error) {
	err = ofEach(s, rings, func(r *HotlistRing) uuid.UUID { return r.Tenant }).db.Do(ctx, "list recent partitions", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_ring, r_id, r_name FROM queen.log_hotlist_recent_v1($1, $2, $3, $4, $5)`,
			recentArgs(rings, within, limit)...)
		if err != nil {
			return err
		}
		found, err = pgx.CollectRows(rows, pgx.RowToStructByPos[HotlistRow])
		return err
	})
	return found, err
}

func recentArgs(rings []HotlistRing, within time.Duration, limit int) []any {
	tenants, queues, groups := make([]uuid.UUID, len(rings)), make([]string, len(rings)), make([]string, len(rings))
	for i, r := range rings {
		tenants[i], queues[i], groups[i] = r.Tenant, r.Queue, r.Group
	}
	return []any{tenants, queues, groups, int((within + time.Second - 1) / time.Second), limit}
}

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
}

// HotlistWatch returns, for each ring, the partitions of HotlistRecent and everything else that a
// lost hint could have reported (log_hotlist_watch_v1). recheck lists, for each ring, partitions
// to check regardless of when they were written.
func (s *Store) HotlistWatch(ctx context.Context, rings []HotlistRing, recheck [][]string, within time.Duration, limit int) (states []HotlistSight, err error) {
	var ringOf []int32
	var names []string
	for ring, some := range recheck {
		for _, name := range some {
			ringOf, names = append(ringOf, int32(ring)), append(names, name)
		}
	}
	err = ofEach(s, rings, func(r *HotlistRing) uuid.UUID { return r.Tenant }).db.Do(ctx, "watch hot list", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_age, r_moved_at, r_delay, r_window, r_ids, r_names
			FROM queen.log_hotlist_watch_v1($1, $2, $3, $4, $5, $6, $7)`, append(recentArgs(rings, within, limit), ringOf, names)...)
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
	if err := row.Scan(&age, &moved, &s.DelayedProcessing, &s.WindowBuffer, &ids, &names); err != nil {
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
	}
	return s, nil
}
