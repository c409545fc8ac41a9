package procedures_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

var (
	toEnd = admin.SeekTo{End: true}
	epoch = admin.SeekTo{At: time.Unix(0, 0)}
)

// seek runs all steps of a seek and returns the response.
func (b *bench) seek(queue, group string, to admin.SeekTo) map[string]any {
	b.t.Helper()
	step, err := b.store.SeekStep(b.t.Context(), store.DefaultTenant(), queue, group, to, admin.GroupStep{})
	require.NoError(b.t, err)
	require.False(b.t, step.More)
	return object(b.t, step.Answer)
}

func (b *bench) seekPartition(queue, partition, group string, to admin.SeekTo) map[string]any {
	b.t.Helper()
	doc, err := b.store.SeekPartition(b.t.Context(), store.DefaultTenant(), queue, partition, group, to)
	require.NoError(b.t, err)
	return object(b.t, doc)
}

// deleteGroup runs all steps of deleting a group from all queues.
func (b *bench) deleteGroup(group string, metadata bool) map[string]any {
	b.t.Helper()
	step, err := b.store.DeleteGroupLabels(b.t.Context(), store.DefaultTenant(), group, metadata)
	require.NoError(b.t, err)
	queues, err := b.store.GroupQueues(b.t.Context(), store.DefaultTenant(), group)
	require.NoError(b.t, err)
	for _, q := range queues {
		step, err = b.store.DeleteGroupStep(b.t.Context(), store.DefaultTenant(), q, group, metadata, step)
		require.NoError(b.t, err)
		require.False(b.t, step.More)
	}
	return object(b.t, step.Answer)
}

// aged backdates each segment of a partition by one minute per offset from the end.
func (b *bench) aged(pid uuid.UUID) {
	b.t.Helper()
	b.Exec(`UPDATE queen.log_segments AS s SET created_at = now() - make_interval(mins => (p.last_offset - s.base_offset)::int)
		FROM queen.log_partitions AS p WHERE p.id = s.partition_id AND p.id = $1`, pid)
	b.Exec(`UPDATE queen.log_partitions AS p SET
		oldest_live_at = (SELECT min(s.created_at) FROM queen.log_segments AS s WHERE s.partition_id = p.id) WHERE p.id = $1`, pid)
}

func minutesAgo(n float64) admin.SeekTo {
	return admin.SeekTo{At: time.Now().Add(-time.Duration(n * float64(time.Minute)))}
}

func TestSeekGoesToTheSegmentOfATime(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition() // segments at offsets 0, 2, 3 and 6, aged 7, 5, 4 and 1 minutes
	b.aged(pid)
	for name, c := range map[string]struct {
		to   admin.SeekTo
		want int64
	}{
		"the end":                 {toEnd, 7},
		"the beginning":           {epoch, -1},
		"just before a segment":   {minutesAgo(5.1), 1},
		"inside of a segment":     {minutesAgo(4.5), 2},
		"the newest segment":      {minutesAgo(3), 5},
		"after all of them":       {minutesAgo(0), 7},
		"a time that is to come":  {minutesAgo(-60), 7},
		"the end before the time": {admin.SeekTo{End: true, At: time.Unix(0, 0)}, 7},
	} {
		b.Exec(`DELETE FROM queen.log_consumers`)
		answer := b.seek("q", "g", c.to)
		require.Equal(t, c.want, b.state(pid, "g").Committed, name)
		require.Equal(t, 1.0, answer["partitionsUpdated"], name)
		b.seekPartition("q", "p", "h", c.to)
		require.Equal(t, b.state(pid, "g"), b.state(pid, "h"), name)
	}
	b.Exec(`DELETE FROM queen.log_segments WHERE base_offset < 3`)
	b.Exec(`UPDATE queen.log_partitions SET log_start = 3`)
	b.seek("q", "g", epoch)
	require.Equal(t, int64(2), b.state(pid, "g").Committed, "the oldest segment that is retained")
	b.Exec(`DELETE FROM queen.log_segments`)
	b.seek("q", "g", epoch)
	require.Equal(t, int64(7), b.state(pid, "g").Committed, "nothing is retained")
}

func TestRejectedSeeksTouchNoCursor(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.partition()

	b.Exec(`INSERT INTO queen.queues (name) VALUES ('bare')`)
	b.Exec(`INSERT INTO queen.queues (name, tenant_id) VALUES ('foreign', gen_random_uuid())`)
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name) SELECT id, 'p' FROM queen.queues WHERE name = 'foreign'`)
	for _, queue := range []string{"none", "bare", "foreign"} {
		require.Equal(t, map[string]any{
			"success": false, "error": "Queue not found or has no partitions", "consumerGroup": "g", "queueName": queue, "partitionsUpdated": 0.0,
		}, b.seek(queue, "g", toEnd))
		require.Equal(t, map[string]any{"success": false, "error": "Partition not found"}, b.seekPartition(queue, "p", "g", toEnd))
	}
	require.Equal(t, map[string]any{"success": false, "error": "Partition not found"}, b.seekPartition("q", "none", "g", toEnd))
	for _, call := range []string{`queen.log_seek_consumer_group_v1('g', 'q')`, `queen.log_seek_partition_v1('g', 'q', 'p')`} {
		require.Equal(t, map[string]any{"success": false, "error": "Must specify either toEnd=true or a timestamp"}, b.resultOf(`SELECT `+call))
	}
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_consumers`))
}

// A seek ends the lease and resets the delivery attempt count.
func TestSeekClearsTheCursor(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	for _, seek := range []func(){
		func() { b.seek("q", "g", epoch) },
		func() { b.seekPartition("q", "p", "g", epoch) },
		func() { b.resultOf(`SELECT queen.log_seek_consumer_group_v1('g', 'q', FALSE, 'epoch')`) },
		func() { b.Exec(`SELECT queen.log_seek_one_v1($1, 7, 0, 'g', FALSE, 'epoch')`, pid) },
	} {
		b.Exec(`DELETE FROM queen.log_consumers`)
		b.leased(pid, "g", "w", 1, 4)
		b.leased(pid, "other", "w", 1, 4)
		seek()
		require.Equal(t, ackState{Committed: -1, Consumed: 10}, b.state(pid, "g"))
		require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_consumers WHERE lease_expires_at IS NULL AND lease_acquired_at IS NULL`))
		require.NotNil(t, b.state(pid, "other").Worker, "another group keeps its lease")
	}
}

// A seek to the end must not move back a cursor that has meanwhile passed the end it read.
func TestSeekToTheEndNeverGoesBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.cursorAt(pid, "g", 7)
	b.Exec(`SELECT queen.log_seek_one_v1($1, 5, 0, 'g', TRUE, NULL)`, pid)
	require.Equal(t, int64(7), b.state(pid, "g").Committed)
}

func TestSeeksAndDeletionsGoInSteps(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const n = 7
	for i := range n {
		b.Queued(sqltest.Fresh("q", fmt.Sprint(i), 1))
		b.Queued(sqltest.Fresh("beside", fmt.Sprint(i), 1))
	}
	steps := func(call string) (sizes []int64, answer map[string]any) {
		var after *uuid.UUID
		zero := uuid.UUID{}
		after = &zero
		var done int64
		for after != nil {
			var doc []byte
			before := done
			b.One([]any{&after, &done, &doc}, `SELECT r_after, r_done, r_answer FROM `+call, *after, 3, done)
			sizes = append(sizes, done-before)
			answer = object(b.t, doc)
		}
		return sizes, answer
	}
	sizes, answer := steps(`queen.log_seek_step_v1('g', 'q', TRUE, NULL, '` + store.DefaultTenant().String() + `', $1, $2, $3)`)
	require.Equal(t, []int64{3, 3, 1}, sizes)
	require.Equal(t, 7.0, answer["partitionsUpdated"])
	require.Equal(t, int64(n), b.Count(`SELECT count(*) FROM queen.log_consumers AS c JOIN queen.log_partitions AS p ON p.id = c.partition_id
		JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = 'q' AND c.committed = 0`))

	b.seek("beside", "g", toEnd)
	sizes, answer = steps(`queen.log_delete_group_step_v1('g', 'q', TRUE, '` + store.DefaultTenant().String() + `', $1, $2, $3)`)
	require.Equal(t, []int64{3, 3, 1}, sizes)
	require.Equal(t, 7.0, answer["deletedPartitions"])
	require.Equal(t, int64(n), b.Count(`SELECT count(*) FROM queen.log_consumers`), "the other queue keeps its cursors")
}

// An exactly full page is followed by an empty last step.
func TestALastStepMayBeEmpty(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	var after *uuid.UUID
	var done int64
	var doc []byte
	call := `SELECT r_after, r_done, r_answer FROM queen.log_seek_step_v1('g', 'q', TRUE, NULL, $1, $2, 1, $3)`
	b.One([]any{&after, &done, &doc}, call, store.DefaultTenant(), uuid.UUID{}, 0)
	require.Equal(t, pid, *after)
	b.One([]any{&after, &done, &doc}, call, store.DefaultTenant(), pid, done)
	require.Nil(t, after)
	require.Equal(t, 1.0, object(t, doc)["partitionsUpdated"])
}

func TestSeekWaitsForCursorLocksButNotPushes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.cursorAt(pid, "g", 3)
	// The seek waits for a transaction that has locked the cursor, then overwrites its change.
	done := make(chan error, 1)
	b.WhileRunning(fmt.Sprintf(`UPDATE queen.log_consumers SET committed = 5 WHERE partition_id = '%s'`, pid), func() {
		go func() {
			_, err := b.store.SeekStep(context.Background(), store.DefaultTenant(), "q", "g", epoch, admin.GroupStep{})
			done <- err
		}()
	})
	require.NoError(t, <-done)
	require.Equal(t, int64(-1), b.state(pid, "g").Committed)
	// The seek does not wait for a push, which locks only the partition.
	b.Inside(fmt.Sprintf(`UPDATE queen.log_partitions SET last_offset = 9 WHERE id = '%s'`, pid), func() {
		b.seek("q", "g", toEnd)
		b.seek("q", "new", toEnd)
	})
	require.Equal(t, int64(7), b.state(pid, "new").Committed)
}

func TestSeekDropsTheWatermark(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid := b.lay("q", "p", laid{0, 4, hour, nil})
	b.Exec(`UPDATE queen.log_partitions SET last_write_at = now() - interval '1 hour'`)
	for name, seek := range map[string]func(){
		"all partitions": func() { b.seek("q", "g", epoch) },
		"one partition":  func() { b.seekPartition("q", "p", "g", epoch) },
		"a deletion": func() {
			require.Equal(t, 1.0, b.deleteGroup("g", false)["deletedPartitions"])
		},
	} {
		b.start(pid, "g", 3)
		b.Exec(`INSERT INTO queen.consumer_watermarks (queue_id, consumer_group, last_empty_scan_at)
			SELECT q.id, g, now() + interval '10 minutes' FROM queen.queues AS q, unnest(ARRAY['g', 'other']) AS g ON CONFLICT DO NOTHING`)
		seek()
		require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.consumer_watermarks`), "%s: that of the group is gone, no other", name)
		require.Equal(t, []span{{"p", 0, 3}}, b.wildcard("q", popArgs("g", 9)), name)
		b.expire(pid)
	}
}

// An empty scan writes its watermark after it has read the partitions. That watermark must not hide
// messages that a concurrent seek makes pending again.
func TestConcurrentEmptyScanDoesNotHideRewoundMessages(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid := b.lay("q", "p", laid{0, 4, hour, nil})
	b.Exec(`UPDATE queen.log_partitions SET last_write_at = now() - interval '1 hour'`)
	var queue uuid.UUID
	b.One([]any{&queue}, `SELECT queue_id FROM queen.log_partitions WHERE id = $1`, pid)
	// The scan writes a watermark that is later than every write.
	scan := fmt.Sprintf(`SELECT queen.log_pop_empty_scan_v1('{%s}', 'g', now() + interval '10 minutes', now(), TRUE)`, queue)
	visible := func(when string) {
		t.Helper()
		require.Equal(t, []span{{"p", 0, 3}}, b.wildcard("q", popArgs("g", 9)), when)
		b.Exec(`UPDATE queen.log_consumers SET committed = 3, worker_id = NULL, batch_end = NULL, lease_expires_at = NULL`)
	}
	for _, row := range []string{``, `INSERT INTO queen.consumer_watermarks (queue_id, consumer_group) VALUES ('` + queue.String() + `', 'g')`} {
		prepare := func() {
			b.start(pid, "g", 3)
			b.Exec(`DELETE FROM queen.consumer_watermarks`)
			if row != "" {
				b.Exec(row)
			}
		}
		prepare()
		b.Inside(`SELECT queen.log_seek_consumer_group_v1('g', 'q', FALSE, 'epoch')`, func() { b.Exec(scan) })
		visible("the scan comes while the seek is open")

		prepare()
		b.seek("q", "g", epoch)
		b.Exec(scan)
		visible("the scan comes after the seek")

		prepare()
		done := make(chan error, 1)
		b.WhileRunning(scan, func() {
			go func() {
				_, err := b.store.SeekStep(context.Background(), store.DefaultTenant(), "q", "g", epoch, admin.GroupStep{})
				done <- err
			}()
		})
		require.NoError(t, <-done)
		visible("the seek comes while the scan is open")
	}
}

func TestDeletedGroupStartsAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		metadata bool
		mode     string // the subscription mode of the pop after the deletion
		want     []span
	}{
		"without its registration":        {true, "all", []span{{"p", 0, 3}}},
		"with another registration":       {true, "new", nil},
		"with the registration it had":    {false, "new", []span{{"p", 0, 3}}},
		"with the registration, as it is": {false, "all", []span{{"p", 0, 3}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupPop(t)
			b.lay("q", "p", laid{0, 4, hour, nil})
			b.lay("other", "p", laid{0, 4, hour, nil})
			p := popArgs("g", 9)
			p.SubMode = "all"
			for _, q := range []string{"q", "other"} {
				require.Len(t, b.wildcard(q, p), 1)
			}
			require.Empty(t, b.wildcard("q", p), "leased")
			b.discover("ns", "", p)
			require.Equal(t, map[string]any{
				"success": true, "consumerGroup": "g", "deletedPartitions": 2.0, "metadataDeleted": c.metadata,
			}, b.deleteGroup("g", c.metadata))
			require.Equal(t, c.metadata, b.Count(`SELECT count(*) FROM queen.consumer_groups_metadata`) == 0)
			p.SubMode = c.mode
			require.Equal(t, c.want, b.wildcard("q", p))
			require.Equal(t, c.want, b.wildcard("other", p))
		})
	}
}

func TestDeleteUnknownGroup(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	b.cursorAt(pid, "h", 3)
	want := map[string]any{"success": true, "consumerGroup": "g", "deletedPartitions": 0.0, "metadataDeleted": true}
	require.Equal(t, want, b.deleteGroup("g", true))
	require.Equal(t, want, b.resultOf(`SELECT queen.log_delete_consumer_group_v1('g')`))
	require.Equal(t, int64(1), b.Count(`SELECT count(*) FROM queen.log_consumers`))
}

// The single-transaction procedures have the same effect as the steps.
func TestDeletionInOneTransaction(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	foreign := uuid.New()
	for _, q := range []string{"q", "other", "foreign"} {
		b.lay(q, "p1", laid{0, 1, hour, nil})
		b.lay(q, "p2", laid{0, 1, hour, nil})
		for _, g := range []string{"g", "h"} {
			require.Len(t, b.wildcard(q, popArgs(g, 9)), 2)
			require.Empty(t, b.wildcard(q, popArgs(g, 9))) // creates the watermark
		}
	}
	b.Exec(`UPDATE queen.queues SET tenant_id = $1 WHERE name = 'foreign'`, foreign)
	b.Exec(`UPDATE queen.consumer_groups_metadata SET tenant_id = $1 WHERE queue_id = (SELECT id FROM queen.queues WHERE name = 'foreign')`, foreign)
	left := func(group string) (rows [3]int64) {
		b.One([]any{&rows[0], &rows[1], &rows[2]}, `SELECT (SELECT count(*) FROM queen.log_consumers WHERE consumer_group = $1),
			(SELECT count(*) FROM queen.consumer_groups_metadata WHERE consumer_group = $1),
			(SELECT count(*) FROM queen.consumer_watermarks WHERE consumer_group = $1)`, group)
		return rows
	}
	require.Equal(t, [3]int64{6, 3, 3}, left("g"))
	require.Equal(t, map[string]any{"success": true, "consumerGroup": "g", "deletedPartitions": 2.0, "metadataDeleted": false},
		b.resultOf(`SELECT r_answer FROM queen.log_delete_group_step_v1('g', 'q', FALSE, $1, $2, 100, 0)`, store.DefaultTenant(), uuid.Nil))
	require.Equal(t, [3]int64{4, 3, 2}, left("g"))
	require.Equal(t, map[string]any{"success": true, "consumerGroup": "g", "deletedPartitions": 2.0, "metadataDeleted": true},
		b.resultOf(`SELECT queen.log_delete_consumer_group_v1('g')`))
	require.Equal(t, [3]int64{2, 1, 1}, left("g"), "another tenant keeps its own")
	require.Equal(t, [3]int64{6, 3, 3}, left("h"))
}

func TestSubscriptionsMoveNoCursor(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid := b.lay("q", "p", laid{0, 4, hour, nil})
	require.Len(t, b.wildcard("q", popArgs("g", 9)), 1)
	require.Empty(t, b.wildcard("q", popArgs("g", 9)))
	b.discover("ns", "", popArgs("g", 9))
	before := b.cursor(pid, "g")
	at := time.Now().Add(-30 * time.Minute)
	doc, err := b.store.Subscribe(t.Context(), store.DefaultTenant(), "g", at)
	require.NoError(t, err)
	require.Equal(t, map[string]any{
		"success": true, "consumerGroup": "g", "newTimestamp": at.UTC().Truncate(time.Millisecond).Format("2006-01-02T15:04:05.000Z"), "rowsUpdated": 2.0,
	}, object(t, doc))
	require.Equal(t, before, b.cursor(pid, "g"))
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.consumer_watermarks`))

	// The subscription time applies to partitions that the group has not read. That includes queues
	// covered by its namespace subscription, whose partitions are seeded all at once.
	b.lay("q", "later", laid{0, 2, hour, nil}, laid{2, 2, time.Minute, nil})
	require.Equal(t, []span{{"later", 2, 3}}, b.wildcard("q", popArgs("g", 9)))
	b.lay("covered", "p", laid{0, 2, hour, nil}, laid{2, 2, time.Minute, nil})
	b.Exec(`UPDATE queen.queues SET namespace = 'ns' WHERE name = 'covered'`)
	require.Equal(t, []span{{"p", 2, 3}}, b.wildcard("covered", popArgs("g", 9)))

	doc, err = b.store.Subscribe(t.Context(), uuid.New(), "g", at)
	require.NoError(t, err)
	require.Equal(t, 0.0, object(t, doc)["rowsUpdated"], "another tenant")
}

// Concurrent seeks, group deletions, pops, acks and queue deletions neither deadlock nor leave an
// invalid cursor.
func TestGroupChangesUnderConcurrentTraffic(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const partitions = 24
	push := func() error {
		for i := range partitions {
			if _, err := b.store.PushBundle(t.Context(), []store.PushSegment{sqltest.Fresh("q", fmt.Sprint(i), 2)}, store.WaitForLocks); err != nil {
				return err
			}
		}
		return nil
	}
	require.NoError(t, push())
	ctx := t.Context()
	tenant := store.DefaultTenant()
	work := []func(i int) error{
		func(int) error {
			_, err := b.store.SeekStep(ctx, tenant, "q", "g", epoch, admin.GroupStep{})
			return err
		},
		func(int) error {
			_, err := b.store.SeekStep(ctx, tenant, "q", "g", toEnd, admin.GroupStep{})
			return err
		},
		func(int) error {
			_, err := b.store.DeleteGroupStep(ctx, tenant, "q", "g", true, admin.GroupStep{})
			return err
		},
		func(i int) error {
			_, err := b.store.SeekPartition(ctx, tenant, "q", fmt.Sprint(i%partitions), "g", epoch)
			return err
		},
		func(int) error {
			return b.db.Do(ctx, "delete", func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, `SELECT queen.log_delete_consumer_group_v1('g')`)
				return err
			})
		},
		func(i int) error {
			if i%10 == 7 {
				_, err := b.store.DeleteQueue(ctx, tenant, "q")
				return err
			}
			return nil
		},
		func(int) error { return push() },
	}
	for w := range 3 {
		work = append(work, func(i int) error {
			p := popArgs("g", 8)
			p.Worker = fmt.Sprintf("w%d-%d", w, i)
			popped, err := claimedBy(b.store.PopWildcard(ctx, "q", p))
			for _, l := range popped {
				if err != nil {
					break
				}
				last := l.Segments[len(l.Segments)-1]
				_, err = b.ackMulti(ctx, []store.AckRow{{PartitionID: l.PartitionID, Group: "g", Worker: p.Worker, End: last.Base + int64(last.Take) - 1, Count: 1}})
			}
			return err
		})
	}
	var wg sync.WaitGroup
	for n, job := range work {
		wg.Go(func() {
			for i := range longtest.Pick(10, 40) {
				if err := job(i); err != nil && !sqltest.Aborted(err) {
					t.Errorf("job %d: %v", n, err)
				}
			}
		})
	}
	wg.Wait()
	require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_consumers AS c WHERE committed > (SELECT last_offset FROM queen.log_partitions WHERE id = c.partition_id)`))
}
