package store_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/store"
)

// handover builds a Handover to worker "next" for the offsets after the row's batch up to until,
// from the segment that starts at base.
func (b *popBench) handover(row int, r store.AckRow, base, until int64) store.Handover {
	b.t.Helper()
	var at string
	b.one([]any{&at}, `SELECT queen.iso_us_v1(created_at) FROM queen.log_segments WHERE partition_id = $1 AND base_offset = $2`, r.PartitionID, base)
	return store.Handover{
		Row: row, Worker: "next", Until: until,
		Segment: store.KnownSegment{PartitionID: r.PartitionID, Base: base, CreatedAt: at},
	}
}

func (b *popBench) ackAndPop(rows []store.AckRow, next store.Next) ([]store.AckOutcome, store.NextServed) {
	b.t.Helper()
	out, served, err := b.store.AckAndPop(b.t.Context(), rows, true, next)
	require.NoError(b.t, err)
	require.Len(b.t, out, len(rows))
	require.Len(b.t, served.Handed, len(next.Handovers))
	require.Len(b.t, served.Pops, len(next.Pops))
	return out, served
}

// rows returns all of log_consumers as text, with the version of each row.
func (b *popBench) rows() (text string) {
	b.t.Helper()
	b.one([]any{&text}, `SELECT COALESCE(string_agg(concat(c, ' ', xmin), E'\n' ORDER BY partition_id, consumer_group), '') FROM queen.log_consumers AS c`)
	return text
}

func moved(count int64) store.AckOutcome {
	return store.AckOutcome{OK: true, Acked: count, Released: true}
}

var busy = store.AckOutcome{Error: store.AckBusy}

func TestAHandoverMovesTheCursor(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pid := b.partitions(7, "a")["a"]
	b.registered("q", "h")
	for _, tt := range []struct {
		name                string
		queue, lease        int
		base, until, leased int64
	}{
		{"by default", 0, 0, 0, 1, 60},
		{"by the queue", 7, 0, 0, 2, 7},
		{"by the claim", 7, 9, 0, 1, 9},
		{"a negative one", 7, -1, 0, 1, 7},
	} {
		b.option("q", "lease_time", tt.queue)
		b.exec(`DELETE FROM queen.log_consumers`)
		b.leased(pid, "g", "w", -1, 0)
		row := wholeRow(pid, "g", "w", 0, 1)
		h := b.handover(0, row, tt.base, tt.until)
		h.LeaseSeconds = tt.lease
		out, served := b.ackAndPop([]store.AckRow{row}, store.Next{Handovers: []store.Handover{h}})
		require.Equal(t, []store.AckOutcome{moved(1)}, out, tt.name)
		require.Equal(t, []int64{6}, served.Handed, tt.name)
		require.Equal(t, popCursor{
			Committed: 0, BatchEnd: tt.until, AttemptOffset: 1, Consumed: 11, Worker: "next", Attempts: 1, LeaseSeconds: int(tt.leased),
		}, b.cursor(pid, "g"), tt.name)
		require.InDelta(t, tt.leased, b.seconds(pid, "g"), 5, tt.name)
	}

	// The handovers continue into the next segment and to the end of the partition. A negative
	// count counts as 0.
	for _, step := range []struct {
		end, base, until int64
		count            int
	}{{1, 0, 2, 1}, {2, 3, 5, -3}, {5, 6, 6, 3}} {
		row := wholeRow(pid, "g", "next", step.end, step.count)
		out, served := b.ackAndPop([]store.AckRow{row}, store.Next{Handovers: []store.Handover{b.handover(0, row, step.base, step.until)}})
		require.Equal(t, []store.AckOutcome{moved(int64(max(step.count, 0)))}, out)
		require.Equal(t, []int64{6}, served.Handed)
		require.Equal(t, step.until, b.cursor(pid, "g").BatchEnd)
	}
	require.Equal(t, popCursor{Committed: 5, BatchEnd: 6, AttemptOffset: 6, Consumed: 15, Worker: "next", Attempts: 1, LeaseSeconds: 7}, b.cursor(pid, "g"))

	// The new lease expires like any other, and its batch is delivered again.
	b.expire(pid)
	served := b.multi(claims(5, "a"))
	require.Equal(t, [][]span{{{"a", 6, 6}}}, spansOf(served))
	require.Equal(t, 2, served[0].DeliveryAttempt)
}

func TestHandoversOfSeveralPartitionsAndGroups(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pids := b.partitions(7, "a", "b", "c")
	b.registered("q", "h")
	b.exec(`DELETE FROM queen.log_consumers`)
	b.lay("q", "b", laid{7, 2, hour, nil})
	var rows []store.AckRow
	var next store.Next
	for i, at := range []struct{ partition, group string }{{"c", "h"}, {"b", "g"}, {"a", "h"}, {"a", "g"}} {
		b.leased(pids[at.partition], at.group, "w"+at.partition, -1, 0)
		rows = append(rows, wholeRow(pids[at.partition], at.group, "w"+at.partition, 0, 1))
		h := b.handover(i, rows[i], 0, 1+int64(i%2))
		h.Worker = fmt.Sprint("next-", i)
		next.Handovers = append([]store.Handover{h}, next.Handovers...)
	}
	next.Handovers[1].Segment.CreatedAt = "2020-01-01T00:00:00.000000Z" // of row 2
	out, served := b.ackAndPop(rows, next)
	require.Equal(t, []store.AckOutcome{moved(1), moved(1), busy, moved(1)}, out)
	require.Equal(t, []int64{6, store.Refused, 8, 6}, served.Handed)
	for i, r := range rows {
		want := popCursor{BatchEnd: 1 + int64(i%2), AttemptOffset: 1, Consumed: 11, Worker: fmt.Sprint("next-", i), Attempts: 1, LeaseSeconds: 60}
		if i == 2 {
			want = popCursor{Committed: -1, Consumed: 10, Worker: "wa", Attempts: 2, Retries: 1, LeaseSeconds: 60}
		}
		require.Equal(t, want, b.cursor(r.PartitionID, r.Group), i)
	}
}

// A rejected handover leaves the cursor unchanged.
func TestRejectedHandoverChangesNothing(t *testing.T) {
	t.Parallel()
	asIs := func(*store.AckRow, *store.Handover) {}
	for name, c := range map[string]struct {
		before string
		ask    func(r *store.AckRow, h *store.Handover)
	}{
		"another worker":           {"", func(r *store.AckRow, _ *store.Handover) { r.Worker = "x" }},
		"no worker":                {"", func(r *store.AckRow, _ *store.Handover) { r.Worker = "" }},
		"a free partition":         {`UPDATE queen.log_consumers SET worker_id = NULL, lease_expires_at = NULL, batch_end = NULL`, asIs},
		"the lease has run out":    {`UPDATE queen.log_consumers SET lease_expires_at = now() - interval '1 second'`, asIs},
		"a lease without an end":   {`UPDATE queen.log_consumers SET lease_expires_at = NULL`, asIs},
		"the batch ends before":    {"", func(r *store.AckRow, _ *store.Handover) { r.End = 2 }},
		"the batch ends behind":    {"", func(r *store.AckRow, _ *store.Handover) { r.End = 0 }},
		"partly committed":         {`UPDATE queen.log_consumers SET committed = 0`, asIs},
		"no attempt":               {`UPDATE queen.log_consumers SET attempt_offset = NULL`, asIs},
		"retention took it":        {`DELETE FROM queen.log_segments WHERE base_offset = 0`, asIs},
		"of another time":          {`UPDATE queen.log_segments SET created_at = created_at + interval '1 microsecond'`, asIs},
		"beyond its end":           {"", func(_ *store.AckRow, h *store.Handover) { h.Until = 3 }},
		"no segment":               {"", func(_ *store.AckRow, h *store.Handover) { h.Segment.Base = 1 }},
		"an empty batch":           {"", func(_ *store.AckRow, h *store.Handover) { h.Until = 1 }},
		"a batch that lies before": {"", func(_ *store.AckRow, h *store.Handover) { h.Until = 0 }},
		"a delay":                  {`UPDATE queen.queues SET delayed_processing = 7200`, asIs},
		"a window buffer":          {`UPDATE queen.queues SET window_buffer = 7200`, asIs},
		"a delay, window applied": {`UPDATE queen.queues SET delayed_processing = 7200`, func(_ *store.AckRow, h *store.Handover) {
			h.SkipWindow = true
		}},
		"the segment behind it": {`UPDATE queen.log_segments SET created_at = (SELECT min(created_at) FROM queen.log_segments WHERE base_offset = 0)`,
			func(_ *store.AckRow, h *store.Handover) { h.Segment.Base, h.Until = 3, 4 }},
		"no cursor":             {`DELETE FROM queen.log_consumers`, asIs},
		"another group":         {"", func(r *store.AckRow, _ *store.Handover) { r.Group = "h" }},
		"the partition is gone": {`DELETE FROM queen.log_partitions`, asIs},
		"another partition":     {"", func(r *store.AckRow, _ *store.Handover) { r.PartitionID = uuid.New() }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupPop(t)
			pid := b.partitions(7, "a")["a"]
			b.exec(`DELETE FROM queen.log_consumers`)
			b.leased(pid, "g", "w", -1, 1)
			row := wholeRow(pid, "g", "w", 1, 2)
			h := b.handover(0, row, 0, 2)
			if c.before != "" {
				b.exec(c.before)
			}
			c.ask(&row, &h)
			was := b.rows()
			out, served := b.ackAndPop([]store.AckRow{row}, store.Next{Handovers: []store.Handover{h}})
			require.Equal(t, []store.AckOutcome{busy}, out)
			require.Equal(t, []int64{store.Refused}, served.Handed)
			require.Equal(t, was, b.rows())
		})
	}
	t.Run("a window that the ring has applied", func(t *testing.T) {
		t.Parallel()
		b := setupPop(t)
		pid := b.partitions(7, "a")["a"]
		b.multi(claims(2, "a"))
		b.option("q", "window_buffer", 7200)
		row := wholeRow(pid, "g", "w-a", 1, 2)
		h := b.handover(0, row, 0, 2)
		h.SkipWindow = true
		out, _ := b.ackAndPop([]store.AckRow{row}, store.Next{Handovers: []store.Handover{h}})
		require.Equal(t, []store.AckOutcome{moved(2)}, out)
	})
	t.Run("a locked cursor", func(t *testing.T) {
		t.Parallel()
		b := setupPop(t)
		pids := b.partitions(7, "a", "b", "c")
		b.multi(claims(2, "a", "b", "c"))
		rows := []store.AckRow{wholeRow(pids["a"], "g", "w-a", 1, 2), wholeRow(pids["b"], "g", "w-b", 1, 2), wholeRow(pids["c"], "g", "w-c", 1, 2)}
		next := store.Next{Handovers: []store.Handover{b.handover(0, rows[0], 0, 2), b.handover(1, rows[1], 0, 2)}}
		release := b.hold(`SELECT FROM queen.log_consumers WHERE partition_id <> $1 FOR UPDATE`, pids["b"])
		out, served := b.ackAndPop(rows, next)
		require.Equal(t, []store.AckOutcome{busy, moved(2), busy}, out, "nor is a plain row waited for beside handovers")
		require.Equal(t, []int64{store.Refused, 6}, served.Handed)
		release()
		next.Handovers = next.Handovers[:1]
		out, served = b.ackAndPop([]store.AckRow{rows[0], rows[2]}, next)
		require.Equal(t, []store.AckOutcome{moved(2), moved(2)}, out)
		require.Equal(t, []int64{6}, served.Handed)
	})
}

func TestHandoversShareATransactionWithAcksAndPops(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pids := b.partitions(7, "a", "b", "c", "d", "e")
	b.multi(claims(2, "a", "b", "c", "d"))
	row := func(partition string) store.AckRow { return wholeRow(pids[partition], "g", "w-"+partition, 1, 2) }
	rows := []store.AckRow{row("d"), row("c"), row("b"), row("a")}
	rows[0].Worker = "other"
	next := store.Next{
		Handovers: []store.Handover{b.handover(3, rows[3], 0, 2), b.handover(1, rows[1], 0, 2)},
		Pops:      []store.MultiPop{claims(3, "none", "b"), claims(4, "a", "e", "c", "d")},
	}
	next.Handovers[1].Segment.Base++
	out, served := b.ackAndPop(rows, next)
	require.Equal(t, []store.AckOutcome{{Error: "invalid or expired lease"}, busy, moved(2), moved(2)}, out)
	require.Equal(t, []int64{6, store.Refused}, served.Handed)
	require.Equal(t, [][]span{nil, {{"b", 2, 4}}}, spansOf(served.Pops[0]), "what a plain row released")
	require.Equal(t, [][]span{nil, {{"e", 0, 3}}, nil, nil}, spansOf(served.Pops[1]), "but not what was handed over")
	for partition, committed := range map[string]int64{"a": 1, "b": 1, "c": -1, "d": -1, "e": -1} {
		require.Equal(t, committed, b.cursor(pids[partition], "g").Committed, partition)
	}

	// A second row for a partition that is handed over finds the lease gone.
	twice := wholeRow(pids["a"], "g", "next", 2, 1)
	after := b.handover(1, twice, 3, 4)
	after.Worker = "after"
	out, served = b.ackAndPop([]store.AckRow{twice, twice}, store.Next{Handovers: []store.Handover{after}})
	require.Equal(t, []store.AckOutcome{{Error: "invalid or expired lease"}, moved(1)}, out)
	require.Equal(t, []int64{6}, served.Handed)

	// The pop fails after the handover has run, and both are rolled back.
	was := b.rows()
	poison := claims(1, "e")
	poison.Claims[0].Worker = "no\x00text"
	c := row("c")
	_, _, err := b.store.AckAndPop(t.Context(), []store.AckRow{c}, true,
		store.Next{Handovers: []store.Handover{b.handover(0, c, 0, 2)}, Pops: []store.MultiPop{poison}})
	require.Error(t, err)
	var is string
	b.one([]any{&is}, `SELECT string_agg(c::text, '') FROM queen.log_consumers AS c WHERE partition_id = $1`, pids["c"])
	require.Contains(t, was, is)
	require.Equal(t, int64(-1), b.cursor(pids["c"], "g").Committed)
}

func TestMalformedHandoversAreRejected(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	pids := b.partitions(7, "a", "b")
	b.multi(claims(2, "a", "b"))
	rows := []store.AckRow{wholeRow(pids["a"], "g", "w-a", 1, 2), wholeRow(pids["b"], "g", "w-b", 1, 2), wholeRow(pids["a"], "g", "w-a", 1, 2)}
	hand := func(at ...int) (next store.Next) {
		for _, row := range at {
			h := b.handover(0, rows[0], 0, 2)
			h.Row = row
			next.Handovers = append(next.Handovers, h)
		}
		return next
	}
	was := b.rows()
	for text, next := range map[string]store.Next{
		"handover of row 3 of 3":                           hand(0, 3),
		"handover of row -1 of 3":                          hand(-1),
		"two handovers of partition " + pids["b"].String(): hand(0, 1, 1),
		"two handovers of partition " + pids["a"].String(): hand(2, 1, 0),
		`partition "a" is named twice`:                     {Handovers: hand(1).Handovers, Pops: []store.MultiPop{claims(1, "a", "a")}},
	} {
		_, _, err := b.store.AckAndPop(t.Context(), rows, true, next)
		require.ErrorContains(t, err, text)
	}
	require.Equal(t, was, b.rows(), "nothing was asked")
}

// Concurrent handovers of one cursor each check its latest version, so exactly one succeeds.
func TestOneOfSeveralHandoversWins(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	const messages = 7
	pids := b.partitions(messages, "a", "b", "c")
	b.multi(claims(1, "a", "b", "c"))
	rows := make([]store.AckRow, 0, len(pids))
	for partition, pid := range pids {
		rows = append(rows, wholeRow(pid, "g", "w-"+partition, 0, 1))
	}
	for end := int64(1); end < messages; end++ {
		var hand []store.Handover
		for i := range rows {
			rows[i].End = end - 1
			hand = append(hand, b.handover(i, rows[i], end/3*3, end))
		}
		won := make([]atomic.Int32, len(rows))
		var group errgroup.Group
		for n := range 3 {
			mine := slices.Clone(hand)
			for i := range mine {
				mine[i].Worker = fmt.Sprint("n", n)
			}
			group.Go(func() error {
				for left := true; left; { // all may find the row locked
					out, served, err := b.store.AckAndPop(t.Context(), rows, true, store.Next{Handovers: mine})
					if err != nil {
						return err
					}
					left = false
					for i := range out {
						if out[i].OK != (served.Handed[i] == messages-1) {
							return fmt.Errorf("%+v, but handed %d", out[i], served.Handed[i])
						}
						if out[i].OK {
							won[i].Add(1)
						}
						left = left || won[i].Load() == 0
					}
				}
				return nil
			})
		}
		require.NoError(t, group.Wait())
		for i := range rows {
			require.EqualValues(t, 1, won[i].Load())
			c := b.cursor(rows[i].PartitionID, "g")
			require.Equal(t, popCursor{Committed: end - 1, BatchEnd: end, AttemptOffset: end, Consumed: end, Worker: c.Worker, Attempts: 1, LeaseSeconds: 60}, c)
			rows[i].Worker = c.Worker
		}
	}
}
