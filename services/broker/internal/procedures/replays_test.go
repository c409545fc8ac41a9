package procedures_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

// withReplays creates a partition with a segment of two messages for each owner, which is a group or "" for all.
func (b *bench) withReplays(queue string, owners []string) (pid uuid.UUID) {
	b.t.Helper()
	pid = b.Queued(segment(queue, "p", 1, 2)).PartitionID
	b.Exec(`CREATE OR REPLACE FUNCTION queen.append(p_pid UUID, p_group TEXT) RETURNS VOID LANGUAGE sql AS $$
		WITH p AS (UPDATE queen.log_partitions SET last_offset = last_offset + 2 WHERE id = p_pid RETURNING last_offset)
		INSERT INTO queen.log_segments SELECT p_pid, last_offset - 1, last_offset, now(), '1' FROM p;
		SELECT queen.log_restrict_segment_v1(p_pid, 2, p_group) WHERE p_group <> '' $$`)
	b.Exec(`SELECT queen.append($1, o) FROM unnest($2::text[]) AS o`, pid, owners)
	return pid
}

func TestSpansOfReplaysAgreeWithTheirSegments(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for seed, choice := range [][]string{{"a"}, {"a", "b"}, {"a", ""}, {"a", "a", "a", "a", "a", "a", "a", "a", "b", "c", ""}} {
		random, owners := rand.New(rand.NewPCG(1, uint64(seed))), make([]string, 70)
		for i := range owners {
			owners[i] = choice[random.IntN(len(choice))]
		}
		pid := b.withReplays(fmt.Sprint("q", seed), owners)
		b.Cursor(pid, "a", 60+random.Int64N(80))
		b.Cursor(pid, "b", random.Int64N(140))
		for _, start := range []int{0, 20} {
			b.Exec(`WITH d AS (DELETE FROM queen.log_segments WHERE partition_id = $1 AND base_offset < $2)
				UPDATE queen.log_partitions SET log_start = $2 WHERE id = $1`, pid, start)
			require.Zero(t, b.Count(`
				SELECT count(*)
				FROM queen.log_partitions AS p, generate_series(p.log_start, p.last_offset, 13) AS next, unnest('{a,b,other,NULL}'::text[]) AS g,
				LATERAL (
					SELECT COALESCE(range_agg(int8range(o, o + 1)), '{}') AS offsets, count(*) AS n
					FROM queen.log_segments AS s
					LEFT JOIN queen.log_consumers AS c ON c.partition_id = s.partition_id AND c.consumer_group = s.only_group,
					generate_series(greatest(s.base_offset, next), s.end_offset) AS o
					WHERE s.partition_id = p.id AND COALESCE(s.only_group <> g, s.only_group IS NOT NULL AND o <= COALESCE(c.committed, o))) AS w,
				lower(int8multirange(int8range(next, NULL)) - w.offsets) AS wanted,
				queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, g, next - 1) AS f
				WHERE p.id = $1 AND (f.r_wanted <> wanted OR f.r_pending <> p.last_offset - next + 1 - w.n
					OR g IS NOT NULL AND queen.log_step_over_v1(p.id, g, next) <> wanted
					OR w.offsets <> (SELECT COALESCE(range_agg(int8range(r_first, r_last + 1)), '{}') FROM queen.log_not_pending_ranges_v1(p.id, g, next, NULL, TRUE))
					OR greatest(queen.log_before_replays_v1(p.id), p.log_start - 1) <> greatest(p.log_start - 1, (
						SELECT max(end_offset) FROM queen.log_segments WHERE partition_id = p.id AND only_group IS NULL)))`, pid), "%v from %d", owners, start)
		}
	}
}

func TestNoReaderVisitsEveryReplay(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const segments = 600
	for queue, pattern := range map[string][]string{"one": {"a"}, "two": {"a", "b"}, "mixed": {"a", ""}} {
		owners := make([]string, segments)
		for i := range owners {
			owners[i] = pattern[i%len(pattern)]
		}
		pid, session := b.withReplays(queue, owners), b.Session()
		b.Cursor(pid, "a", 2*segments+1)
		b.Cursor(pid, "b", 2*segments+1)
		b.Cursor(pid, "stopped", 1)
		for _, call := range []string{
			`queen.log_partition_stats_v1(p.queue_id)`,
			`queen.log_pending_v1(p.id, p.log_start, p.last_offset, p.replay_end, 'stopped', 1)`,
			`queen.log_passed_v1(p.id, p.replay_end, 'stopped', 1)`,
			`queen.log_push_pending_v1(p.id, 1, 0, now())`,
			`queen.log_status_ranges_v1(p.id, 0, p.last_offset, 'completed', 10)`,
			`queen.log_status_ranges_v1(p.id, 0, 100, 'pending', 10)`,
		} {
			reads := b.ReadsOf(session, []string{"log_segments"}, `SELECT r.* FROM queen.log_partitions AS p, `+call+` AS r WHERE p.id = $1`, pid)["log_segments"]
			require.Zero(t, reads.Scans, "%s: %s", queue, call)
			require.Less(t, reads.Rows, int64(segments/4), "%s: %s", queue, call)
		}
	}
}
