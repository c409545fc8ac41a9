package store

import (
	"context"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// HotlistReseed lists partitions of a queue that probably have something for
// the group, leased ones included, with ids above after, ascending
// (log_hotlist_reseed_v1). Start with uuid.Nil.
func (s *Store) HotlistReseed(ctx context.Context, tenant uuid.UUID, queue, group string, after uuid.UUID, limit int) ([]PartitionRef, error) {
	var refs []PartitionRef
	err := s.db.Do(ctx, "reseed hot list", func(ctx context.Context, conn *pgx.Conn) error {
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

// HotlistRing names a group of a queue.
type HotlistRing struct {
	Tenant       uuid.UUID
	Queue, Group string
}

// HotlistRow is a partition that may have something for one of the rings asked for.
type HotlistRow struct {
	Ring int // its place in the question
	PartitionRef
}

// HotlistRecent lists, for each of the rings, up to limit partitions written
// within a time that probably have something for the group
// (log_hotlist_recent_v1). It is rounded up to whole seconds.
func (s *Store) HotlistRecent(ctx context.Context, rings []HotlistRing, within time.Duration, limit int) (found []HotlistRow, err error) {
	err = s.db.Do(ctx, "list recent lanes", func(ctx context.Context, conn *pgx.Conn) error {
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

// HotlistSight is what the safety re-check sees of one ring.
type HotlistSight struct {
	// Registered says that the group has a record for the queue, and Age how old that is.
	Registered bool
	Age        time.Duration
	// MovedAt is when its cursors were moved, by the database's
	// clock; zero unless that was within the time asked for.
	MovedAt time.Time
	// DelayedProcessing and WindowBuffer are the options of the queue, in seconds.
	DelayedProcessing, WindowBuffer int
	// Lanes probably have something for the group.
	Lanes []PartitionRef
}

// HotlistWatch is HotlistRecent with all else that hints tell, one sight for each ring
// (log_hotlist_watch_v1). doubts are aligned with rings: partitions to look at whenever they
// were written.
func (s *Store) HotlistWatch(ctx context.Context, rings []HotlistRing, doubts [][]string, within time.Duration, limit int) (sights []HotlistSight, err error) {
	var places []int32
	var names []string
	for ring, some := range doubts {
		for _, name := range some {
			places, names = append(places, int32(ring)), append(names, name)
		}
	}
	err = s.db.Do(ctx, "watch hot list", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, `SELECT r_age, r_moved_at, r_delay, r_window, r_ids, r_names
			FROM queen.log_hotlist_watch_v1($1, $2, $3, $4, $5, $6, $7)`, append(recentArgs(rings, within, limit), places, names)...)
		if err != nil {
			return err
		}
		sights, err = pgx.CollectRows(rows, scanSight)
		return err
	})
	return sights, err
}

func scanSight(row pgx.CollectableRow) (s HotlistSight, err error) {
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
