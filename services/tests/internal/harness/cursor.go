package harness

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Eventually polls less often the longer it waits, because a poll costs processor time that the
// services under test need.
const (
	pollEvery       = 20 * time.Millisecond
	maxPollInterval = 200 * time.Millisecond
)

// Eventually polls until done returns true, and fails the test after the limit.
func Eventually(t testing.TB, limit time.Duration, what string, done func() bool) {
	t.Helper()
	deadline := time.Now().Add(limit)
	for pause := pollEvery; !done(); pause = min(pause*5/4, maxPollInterval) {
		require.True(t, time.Now().Before(deadline), "not within %s: %s", limit, what)
		time.Sleep(pause)
	}
}

// Cursor is the row of one group on one partition.
type Cursor struct {
	Committed     int64
	BatchEnd      *int64
	Worker        *string
	ExpiresAt     *time.Time
	AcquiredAt    *time.Time
	RetryCount    int
	AttemptOffset *int64
	AttemptCount  int
	TotalConsumed int64
}

// QueueMode is the group of consumers that do not name a group.
const QueueMode = "__QUEUE_MODE__"

// Cursor reads the row of a group on a partition. It returns nil if there is none.
func (d *Database) Cursor(t testing.TB, queue, partition, group string) *Cursor {
	t.Helper()
	rows, err := d.Pool.Query(t.Context(), `
		SELECT c.committed, c.batch_end, c.worker_id, c.lease_expires_at, c.lease_acquired_at,
		       c.batch_retry_count, c.attempt_offset, c.attempt_count, c.total_consumed
		FROM queen.log_consumers c
		JOIN queen.log_partitions p ON p.id = c.partition_id
		JOIN queen.queues q ON q.id = p.queue_id
		WHERE q.name = $1 AND p.name = $2 AND c.consumer_group = $3`, queue, partition, group)
	require.NoError(t, err)
	defer rows.Close()
	if !rows.Next() {
		require.NoError(t, rows.Err())
		return nil
	}
	var c Cursor
	require.NoError(t, rows.Scan(&c.Committed, &c.BatchEnd, &c.Worker, &c.ExpiresAt, &c.AcquiredAt,
		&c.RetryCount, &c.AttemptOffset, &c.AttemptCount, &c.TotalConsumed))
	return &c
}

// Committed returns the committed offset of a group on a partition. The cursor must exist.
func (d *Database) Committed(t testing.TB, queue, partition, group string) int64 {
	t.Helper()
	c := d.Cursor(t, queue, partition, group)
	require.NotNil(t, c, "cursor of %s on %s/%s", group, queue, partition)
	return c.Committed
}

// ExpireLeases expires every lease on a queue and returns how many there were.
func (d *Database) ExpireLeases(t testing.TB, queue string) int64 {
	t.Helper()
	return d.Exec(t, `
		UPDATE queen.log_consumers c SET lease_expires_at = now() - interval '1 second'
		FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
		WHERE p.id = c.partition_id AND q.name = $1 AND c.lease_expires_at IS NOT NULL`, queue)
}

// PartitionID returns the id of a partition.
func (d *Database) PartitionID(t testing.TB, queue, partition string) string {
	t.Helper()
	return Value[string](t, d, `
		SELECT p.id::text FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
		WHERE q.name = $1 AND p.name = $2`, queue, partition)
}

// HasQueue reports whether the queue's row exists.
func (d *Database) HasQueue(t testing.TB, queue string) bool {
	t.Helper()
	return Value[bool](t, d, `SELECT EXISTS (SELECT 1 FROM queen.queues WHERE name = $1)`, queue)
}
