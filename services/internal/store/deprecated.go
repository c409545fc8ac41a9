package store

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
)

// AckByHash is AckItems for items without offsets and a caller that reads no segments.
// worker "" skips the lease check. statuses has the length of hashes; nil stands for all
// completed.
//
// Deprecated: Use [Store.AckItems].
func (s *Store) AckByHash(ctx context.Context, pid uuid.UUID, group, worker string, hashes [][16]byte, statuses []AckStatus) (AckOutcome, error) {
	report, err := s.AckItems(ctx, AckItems{CursorKey: CursorKey{pid, group}, Worker: worker, Hashes: hashes, Statuses: statuses})
	return report.AckOutcome, err
}

// Distinct reports whether no two hashes are equal.
//
// Deprecated: [Store.AckItems] accepts equal hashes, so no check is needed.
func Distinct(hashes [][16]byte) bool {
	seen := make(map[[16]byte]struct{}, len(hashes))
	for i := range hashes {
		seen[hashes[i]] = struct{}{}
	}
	return len(seen) == len(hashes)
}

// AckAt commits a leased batch up to an offset, or only releases the lease if ok is false
// (log_ack_at_v1). The lease ends in either case.
//
// Deprecated: Use [Store.AckWhole] or [Store.AckItems].
func (s *Store) AckAt(ctx context.Context, pid uuid.UUID, group, worker string, upto int64, ok bool, count int) (AckOutcome, error) {
	v, err := s.ack(ctx, "ack position", `SELECT queen.log_ack_at_v1($1, $2, $3, $4, $5, $6)`, pid, group, worker, upto, ok, count)
	return released(v), err
}

// Ack is AckAt for a partition addressed by names (log_ack_v1).
//
// Deprecated: Use [Store.AckWhole] or [Store.AckItems].
func (s *Store) Ack(ctx context.Context, tenant uuid.UUID, queue, partition, group, worker string, upto int64, ok bool, count int) (AckOutcome, error) {
	v, err := s.of(tenant).ack(ctx, "ack by name", `SELECT queen.log_ack_v1($1, $2, $3, $4, $5, $6, $7, $8)`,
		queue, partition, group, worker, upto, ok, count, tenant)
	return released(v), err
}

// AckMulti commits many leased batches in one transaction (log_ack_multi_v2).
// Outcomes are aligned with rows.
//
// Deprecated: Use [Store.AckWhole].
func (s *Store) AckMulti(ctx context.Context, rows []AckRow) ([]AckOutcome, error) {
	c := ackMulti(rows, false, true)
	if err := s.scanOne(ctx, "ack batch", c.statement, c.args, c.dest); err != nil {
		return nil, err
	}
	return c.outcomes()
}

// RenewLease extends every live lease of a worker to at least seconds from now
// (log_renew_lease_v1). expiresAt is the earliest resulting expiry in the API's format, or "" if
// nothing was renewed. It scans all cursors.
//
// Deprecated: Use [Store.FindLeases] and [Store.RenewCursors].
func (s *Store) RenewLease(ctx context.Context, worker string, seconds int) (renewed int, expiresAt string, err error) {
	r, err := s.renew(ctx, `SELECT queen.log_renew_lease_v1($1, $2)`, worker, min(seconds, math.MaxInt32))
	return r.Renewed, r.ExpiresAt, err
}

// RenewLanes is RenewLease restricted to the given cursors (log_renew_lanes_v1).
//
// Deprecated: Use [Store.RenewCursors].
func (s *Store) RenewLanes(ctx context.Context, worker string, seconds int, at []CursorKey) (renewed int, expiresAt string, err error) {
	r, err := s.RenewCursors(ctx, worker, seconds, at, true)
	return r.Renewed, r.ExpiresAt, err
}

// PurgedSpan reports whether the hash of offset first has been purged. If so, it also returns the
// stored segments from first to last, without creation times (log_purged_span_v1).
//
// Deprecated: Use [Store.SpanSegments].
func (s *Store) PurgedSpan(ctx context.Context, partition uuid.UUID, first, last int64) (segments []Segment, purged bool, err error) {
	var bases, ends []int64
	var blobs [][]byte
	err = s.scanOne(ctx, "read purged span", `SELECT r_purged, r_bases, r_ends, r_blobs FROM queen.log_purged_span_v1($1, $2, $3)`,
		[]any{partition, first, last}, &purged, &bases, &ends, &blobs)
	if err != nil {
		return nil, false, err
	}
	for i := range blobs {
		segments = append(segments, Segment{Base: bases[i], End: ends[i], Blob: blobs[i]})
	}
	return segments, purged, nil
}

// HotlistReseed is HotlistRescan without held partitions.
//
// Deprecated: Use [Store.HotlistRescan].
func (s *Store) HotlistReseed(ctx context.Context, tenant uuid.UUID, queue, group string, after uuid.UUID, limit int) ([]PartitionRef, error) {
	refs, _, err := s.HotlistRescan(ctx, HotlistRing{Tenant: tenant, Queue: queue, Group: group}, after, limit, 0)
	return refs, err
}

// HotlistWatch is HotlistWatchAhead without held partitions.
//
// Deprecated: Use [Store.HotlistWatchExcept].
func (s *Store) HotlistWatch(ctx context.Context, rings []HotlistRing, recheck [][]string, within time.Duration, limit int) (states []HotlistSight, err error) {
	return s.hotlistWatch(ctx, rings, recheck, nil, within, limit, 0)
}

// HotlistWatchAhead is HotlistWatchExcept without known pushes. recheck lists, for each ring, partitions
// to check regardless of when they were written.
//
// Deprecated: Use [Store.HotlistWatchExcept].
func (s *Store) HotlistWatchAhead(
	ctx context.Context, rings []HotlistRing, recheck [][]string, within time.Duration, limit int, ahead time.Duration,
) (states []HotlistSight, err error) {
	return s.hotlistWatch(ctx, rings, recheck, nil, within, limit, ahead)
}

// HasPending reports whether a pop of the queue may find messages (log_has_pending_v1). It can
// return a false positive.
//
// Deprecated: Use [Store.ProbeQueue].
func (s *Store) HasPending(ctx context.Context, tenant uuid.UUID, queue, group string) (pending bool, err error) {
	err = s.of(tenant).scanOne(ctx, "probe queue", `SELECT queen.log_has_pending_v1($1, $2, $3)`, []any{queue, group, tenant}, &pending)
	return pending, err
}

// LanesPending is PartitionHasPending for many partitions and groups. It returns the positions of
// the existing partitions for which that is true.
//
// Deprecated: Use [Store.ProbePartitions].
func (s *Store) LanesPending(ctx context.Context, keys []LaneGroup) ([]int, error) {
	probes, err := s.ProbePartitions(ctx, keys)
	found := []int{}
	for i := range probes {
		if probes[i].Pending {
			found = append(found, i)
		}
	}
	return found, err
}

// Lane is DedupStates for one partition. It returns false for an unknown queue.
//
// Deprecated: Use [Store.DedupStates].
func (s *Store) Lane(ctx context.Context, tenant uuid.UUID, queue, partition string, slack int, known uuid.UUID, window int) (LaneState, bool, error) {
	states, err := s.DedupStates(ctx, []DedupQuery{{Tenant: tenant, Queue: queue, Partition: partition, Known: known, Window: window}}, slack, 0)
	if err != nil || states[0] == nil {
		return LaneState{}, false, err
	}
	return states[0].LaneState, true, nil
}

// StatsOverview sums a tenant's refreshed statistics (get_stats_overview_v1).
//
// Deprecated: Use [Store.Overview].
func (s *Store) StatsOverview(ctx context.Context, tenant uuid.UUID) (RawJSON, error) {
	return s.of(tenant).rawJSON(ctx, "read the statistics", `SELECT queen.get_stats_overview_v1($1)`, tenant)
}

// PushFenced is PushBundle for a push that must not commit after RevokeFence has returned for its
// fence (spool_check_fences_v1).
//
// Deprecated: Set PushSegment.Fences and use PushBundle.
func (s *Store) PushFenced(ctx context.Context, fence int64, segs []PushSegment, wait LockWait) ([]PushVerdict, error) {
	return s.pushBundle(ctx, []int64{fence}, segs, wait)
}

// RecentStart returns a partition's id and its first offset that is younger than age
// (spool_recent_start_v1). The id is uuid.Nil if the partition does not exist.
//
// Deprecated: The broker calls log_recent_writes_v1, which also tells whether messages were deleted.
func (s *Store) RecentStart(ctx context.Context, tenant uuid.UUID, queue, partition string, age time.Duration) (id uuid.UUID, start int64, err error) {
	err = s.of(tenant).scanOne(ctx, "find recent messages", `SELECT r_pid, r_start FROM queen.spool_recent_start_v1($1, $2, $3, $4)`,
		[]any{tenant, queue, partition, age.Seconds()}, &id, &start)
	if errors.Is(err, pgx.ErrNoRows) {
		return uuid.Nil, 0, nil
	}
	return id, start, err
}
