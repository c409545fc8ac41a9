package procedures_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

// sendRows sends n messages to a partition, each with a row of its own.
func (b *bench) sendRows(q *sqs.StoredQueue, partition string, n, delay int) {
	b.t.Helper()
	_, _, err := b.store.SQSSend(b.t.Context(), q, sqs.SendCall{Segments: sqsSegments(n, partition), Delays: slices.Repeat([]*int{&delay}, n)})
	require.NoError(b.t, err)
}

// sqsRowsRead returns how many index entries and rows of the SQS tables a statement reads.
func (b *bench) sqsRowsRead(statement string) int64 {
	b.t.Helper()
	b.Exec(`CREATE OR REPLACE FUNCTION public.rows_read(p_statement TEXT) RETURNS BIGINT LANGUAGE plpgsql AS $$
		DECLARE
			count TEXT := $q$SELECT sum(pg_stat_get_xact_tuples_returned(oid)) FROM pg_class WHERE relname ~ 'sqs_'$q$;
			before BIGINT;
			after BIGINT;
		BEGIN
			EXECUTE count INTO before;
			EXECUTE p_statement;
			EXECUTE count INTO after;
			RETURN after - before;
		END $$`)
	return b.Count(`SELECT public.rows_read($1)`, statement)
}

// receiveGroups receives n messages for an hour, and returns their groups. seconds have passed since the last receive.
func (b *bench) receiveGroups(q *sqs.StoredQueue, n int, seconds float64) (groups string, handles []sqs.Handle) {
	b.t.Helper()
	b.Exec(`UPDATE queen.sqs_fairness SET sampled_at = now() - make_interval(secs => $1), next_at = '-infinity'`, seconds)
	messages := b.receiveSQS(q, sqs.Claim{Count: n, Seconds: 3600}).Messages[0]
	for _, m := range messages {
		groups += m.Segment.Partition
	}
	return groups, sqsHandles(messages...)
}

func TestSQSCountsReadNoBacklog(t *testing.T) {
	t.Parallel()
	b := setup(t)
	q := b.sqsQueue("q", false, sqs.Rules{})
	requireCounts := func(want ...int64) {
		t.Helper()
		visible, inFlight, delayed, err := b.store.SQSCounts(t.Context(), q)
		require.NoError(t, err)
		require.Equal(t, want, []int64{visible, inFlight, delayed})
	}
	b.sendRows(q, "a", 200, 0)
	requireCounts(200, 0, 0)
	b.sendRows(q, "a", 1, 0)
	requireCounts(201, 0, 0)
	b.sendRows(q, "a", 9799, 0)
	b.sendRows(q, "b", 10_000, 3600)
	b.sendRows(q, "c", 10, 7200)
	_, handles := b.receiveGroups(q, 10, 0)
	require.NoError(t, failure(b.store.SQSDelete(t.Context(), q, handles[:3])))
	requireCounts(9990, 7, 10_010)
	for range 2 { // without and with statistics
		b.Exec(`VACUUM queen.sqs_messages`)
		require.Less(t, b.sqsRowsRead(fmt.Sprintf(`SELECT queen.sqs_counts_v1('%s')`, q.ID)), int64(400))
		b.Exec(`ANALYZE`)
	}

	b.Exec(`UPDATE queen.sqs_messages SET visible_at = visible_at - INTERVAL '1 hour' WHERE token IS NULL;
		UPDATE queen.sqs_counts SET due_at = due_at - INTERVAL '1 hour'`)
	requireCounts(19_990, 7, 10)
	b.Exec(`INSERT INTO queen.sqs_counts SELECT $1, '-infinity', -n, 0, 0 FROM generate_series(1, 100) AS n`, q.ID)
	require.EqualValues(t, 1, b.Count(`SELECT queen.sqs_merge_counts_v1()::INT`))
	require.EqualValues(t, 2, b.Count(`SELECT count(*) FROM queen.sqs_counts`))
	requireCounts(19_990, 7, 10)
	b.Exec(`DELETE FROM queen.sqs_counts`) // as before an upgrade
	b.Exec(`SELECT queen.sqs_recount_v1($1)`, q.ID)
	requireCounts(19_990, 7, 10)
}

func TestSQSQuietGroupIsFoundWithoutReadingTheNoisyBacklog(t *testing.T) {
	t.Parallel()
	b := setup(t)
	q := b.sqsQueue("q", false, sqs.Rules{})
	for range 20 {
		b.sendRows(q, "n", 1000, 0)
	}
	b.Exec(`UPDATE queen.sqs_messages SET visible_at = visible_at - INTERVAL '1 minute'`)
	b.receiveGroups(q, 10, 0)
	for range 2 { // without and with statistics
		b.Exec(`VACUUM queen.sqs_messages`)
		b.sendRows(q, "q", 2, 0)
		b.sendRows(q, "sqs-1", 1, 0)
		groups, _ := b.receiveGroups(q, 5, 0.1)
		require.Equal(t, "qqsqs-1nn", groups)
		b.Exec(`UPDATE queen.sqs_fairness SET next_at = '-infinity'`)
		require.Less(t, b.sqsRowsRead(fmt.Sprintf(
			`SELECT count(*) FROM queen.sqs_receive_v1('%s', '%s', NULL, '-infinity', '{10}', '{60}', NULL, 1, NULL)`, q.Tenant, q.ID)), int64(400))
		b.Exec(`ANALYZE`)
	}
}

func TestSQSNoisyGroupWithFewerInFlightComesFirst(t *testing.T) {
	t.Parallel()
	b := setup(t)
	q := b.sqsQueue("q", false, sqs.Rules{})
	b.sendRows(q, "a", 500, 0)
	for range 10 {
		b.receiveGroups(q, 10, 0.1)
	}
	b.sendRows(q, "b", 500, 0)
	var all string
	for i := range 20 {
		groups, _ := b.receiveGroups(q, 10, 0.1)
		if all += groups; i == 9 {
			require.Equal(t, strings.Repeat("b", 100), all)
		}
	}
	require.InDelta(t, 50, strings.Count(all, "a"), 10)
}

// One consumer takes a message at a time. Those of the group s take it 20 seconds, and those of f 10 ms.
func TestSQSSlowGroupIsNoisyAndStillGetsItsShare(t *testing.T) {
	t.Parallel()
	b := setup(t)
	q := b.sqsQueue("q", false, sqs.Rules{})
	b.sendRows(q, "s", 50, 0)
	b.sendRows(q, "f", 50, 0)
	consume := func(n int, seconds map[string]float64) (all string) {
		for last := ""; len(all) < n; all += last {
			var handles []sqs.Handle
			last, handles = b.receiveGroups(q, 1, seconds[last])
			require.NoError(t, failure(b.store.SQSDelete(t.Context(), q, handles)))
		}
		return all
	}
	require.GreaterOrEqual(t, strings.Count(consume(12, map[string]float64{"s": 20, "f": 0.01}), "f"), 10)

	b.Exec(`UPDATE queen.sqs_messages SET grouped = FALSE WHERE partition_id = (SELECT id FROM queen.log_partitions WHERE name = 'f')`)
	require.Contains(t, consume(20, map[string]float64{"s": 20, "f": 20}), "s", "messages without a group do not starve it")
}

// The statistics and the plans date from when nothing was in flight, so an index of those messages looks empty.
func TestSQSDeleteReadsOnlyItsOwnMessageInFlight(t *testing.T) {
	t.Parallel()
	b := setup(t)
	q := b.sqsQueue("q", false, sqs.Rules{})
	b.sendRows(q, "sqs-1", 1000, 0)
	b.Exec(`ANALYZE queen.sqs_messages`)
	_, handles := b.receiveGroups(q, 500, 0)
	require.Len(t, handles, 500)
	require.Less(t, b.sqsRowsRead(fmt.Sprintf(`SELECT queen.sqs_delete_v1('%s', queue_id, ARRAY[partition_id], ARRAY[last_offset], ARRAY[token], '{1}')
		FROM queen.sqs_messages WHERE partition_id = '%s' AND last_offset = 499`, q.Tenant, handles[0].PartitionID)), int64(20))
	require.EqualValues(t, 999, b.Count(`SELECT count(*) FROM queen.sqs_messages`))
}

func TestSQSCountsAreRightAfterTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		delayed, left int // how many messages were delayed, and how many of those are still open
		others        int // messages from before, whose delay ends last
	}{
		"one call":                  {delayed: 50, left: 50},
		"the last call is empty":    {delayed: 200, left: 200},
		"the messages were deleted": {delayed: 50},
		"a longer delay ends later": {delayed: 50, left: 50, others: 5},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			q := b.sqsQueue("q", false, sqs.Rules{})
			b.sendRows(q, "a", c.delayed, 3600)
			b.dateAhead("1 day", "sqs_messages", "stored_at", "changed_at", "visible_at")
			b.dateAhead("1 day", "sqs_counts", "due_at")
			if c.left == 0 {
				b.Exec(`DELETE FROM queen.sqs_messages; UPDATE queen.sqs_counts SET open = 0`)
			}
			b.sendRows(q, "b", 1500, 0)
			if c.others > 0 {
				b.sendRows(q, "c", c.others, 2*86400)
			}
			for range 1 + c.left/100 {
				b.repairTimes(time.Time{})
			}

			b.Exec(`UPDATE queen.sqs_messages SET visible_at = visible_at - INTERVAL '2 hours'`)
			b.Exec(`UPDATE queen.sqs_counts SET due_at = due_at - INTERVAL '2 hours'`)
			visible, _, delayed, err := b.store.SQSCounts(t.Context(), q)
			require.NoError(t, err)
			require.Equal(t, []int{1500 + c.left, c.others}, []int{int(visible), int(delayed)})
			b.Exec(`VACUUM queen.sqs_messages`)
			require.Less(t, b.sqsRowsRead(`SELECT queen.clock_repair_sqs_v1(100)`), int64(100), "a queue with right counts is not recounted")
		})
	}
}
