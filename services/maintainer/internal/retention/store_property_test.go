package retention_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

// run is one random sequence of operations on a queue, applied to the database and the model.
type run struct {
	*rapid.T
	b          *bench
	queue      string
	partitions map[string]*partitionModel
	shared     int64 // deleted frames that the history must record for the queue as a whole
}

func (r *run) ctx() context.Context { return r.b.T.Context() }

// Any sequence of pushes, pops, configuration changes and maintenance steps must match the model.
// Each rule deletes exactly what it should, start offsets and watermarks are always exact, no
// offset is reused, and the history counts every deletion.
func TestMaintenanceBehavesLikeTheModel(t *testing.T) {
	t.Parallel()
	b := setupLeader(t)
	b.disableLockTimeout()
	var runs atomic.Int64
	rapid.Check(t, func(t *rapid.T) {
		r := &run{T: t, b: b, queue: fmt.Sprint("q", runs.Add(1)), partitions: map[string]*partitionModel{"a": {}, "b": {}, "c": {}}}
		r.push()
		steps := map[string]func(){
			"push": r.push, "push again": r.push, "pop": r.pop, "pop again": r.pop, "age": r.age, "configure": r.configure,
			"retention": r.retention, "retention again": r.retention, "evict": r.evict, "sidecar": r.sidecar,
			"cycle": r.cycle, "cleanup": r.cleanup, "walk": r.walk, "shared retention": r.sharedRetention, "shared sidecar": r.sharedSidecar,
		}
		names := make([]string, 0, len(steps))
		for name := range steps {
			names = append(names, name)
		}
		slices.Sort(names)
		for range 25 {
			steps[rapid.SampledFrom(names).Draw(t, "step")]()
			r.compare()
		}
	})
}

func (r *run) partition() (string, *partitionModel) {
	name := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(r.T, "partition")
	return name, r.partitions[name]
}

func (r *run) push() {
	var segs []store.PushSegment
	for _, name := range []string{"a", "b", "c"} {
		if rapid.Bool().Draw(r.T, "push to "+name) {
			segs = append(segs, sqltest.Fresh(r.queue, name, rapid.IntRange(1, 4).Draw(r.T, "frames")))
		}
	}
	results, err := r.b.Store.PushBundle(r.ctx(), segs, store.WaitForLocks)
	require.NoError(r, err)
	for i, v := range results {
		l := r.partitions[segs[i].Partition]
		want := int64(0)
		if l.exists() {
			require.Equal(r, l.id, v.PartitionID)
			want = l.last + 1
		}
		require.Equal(r, want, v.BaseOffset)
		l.pushed(v.PartitionID, int64(segs[i].Count), v.CreatedAt)
	}
}

// pop consumes some messages, which must be the next ones that still exist.
func (r *run) pop() {
	name, l := r.partition()
	group := rapid.SampledFrom([]string{"g", "h"}).Draw(r.T, "group")
	p := store.Pop{Tenant: store.DefaultTenant(), Group: group, Budget: rapid.IntRange(1, 8).Draw(r.T, "budget"), AutoAck: true}
	popped, err := r.b.Store.PopSpecific(r.ctx(), r.queue, name, p)
	require.NoError(r, err)
	if !l.exists() {
		require.Empty(r, popped.Claimed)
		return
	}
	before, known := l.cursors[group]
	if !known {
		before = -1
	}
	var got []int64
	for _, p := range popped.Claimed {
		for _, s := range p.Segments {
			for i := range s.Take {
				got = append(got, s.Base+int64(s.Start+i))
			}
		}
	}
	require.Equal(r, l.after(before, p.Budget), got)
	// The model does not predict where a pop leaves the cursor of an empty partition.
	var committed *int64
	r.one([]any{&committed}, `SELECT (SELECT committed FROM queen.log_consumers WHERE partition_id = $1 AND consumer_group = $2)`, l.id, group)
	if committed != nil {
		require.GreaterOrEqual(r, *committed, before)
		l.cursors[group] = *committed
	}
}

// age backdates everything in the queue by a few seconds.
func (r *run) age() {
	by := rapid.IntRange(1, 2000).Draw(r.T, "seconds")
	for _, sql := range []string{
		`UPDATE queen.log_segments SET created_at = created_at - $2::int * interval '1 s' WHERE partition_id = ANY ($1)`,
		`UPDATE queen.log_txns SET created_at = created_at - $2::int * interval '1 s' WHERE partition_id = ANY ($1)`,
		`UPDATE queen.log_consumers SET created_at = created_at - $2::int * interval '1 s' WHERE partition_id = ANY ($1)`,
		`UPDATE queen.log_partitions SET created_at = created_at - $2::int * interval '1 s', last_write_at = last_write_at - $2::int * interval '1 s',
			oldest_live_at = oldest_live_at - $2::int * interval '1 s', oldest_txn_at = oldest_txn_at - $2::int * interval '1 s' WHERE id = ANY ($1)`,
	} {
		r.exec(sql, r.ids(), by)
	}
	for _, l := range r.partitions {
		l.older(time.Duration(by) * time.Second)
	}
}

func (r *run) configure() {
	window := rapid.SampledFrom([]int{0, 0, 1, 500, 1000, 3000})
	options, err := json.Marshal(map[string]any{
		"retentionEnabled": rapid.Bool().Draw(r.T, "enabled"), "retentionSeconds": window.Draw(r.T, "all"),
		"completedRetentionSeconds": window.Draw(r.T, "completed"), "maxWaitTimeSeconds": window.Draw(r.T, "wait"),
	})
	require.NoError(r, err)
	r.exec(sqltest.ConfigureQueue, r.queue, options, store.DefaultTenant())
}

// cutoff draws nil or a time in the partition's history. A segment created exactly at the cutoff is
// kept, and one created just before it is deleted.
func (r *run) cutoff(label string, l *partitionModel) *time.Time {
	instants := []time.Time{time.Now()}
	for _, s := range append(slices.Clone(l.segments), l.sidecar...) {
		instants = append(instants, s.at, s.at.Add(time.Microsecond))
	}
	if at := rapid.IntRange(-1, len(instants)-1).Draw(r.T, label); at >= 0 {
		return &instants[at]
	}
	return nil
}

func (r *run) rows() int { return rapid.IntRange(1, 4).Draw(r.T, "rows") }

func (r *run) retention() {
	if _, l := r.partition(); l.exists() {
		r.step(l, r.cutoff("all", l), r.cutoff("completed", l), r.rows())
	}
}

// step runs one retention step on the database and the model, and reports whether it is done.
func (r *run) step(l *partitionModel, all, completed *time.Time, rows int) bool {
	got, err := r.b.m.RetentionStep(r.ctx(), l.id, all, completed, rows)
	require.NoError(r, err)
	slowest, read := l.slowest()
	gone := r.took(l, got, l.bound(all, completed), rows)
	if all == nil && len(gone) > 0 {
		require.True(r, read)
		require.LessOrEqual(r, gone[len(gone)-1].end, slowest, "no group has read it")
	}
	return got.Done
}

// took applies a step to the model and compares it with the database's result.
func (r *run) took(l *partitionModel, got retention.Step, bound int64, rows int) []stretch {
	gone, left, frames, done := cut(l.segments, bound, rows)
	if len(gone) > 0 {
		l.start = gone[len(gone)-1].end + 1
	}
	require.Equal(r, retention.Step{
		Deleted: int64(len(gone)), Messages: frames, Bytes: int64(len(gone)), NewStart: &l.start, Done: done,
	}, got)
	l.segments, l.frames = left, l.frames+frames
	return gone
}

func (r *run) evict() {
	_, l := r.partition()
	if cutoff := r.cutoff("cutoff", l); l.exists() && cutoff != nil {
		r.evictStep(l, *cutoff, r.rows())
	}
}

func (r *run) evictStep(l *partitionModel, cutoff time.Time, rows int) bool {
	got, err := r.b.m.EvictStep(r.ctx(), l.id, cutoff, rows)
	require.NoError(r, err)
	r.took(l, got, l.bound(&cutoff, nil), rows)
	return got.Done
}

func (r *run) sidecar() {
	_, l := r.partition()
	if cutoff := r.cutoff("cutoff", l); l.exists() && cutoff != nil {
		r.sidecarStep(l, *cutoff, r.rows())
	}
}

func (r *run) sidecarStep(l *partitionModel, cutoff time.Time, rows int) bool {
	got, err := r.b.m.TxnsStep(r.ctx(), l.id, cutoff, rows)
	require.NoError(r, err)
	gone, left, frames, done := cut(l.sidecar, stale(l.sidecar, l.txns, cutoff), rows)
	if len(gone) > 0 {
		l.txns = gone[len(gone)-1].end + 1
	}
	require.Equal(r, retention.Step{
		Deleted: int64(len(gone)), Messages: frames, Bytes: 16 * frames, NewStart: &l.txns, Done: done,
	}, got)
	l.sidecar = left
	return got.Done
}

func (r *run) sharedRetention() {
	_, l := r.partition()
	if !l.exists() {
		return
	}
	all, completed, rows := r.cutoff("all", l), r.cutoff("completed", l), r.rows()
	got, err := r.b.m.SharedRetentionStep(r.ctx(), r.b.idOfQueue(r.queue), r.ids(), all, completed, rows)
	require.NoError(r, err)
	want := r.sharedStep(rows, func(l *partitionModel) (*[]stretch, *int64, int64) {
		return &l.segments, &l.start, l.bound(all, completed)
	})
	want.Bytes = want.Deleted
	require.Equal(r, want, got)
	r.shared += want.Messages
}

func (r *run) sharedSidecar() {
	_, l := r.partition()
	cutoff, rows := r.cutoff("cutoff", l), r.rows()
	if cutoff == nil {
		return
	}
	got, err := r.b.m.SharedTxnsStep(r.ctx(), r.ids(), *cutoff, rows)
	require.NoError(r, err)
	want := r.sharedStep(rows, func(l *partitionModel) (*[]stretch, *int64, int64) {
		return &l.sidecar, &l.txns, stale(l.sidecar, l.txns, *cutoff)
	})
	want.Bytes = 16 * want.Messages
	require.Equal(r, want, got)
}

// sharedStep applies a shared step to the model. side returns the rows of a partition, their start
// offset, and the offset below which they are due.
func (r *run) sharedStep(rows int, side func(l *partitionModel) (*[]stretch, *int64, int64)) (want retention.SharedStep) {
	total := 0
	r.onEach(r.ids(), func(l *partitionModel) bool {
		stretches, start, bound := side(l)
		gone, left, frames, shallow := cut(*stretches, bound, rows)
		if shallow {
			total += len(gone)
		}
		switch {
		case !shallow:
			want.Alone = append(want.Alone, l.id)
		case len(gone) == 0:
			want.Kept = append(want.Kept, l.id)
		case total > rows:
			want.Later = append(want.Later, l.id)
		default:
			*stretches, *start = left, gone[len(gone)-1].end+1
			want.Deleted, want.Messages = int64(total), want.Messages+frames
		}
		return true
	})
	return want
}

// cycle runs a leader's cycle with the queue's own policy, and checks that the plan and the pages
// list the same partitions as the model.
func (r *run) cycle() {
	plan, err := r.b.m.Plan(r.ctx())
	require.NoError(r, err)
	at := slices.IndexFunc(plan.Queues, func(q retention.QueuePlan) bool { return q.Name == r.queue })
	if at < 0 {
		return
	}
	q := plan.Queues[at]
	due := r.due(func(l *partitionModel) bool {
		slowest, read := l.slowest()
		return past(l.segments, q.All) || past(l.segments, q.Completed) && read && slowest >= l.start
	})
	examined := r.due(func(l *partitionModel) bool { return past(l.segments, q.All) || past(l.segments, q.Completed) })
	require.Equal(r, len(examined) > 0, q.LiveDue)
	require.Equal(r, due, r.pages(len(examined), func(after retention.PartitionKey) (retention.Page, error) {
		return r.b.m.RetentionPage(r.ctx(), q, after, retention.PartitionKey{}, 2)
	}))
	r.onEach(due, func(l *partitionModel) bool { return r.step(l, q.All, q.Completed, 2) })

	due = r.due(func(l *partitionModel) bool { return past(l.sidecar, q.Txns) })
	require.Equal(r, len(due) > 0, q.TxnsDue)
	require.Equal(r, due, r.pages(len(due), func(after retention.PartitionKey) (retention.Page, error) {
		return r.b.m.TxnsPage(r.ctx(), q, after, 2)
	}))
	r.onEach(due, func(l *partitionModel) bool { return r.sidecarStep(l, *q.Txns, 2) })

	due = r.due(func(l *partitionModel) bool { return past(l.segments, q.MaxWait) })
	require.Equal(r, due, r.pages(len(due), func(after retention.PartitionKey) (retention.Page, error) {
		return r.b.m.EvictPage(r.ctx(), q, after, 2)
	}))
	r.onEach(due, func(l *partitionModel) bool { return r.evictStep(l, *q.MaxWait, 2) })
}

// past reports whether the first stretch is older than the cutoff.
func past(stretches []stretch, cutoff *time.Time) bool {
	return cutoff != nil && len(stretches) > 0 && stretches[0].at.Before(*cutoff)
}

// due returns the ids of the partitions that satisfy ok, in order.
func (r *run) due(ok func(l *partitionModel) bool) []uuid.UUID {
	ids := []uuid.UUID{}
	for _, l := range r.partitions {
		if l.exists() && ok(l) {
			ids = append(ids, l.id)
		}
	}
	return sorted(ids...)
}

// pages reads pages of two until the end.
func (r *run) pages(examined int, next func(after retention.PartitionKey) (retention.Page, error)) []uuid.UUID {
	ids := []uuid.UUID{}
	var key retention.PartitionKey
	for {
		p, err := next(key)
		require.NoError(r, err)
		ids, examined, key = append(ids, p.Due...), examined-p.Examined, p.Last
		if p.Examined < 2 {
			require.Zero(r, examined)
			return sorted(ids...)
		}
	}
}

func (r *run) onEach(ids []uuid.UUID, step func(l *partitionModel) bool) {
	for _, id := range ids {
		for _, l := range r.partitions {
			for done := l.id != id; !done; {
				done = step(l)
			}
		}
	}
}

// cleanup checks that only partitions without segments are deleted, and resets them in the model.
func (r *run) cleanup() {
	cutoff := time.Now().Add(-time.Duration(rapid.IntRange(0, 1000).Draw(r.T, "window")) * time.Second)
	_, err := r.b.m.CleanupStep(r.ctx(), cutoff, retention.PartitionKey{}, 1000)
	require.NoError(r, err)
	left := r.states()
	for name, l := range r.partitions {
		if _, ok := left[l.id]; l.exists() && !ok {
			require.Empty(r, l.segments)
			r.partitions[name] = &partitionModel{}
		}
	}
}

func (r *run) walk() {
	w, err := r.b.m.WalkStep(r.ctx(), uuid.Nil, 1000, true)
	require.NoError(r, err)
	require.Zero(r, w.Repaired, "every watermark is right at all times")
}

func (r *run) ids() []uuid.UUID { return r.due(func(*partitionModel) bool { return true }) }

func (r *run) compare() {
	var shared int64
	r.one([]any{&shared}, `SELECT coalesce(sum(h.messages_deleted), 0) FROM queen.retention_history AS h
		JOIN queen.queues AS q ON q.id = h.queue_id WHERE q.name = $1 AND h.partition_id IS NULL`, r.queue)
	require.Equal(r, r.shared, shared)
	states := r.states()
	for name, l := range r.partitions {
		if l.exists() {
			require.Equal(r, l.String(), states[l.id], "partition %s", name)
		}
	}
}

func (r *run) states() map[uuid.UUID]string {
	states := map[uuid.UUID]string{}
	require.NoError(r, r.b.DB.Do(r.ctx(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, partitionState, r.ids())
		if err != nil {
			return err
		}
		var id uuid.UUID
		var state string
		_, err = pgx.ForEachRow(rows, []any{&id, &state}, func() error {
			states[id] = state
			return nil
		})
		return err
	}))
	return states
}

func (r *run) exec(sql string, args ...any) { require.NoError(r, r.b.Try(sql, args...)) }

func (r *run) one(dest []any, sql string, args ...any) {
	require.NoError(r, r.b.DB.Do(r.ctx(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, sql, args...).Scan(dest...)
	}))
}
