package store_test

import (
	"bytes"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

// The broker does not call these functions, but they are released and keep their results.
func TestRowFormsOfAClaimReportEveryCandidate(t *testing.T) {
	t.Parallel()
	const ids = `ARRAY(SELECT id FROM queen.log_partitions ORDER BY name)`
	for call, want := range map[string]string{
		`concat_ws(' ', r_ord, r_kind, r_base, r_take, r_last_offset)
		FROM queen.log_pop_lanes_v1(` + ids + `, 'g', 4, 60, 'w', FALSE, 0, 'all', '', FALSE, TRUE)`: "1 idle, 2 locked, 3 slice 0 3, 3 slice 3 1, 3 took 6",
		`concat_ws(' ', r_ord, r_kind, r_base, r_take, r_last_offset)
		FROM queen.log_pop_span_v1('q', 'g', '{a,b,c,d}', 4, 60, 'w', FALSE, 0, 'all', '', FALSE,
			'00000000-0000-0000-0000-000000000001', 0, NULL)`: "1 empty, 2 locked, 3 slice 0 3 6, 3 slice 3 1 6",
		`concat_ws(' ', r_ord, r_name, r_pending) FROM queen.log_pop_ready_v1(` + ids + `, 'g', now(), FALSE)`: "2 b 7, 3 c 7, 4 d 7",
	} {
		b := setupPop(t)
		pids := b.partitions(7, "a", "b", "c", "d")
		b.start(pids["a"], "g", 6)
		release := b.hold(`SELECT FROM queen.log_consumers WHERE partition_id = $1 FOR UPDATE`, pids["b"])
		var got string
		b.one([]any{&got}, `SELECT string_agg(x, ', ' ORDER BY x) FROM (SELECT `+call+`) AS r (x)`)
		require.Equal(t, want, got, call)
		release()
	}
}

// twin creates a queue with one partition of three segments, and a cursor at its start.
func (b *bench) twin(queue string) uuid.UUID {
	b.t.Helper()
	pid := b.queued(segment(queue, "p", 1, 2, 3)).PartitionID
	b.queued(segment(queue, "p", 4))
	b.queued(segment(queue, "p", 5, 6))
	_, err := b.store.PopWildcard(b.t.Context(), queue, store.Pop{
		Tenant: store.DefaultTenant(), Group: "g", Worker: "seed", Budget: 1, MaxPartitions: 1, SubMode: "all", LeaseSeconds: 1,
	})
	require.NoError(b.t, err)
	b.exec(`UPDATE queen.log_consumers SET worker_id = NULL, lease_expires_at = NULL, batch_end = NULL, attempt_offset = NULL, attempt_count = 0
		WHERE partition_id = $1`, pid)
	return pid
}

// neutral clears the ids and timestamps, which differ between two equal partitions.
func neutral(r store.PopListResult) store.PopListResult {
	for i := range r.Claimed {
		r.Claimed[i].PartitionID = uuid.Nil
		for k := range r.Claimed[i].Segments {
			s := &r.Claimed[i].Segments[k]
			s.CreatedAt, s.Blob = "", bytes.Clone(s.Blob)
		}
	}
	for i := range r.States {
		r.States[i].Delayed = min(r.States[i].Delayed, 1)
		if !r.States[i].Until.IsZero() {
			r.States[i].Until = r.States[i].Until.Truncate(1 << 62)
		}
	}
	return r
}

// cursor returns the columns that a claim writes, except for the timestamps.
func (b *bench) cursor(pid uuid.UUID) (row string) {
	b.t.Helper()
	b.one([]any{&row}, `SELECT COALESCE((SELECT ROW(committed, batch_end, worker_id, batch_retry_count, attempt_offset, attempt_count, total_consumed,
			round(extract(epoch FROM lease_expires_at - lease_acquired_at)))::text
		FROM queen.log_consumers WHERE partition_id = $1 AND consumer_group = 'g'), 'none')`, pid)
	return row
}
