package retention_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

const day = 24 * time.Hour

// dead creates a partition that a group has read and that has been empty and idle for 40 days.
func (b *bench) dead(queue, name string) uuid.UUID {
	b.T.Helper()
	pid := b.Fill(queue, name, 10, 41*day)
	b.step(pid, ago(day), nil, 10)
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, created_at) VALUES ($1, 'g', 9, now() - interval '41 days')`, pid)
	b.Exec(`UPDATE queen.log_partitions SET created_at = now() - interval '41 days', last_write_at = now() - interval '40 days' WHERE id = $1`, pid)
	return pid
}

func (b *bench) cleanup(after retention.PartitionKey, rows int) retention.Cleanup {
	b.T.Helper()
	c, err := b.m.CleanupStep(b.T.Context(), *ago(30 * day), after, rows)
	require.NoError(b.T, err)
	return c
}

func (b *bench) exists(pid uuid.UUID) bool {
	b.T.Helper()
	return b.Count(`SELECT count(*) FROM queen.log_partitions WHERE id = $1`, pid) == 1
}

// This lists what does and does not keep an empty partition. The cutoff is 30 days.
func TestCleanupKeepsPartitionsInUse(t *testing.T) { //nolint:tparallel // the cases share a database
	t.Parallel()
	limited := func(limit, until string) string {
		return `WITH l AS (INSERT INTO queen.log_limits (queue_id, consumer_group, partition_rate, partition_burst)
				SELECT p.queue_id, c.consumer_group, ` + limit + ` FROM queen.log_partitions AS p JOIN queen.log_consumers AS c ON c.partition_id = p.id WHERE p.id = $1)
			UPDATE queen.log_consumers SET limited_until = now() + interval '` + until + `' WHERE partition_id = $1`
	}
	cases := map[string]struct {
		sql  string // $1 is the partition
		goes bool
	}{
		"nothing":                              {`SELECT $1::uuid`, true},
		"a segment":                            {`INSERT INTO queen.log_segments VALUES ($1, 10, 10, 'epoch', '1')`, false},
		"a dead letter":                        {`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") VALUES ($1, 'g', 0)`, false},
		"streams state":                        {`WITH q AS (INSERT INTO queen_streams.queries (name, source_queue, config_hash) VALUES (gen_random_uuid(), 'q', '') RETURNING id) INSERT INTO queen_streams.state SELECT id, $1, 'k', '1' FROM q`, false},
		"a trace":                              {`INSERT INTO queen.message_traces (partition_id, transaction_id) VALUES ($1, 't')`, true},
		"written inside the window":            {`UPDATE queen.log_partitions SET last_write_at = now() - interval '29 days' WHERE id = $1`, false},
		"written just before it":               {`UPDATE queen.log_partitions SET last_write_at = now() - interval '31 days' WHERE id = $1`, true},
		"created inside the window":            {`UPDATE queen.log_partitions SET created_at = now() - interval '29 days' WHERE id = $1`, false},
		"created just before it":               {`UPDATE queen.log_partitions SET created_at = now() - interval '31 days' WHERE id = $1`, true},
		"a live lease":                         {`UPDATE queen.log_consumers SET batch_end = 9, lease_expires_at = now() + interval '1 minute' WHERE partition_id = $1`, false},
		"a lease without an end":               {`UPDATE queen.log_consumers SET batch_end = 9 WHERE partition_id = $1`, false},
		"a lease that expired long ago":        {`UPDATE queen.log_consumers SET batch_end = 9, lease_acquired_at = now() - interval '32 days', lease_expires_at = now() - interval '31 days' WHERE partition_id = $1`, true},
		"a lease that expired in the window":   {`UPDATE queen.log_consumers SET lease_expires_at = now() - interval '29 days' WHERE partition_id = $1`, false},
		"a lease taken inside the window":      {`UPDATE queen.log_consumers SET lease_acquired_at = now() - interval '29 days' WHERE partition_id = $1`, false},
		"a lease taken before it":              {`UPDATE queen.log_consumers SET lease_acquired_at = now() - interval '31 days' WHERE partition_id = $1`, true},
		"a halt":                               {`UPDATE queen.log_consumers SET committed = 8, halted_offset = 9 WHERE partition_id = $1`, false},
		"a retry delay":                        {`UPDATE queen.log_consumers SET retry_at = now() + interval '1 hour' WHERE partition_id = $1`, false},
		"a retry delay that has ended":         {`UPDATE queen.log_consumers SET retry_at = now() WHERE partition_id = $1`, true},
		"a rate limit that is used up":         {limited("1 / 3600.0, 1", "30 minutes"), false},
		"a rate limit with part of its burst":  {limited("1 / 3600.0, 3", "-90 minutes"), false},
		"a rate limit with its whole burst":    {limited("1 / 3600.0, 3", "-2 hours"), true},
		"a rate limit that was removed":        {limited("NULL, NULL", "30 minutes"), true},
		"a group that came inside the window":  {`INSERT INTO queen.log_consumers (partition_id, consumer_group, created_at) VALUES ($1, 'h', now() - interval '29 days')`, false},
		"a group that came before it":          {`INSERT INTO queen.log_consumers (partition_id, consumer_group, created_at) VALUES ($1, 'h', now() - interval '31 days')`, true},
		"a group that only acks automatically": {`UPDATE queen.log_consumers SET total_consumed = 10, lease_acquired_at = NULL WHERE partition_id = $1`, true},
	}
	b := setupLeader(t)
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := b.reset(t)
			pid := b.dead("q", "p")
			b.Exec(tc.sql, pid)
			var dead *bool
			b.One([]any{&dead}, `SELECT queen.log_partition_dead_v1($1, now() - interval '30 days')`, pid)
			require.Equal(t, tc.goes, *dead)
			c := b.cleanup(retention.PartitionKey{}, 10)
			require.Equal(t, !tc.goes, b.exists(pid))
			require.Equal(t, tc.goes, c.Deleted == 1)
			require.True(t, c.Done)
		})
		t.Run(name+" with partitionIdleSeconds", func(t *testing.T) {
			b := b.reset(t)
			pid := b.dead("q", "p")
			b.Exec(tc.sql, pid)
			b.Configure("q", `{"partitionIdleSeconds":2592000}`)
			_, err := b.m.CleanupStep(t.Context(), *ago(100 * day), retention.PartitionKey{}, 10)
			require.NoError(t, err)
			require.Equal(t, !tc.goes, b.exists(pid))
		})
	}
	require.Equal(t, int64(1), b.Count(`SELECT count(*) WHERE queen.log_partition_dead_v1(gen_random_uuid(), now()) IS NULL`), "one that does not exist")
}

func TestPartitionIdleSecondsReplacesTheDaysOfItsQueue(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	goes := map[uuid.UUID]bool{}
	for i, c := range []struct {
		options string
		idle    time.Duration
		goes    bool
	}{
		{`{}`, 2 * time.Hour, false},
		{`{}`, 31 * day, true},
		{`{"partitionIdleSeconds":60}`, 2 * time.Hour, true},
		{`{"partitionIdleSeconds":60}`, 31 * day, true},
		{`{"partitionIdleSeconds":60}`, 50 * time.Minute, false},
		{`{"partitionIdleSeconds":60,"dedupWindowSeconds":0}`, 50 * time.Minute, true},
		{`{"partitionIdleSeconds":3600,"dedupWindowSeconds":0}`, 50 * time.Minute, false},
		{`{"partitionIdleSeconds":5000000}`, 31 * day, false},
		{`{"dedupWindowSeconds":5000000}`, 31 * day, false},
	} {
		queue := fmt.Sprint("q", i)
		b.Configure(queue, c.options)
		for _, name := range []string{"a", "b", "c"} {
			pid := b.dead(queue, name)
			b.Exec(`UPDATE queen.log_partitions SET last_write_at = now() - $2::interval WHERE id = $1`, pid, c.idle)
			goes[pid] = c.goes
		}
	}
	var c retention.Cleanup
	examined := 0
	for !c.Done {
		c = b.cleanup(c.Last, 2)
		examined += c.Examined
	}
	for pid, gone := range goes {
		require.Equal(t, !gone, b.exists(pid))
	}
	require.Equal(t, 3*7, examined, "each candidate once")
	require.Equal(t, int64(3*3), b.Count(`SELECT sum(partitions) FROM queen.retention_history WHERE retention_type = '__partition_deleted__' AND partition_id IS NULL`))
}

// Cleanup deletes a partition with its cursors and sidecar rows and writes a history row. If a push
// recreates the partition, it starts at offset 0.
func TestACleanupLeavesNothingBehindButItsEvent(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	pid, other := b.dead("q", "p"), b.Fill("q", "other", 10, time.Hour)
	b.Exec(`INSERT INTO queen.message_traces (partition_id, transaction_id) VALUES ($1, 't')`, pid)
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_txns WHERE partition_id = $1`, pid))
	require.Equal(t, int64(1), b.cleanup(retention.PartitionKey{}, 10).Deleted)
	for _, table := range []string{"log_txns", "log_consumers", "log_segments"} {
		require.Zero(t, b.Count(`SELECT count(*) FROM queen.`+table+` WHERE partition_id = $1`, pid), table)
	}
	require.Equal(t, []string{"retention 10", "__partition_deleted__ 0"}, b.events(pid))
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.message_traces WHERE partition_id = $1`, pid))
	require.True(t, b.exists(other))
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.queues`), "a queue is never removed")

	v := b.Queued(sqltest.Fresh("q", "p", 1))
	require.NotEqual(t, pid, v.PartitionID)
	require.Zero(t, v.BaseOffset)
	require.Zero(t, b.WrongWatermarks())
}

// A step with a position examines one page, however many partitions must be kept. A call without a
// position continues until it finds some to delete.
func TestCleanupStepExaminesOnePage(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	var pids []uuid.UUID
	for i := range 5 {
		pids = append(pids, b.dead("q", fmt.Sprint("partition", i)))
		b.Exec(`UPDATE queen.log_partitions SET last_write_at = now() - $2::int * interval '1 day' WHERE id = $1`, pids[i], 40-i/4)
	}
	vetoed, dead := pids[:4], pids[4] // the first four share a write time
	b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") SELECT unnest($1::uuid[]), 'g', 0`, vetoed)

	first := b.cleanup(retention.PartitionKey{}, 2)
	require.Equal(t, []any{int64(0), 2, false}, []any{first.Deleted, first.Examined, first.Done})
	second := b.cleanup(first.Last, 2)
	require.Equal(t, []any{int64(0), 2, false}, []any{second.Deleted, second.Examined, second.Done})
	require.True(t, b.exists(dead))
	b.Undone(func(ctx context.Context, tx pgx.Tx) {
		var deleted int
		var done bool
		require.NoError(t, tx.QueryRow(ctx, `SELECT (r ->> 'deleted')::int, (r ->> 'done')::bool
			FROM queen.log_partition_cleanup_step_v1(now() - interval '30 days', 2) AS r`).Scan(&deleted, &done))
		require.Equal(t, 1, deleted)
		require.True(t, done, "fewer than asked for")
	})
	third := b.cleanup(second.Last, 2)
	require.Equal(t, []any{int64(1), 1, true}, []any{third.Deleted, third.Examined, third.Done})
	require.False(t, b.exists(dead))
	for _, pid := range vetoed {
		require.True(t, b.exists(pid))
	}
	require.Equal(t, retention.Cleanup{Done: true}, b.cleanup(third.Last, 2), "behind the end")
}

// A step deletes at most the requested number, and is done only when it finds fewer.
func TestACleanupIsBounded(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	for i := range 5 {
		b.dead("q", fmt.Sprint("partition", i))
	}
	step := func(args string) (deleted int64, done bool) {
		b.One([]any{&deleted, &done}, `SELECT (r ->> 'deleted')::bigint, (r ->> 'done')::bool FROM queen.log_partition_cleanup_step_v1(`+args+`) AS r`)
		return deleted, done
	}
	for _, want := range []struct {
		args    string
		deleted int64
		done    bool
	}{
		{`NULL, 10`, 0, true},
		{`now() - interval '30 days', 0`, 1, false},
		{`now() - interval '30 days', 2`, 2, false},
		{`now() - interval '30 days', 2`, 2, false},
		{`now() - interval '30 days', 2`, 0, true},
	} {
		deleted, done := step(want.args)
		require.Equal(t, want.deleted, deleted, want.args)
		require.Equal(t, want.done, done, want.args)
	}
	b.dead("q", "last")
	deleted, done := step(`now() - interval '30 days'`)
	require.Equal(t, int64(1), deleted, "a thousand without a number")
	require.True(t, done)
}

// Sidecar rows can outlive the cleanup cutoff. A step deletes 20,000 of them, and a partition with
// more is left for the next step.
func TestACleanupDeletesALongSidecarInSteps(t *testing.T) {
	t.Parallel()
	const rows = 20_000
	for name, tc := range map[string]struct{ rows, deleted int64 }{"as many as a step deletes": {rows, 1}, "one more": {rows + 1, 0}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeader(t)
			pid := b.dead("q", "p")
			b.Exec(`DELETE FROM queen.log_txns`)
			b.Exec(`INSERT INTO queen.log_txns SELECT $1, g, g, now() - interval '40 days', '1' FROM generate_series(1, $2::bigint) AS g`, pid, tc.rows)
			b.Exec(`UPDATE queen.log_partitions SET last_offset = $2::bigint, log_start = $2::bigint + 1, oldest_txn_at = now() - interval '40 days' WHERE id = $1`, pid, tc.rows)
			require.Equal(t, tc.deleted, b.cleanup(retention.PartitionKey{}, 10).Deleted)
			require.Equal(t, tc.rows-rows, b.Count(`SELECT count(*) FROM queen.log_txns`))
			require.Zero(t, b.WrongWatermarks())
			require.Equal(t, 1-tc.deleted, b.cleanup(retention.PartitionKey{}, 10).Deleted)
			require.False(t, b.exists(pid))
		})
	}
}
