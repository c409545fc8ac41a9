package procedures_test

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

// popBench adds the helpers of the pop tests to bench.
type popBench struct{ *bench }

func setupPop(t *testing.T) *popBench {
	t.Helper()
	return &popBench{setup(t)}
}

// on returns the bench for a subtest that shares the database.
func (b *popBench) on(t *testing.T) *popBench {
	t.Helper()
	return &popBench{benchOn(t, b.db)}
}

// laid describes a segment that a test inserts directly, to control its offsets, age and
// blob.
type laid struct {
	base, n int64
	age     time.Duration
	blob    []byte // nil: one byte
}

// lay inserts segments, creating the queue and the partition if necessary. It updates last_offset
// and last_write_at to match.
func (b *popBench) lay(queue, partition string, segs ...laid) uuid.UUID {
	b.t.Helper()
	var pid uuid.UUID
	b.Exec(`INSERT INTO queen.queues (name) VALUES ($1) ON CONFLICT DO NOTHING`, queue)
	b.One([]any{&pid}, `INSERT INTO queen.log_partitions (queue_id, name)
		SELECT id, $2 FROM queen.queues WHERE name = $1
		ON CONFLICT (queue_id, name) DO UPDATE SET name = excluded.name RETURNING id`, queue, partition)
	for _, s := range segs {
		if s.blob == nil {
			s.blob = []byte{1}
		}
		b.Exec(`INSERT INTO queen.log_segments VALUES ($1, $2, $3, clock_timestamp() - make_interval(secs => $4), $5)`,
			pid, s.base, s.base+s.n-1, s.age.Seconds(), s.blob)
		b.Exec(`UPDATE queen.log_partitions SET last_offset = greatest(last_offset, $2), last_write_at = now() WHERE id = $1`,
			pid, s.base+s.n-1)
	}
	return pid
}

// option sets one column of a queue row.
func (b *popBench) option(queue, column string, value any) {
	b.t.Helper()
	b.Exec(`UPDATE queen.queues SET `+pgx.Identifier{column}.Sanitize()+` = $2 WHERE name = $1`, queue, value)
}

// popCursor is a consumer row; zero values stand for NULL.
type popCursor struct {
	Committed, BatchEnd, AttemptOffset, Consumed int64
	Worker                                       string
	Attempts, Retries, LeaseSeconds              int
}

func (b *popBench) cursor(pid uuid.UUID, group string) popCursor {
	b.t.Helper()
	var c popCursor
	b.One([]any{&c.Committed, &c.BatchEnd, &c.AttemptOffset, &c.Consumed, &c.Worker, &c.Attempts, &c.Retries, &c.LeaseSeconds},
		`SELECT committed, coalesce(batch_end, 0), coalesce(attempt_offset, 0), total_consumed, coalesce(worker_id, ''),
			attempt_count, batch_retry_count, coalesce(round(extract(epoch FROM lease_expires_at - lease_acquired_at)), 0)::int
		FROM queen.log_consumers WHERE partition_id = $1 AND consumer_group = $2`, pid, group)
	return c
}

// start creates or moves a cursor.
func (b *popBench) start(pid uuid.UUID, group string, committed int64) {
	b.t.Helper()
	b.Exec(`INSERT INTO queen.log_consumers (partition_id, consumer_group, committed) VALUES ($1, $2, $3)
		ON CONFLICT (partition_id, consumer_group) DO UPDATE SET committed = excluded.committed`, pid, group, committed)
}

func (b *popBench) cursors(pid uuid.UUID) int64 {
	b.t.Helper()
	return b.Count(`SELECT count(*) FROM queen.log_consumers WHERE partition_id = $1`, pid)
}

// expire ends the leases on a partition.
func (b *popBench) expire(pid uuid.UUID) {
	b.t.Helper()
	b.Exec(`UPDATE queen.log_consumers SET lease_expires_at = now() - interval '1 second' WHERE partition_id = $1`, pid)
}

// popArgs returns the pop parameters that most tests use.
func popArgs(group string, budget int) store.Pop {
	return store.Pop{Tenant: store.DefaultTenant(), Group: group, Budget: budget, Worker: "w-" + group}
}

// span is a delivered run of offsets of one partition.
type span struct {
	partition   string
	first, last int64
}

// spans flattens the result of a pop and merges adjacent slices.
func spans(popped []store.Popped) []span {
	var out []span
	for _, p := range popped {
		for _, s := range p.Segments {
			first, last := s.Base+int64(s.Start), s.Base+int64(s.Start+s.Take)-1
			if n := len(out); n > 0 && out[n-1].partition == p.Partition && out[n-1].last+1 == first {
				out[n-1].last = last
				continue
			}
			out = append(out, span{p.Partition, first, last})
		}
	}
	return out
}

// claimedBy returns only the batches of a pop.
func claimedBy(r store.PopResult, err error) ([]store.Popped, error) { return r.Claimed, err }

// must returns the result of a pop that has to succeed.
func (b *popBench) must(r store.PopResult, err error) store.PopResult {
	b.t.Helper()
	require.NoError(b.t, err)
	return r
}

func (b *popBench) specific(queue, partition string, p store.Pop) []span {
	b.t.Helper()
	return spans(b.must(b.store.PopSpecific(b.t.Context(), queue, partition, p)).Claimed)
}

func (b *popBench) wildcard(queue string, p store.Pop) []span {
	b.t.Helper()
	return spans(b.must(b.store.PopWildcard(b.t.Context(), queue, p)).Claimed)
}

func (b *popBench) discover(namespace, task string, p store.Pop) []span {
	b.t.Helper()
	return spans(b.must(b.store.PopDiscover(b.t.Context(), namespace, task, p)).Claimed)
}

func (b *popBench) list(queue string, partitions []string, p store.Pop) store.PopResult {
	b.t.Helper()
	return b.must(b.store.PopList(b.t.Context(), queue, partitions, false, p))
}

// searches returns the three ways in which the database can find a partition, by name.
func (b *popBench) searches(namespace, queue, partition string) map[string]func(store.Pop) store.PopResult {
	ctx := b.t.Context()
	return map[string]func(store.Pop) store.PopResult{
		"partition": func(p store.Pop) store.PopResult { return b.must(b.store.PopSpecific(ctx, queue, partition, p)) },
		"queue":     func(p store.Pop) store.PopResult { return b.must(b.store.PopWildcard(ctx, queue, p)) },
		"labels":    func(p store.Pop) store.PopResult { return b.must(b.store.PopDiscover(ctx, namespace, "", p)) },
	}
}

// hold runs statements in a transaction of another session that stays open until
// release is called (at the latest by the end of the test).
func (b *popBench) hold(sql string, args ...any) (release func()) {
	b.t.Helper()
	ctx := context.WithoutCancel(b.t.Context())
	conn, err := b.db.Session(ctx)
	require.NoError(b.t, err)
	tx, err := conn.Begin(ctx)
	require.NoError(b.t, err)
	_, err = tx.Exec(ctx, sql, args...)
	require.NoError(b.t, err)
	done := false
	release = func() {
		if !done {
			done = true
			_ = tx.Commit(ctx)
			_ = conn.Close(ctx)
		}
	}
	b.t.Cleanup(release)
	return release
}

// inTx runs fn inside one transaction, for statistics of that transaction.
func (b *popBench) inTx(fn func(ctx context.Context, tx pgx.Tx) error) {
	b.t.Helper()
	require.NoError(b.t, b.db.Do(b.t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return fn(ctx, tx) })
	}))
}

// registered registers a group on a queue without a pop.
func (b *popBench) registered(queue, group string) {
	b.t.Helper()
	b.Exec(`INSERT INTO queen.consumer_groups_metadata
			(tenant_id, consumer_group, queue_id, partition_name, namespace, task, subscription_mode, subscription_timestamp)
		SELECT tenant_id, $2, id, '', '', '', 'all', '1970-01-01' FROM queen.queues WHERE name = $1`, queue, group)
}

// partitions stores n messages in each partition, in segments of up to three. It also registers
// group g and creates its cursors.
func (b *popBench) partitions(n int64, partitions ...string) map[string]uuid.UUID {
	b.t.Helper()
	pids := make(map[string]uuid.UUID)
	for _, p := range partitions {
		for base := int64(0); base < n; base += 3 {
			pids[p] = b.lay("q", p, laid{base, min(3, n-base), hour, nil})
		}
		b.start(pids[p], "g", -1)
	}
	b.registered("q", "g")
	return pids
}

// neutral clears the ids and timestamps, which differ between two equal partitions.
func neutral(r store.PopResult) store.PopResult {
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
