package e2e_test

import (
	"github.com/stretchr/testify/require"
)

// compare requires that every cursor and every dead letter in the database matches the model.
func (s *machine) compare() {
	rows, err := s.b.DB.Pool.Query(s.ctx, `
		SELECT p.name, c.consumer_group, c.committed, coalesce(c.batch_end, -1), coalesce(c.worker_id, ''),
		       coalesce(c.lease_expires_at > now(), false), c.batch_retry_count, coalesce(c.attempt_offset, -1), c.attempt_count, c.total_consumed
		FROM queen.log_consumers c JOIN queen.log_partitions p ON p.id = c.partition_id JOIN queen.queues q ON q.id = p.queue_id
		WHERE q.name = $1`, s.queue)
	require.NoError(s.rt, err)
	defer rows.Close()
	got := map[reader]bool{}
	for rows.Next() {
		var r reader
		var c cursor
		require.NoError(s.rt, rows.Scan(&r.partition, &r.group, &c.committed, &c.batchEnd, &c.worker, &c.live, &c.retries, &c.attemptOffset, &c.attempts, &c.consumed))
		got[r] = true
		want := s.m.seed(r, false) // a scan may have created a row that the model lacks
		require.Equal(s.rt, want.String(), c.String(), "cursor of %s on %s", r.group, r.partition)
	}
	require.NoError(s.rt, rows.Err())
	for r, c := range s.m.cursors {
		require.True(s.rt, got[r] || c.committed == -1 && c.consumed == 0, "cursor of %s on %s is missing: %s", r.group, r.partition, c)
	}
	s.compareDead()
}

func (s *machine) compareDead() {
	rows, err := s.b.DB.Pool.Query(s.ctx, `
		SELECT d.consumer_group || ' ' || p.name || ' ' || d.transaction_id
		FROM queen.log_dlq d JOIN queen.log_partitions p ON p.id = d.partition_id JOIN queen.queues q ON q.id = p.queue_id
		WHERE q.name = $1`, s.queue)
	require.NoError(s.rt, err)
	defer rows.Close()
	var got []string
	for rows.Next() {
		var text string
		require.NoError(s.rt, rows.Scan(&text))
		got = append(got, text)
	}
	require.NoError(s.rt, rows.Err())
	require.ElementsMatch(s.rt, s.m.dead, got, "dead letters")
}
