package procedures_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

var ringOfG = store.HotlistRing{Tenant: store.DefaultTenant(), Queue: "q", Group: "g"}

// pendingWith gives queue q a partition with one message, and sets columns of the cursor of group g.
func (b *popBench) pendingWith(partition, assignments string) {
	b.t.Helper()
	pid := b.lay("q", partition, laid{0, 1, hour, nil})
	b.start(pid, "g", -1)
	b.Exec(`UPDATE queen.log_consumers SET `+assignments+` WHERE partition_id = $1`, pid)
}

// pauseUntil pauses group g in a partition of queue q, or in all of them if partition is empty.
func (b *popBench) pauseUntil(partition, until string) {
	b.t.Helper()
	b.option("q", "has_pauses", true)
	b.Exec(`INSERT INTO queen.log_pauses (queue_id, consumer_group, partition_name, paused_until)
		SELECT id, 'g', NULLIF($1, ''), `+until+` FROM queen.queues WHERE name = 'q'`, partition)
}

// offered returns what each of the reads behind a pop says about group g in queue q.
func (b *popBench) offered() map[string]bool {
	b.t.Helper()
	ctx, tenant := b.t.Context(), store.DefaultTenant()
	queue := b.probe(`r_pending FROM queen.log_probe_queue_v1('q', 'g', $1)`, tenant)
	discovery := b.probe(`r_pending FROM queen.log_probe_discovery_v1('', '', 'g', $1)`, tenant)
	partitions, err := b.store.ProbePartitions(ctx, []store.LaneGroup{{Tenant: tenant, Queue: "q", Partition: "p", Group: "g"}})
	require.NoError(b.t, err)
	require.NotEqual(b.t, partitions[0].Held, partitions[0].Pending)
	partition, err := b.store.PartitionHasPending(ctx, tenant, "q", "p", "g")
	require.NoError(b.t, err)
	estimate, err := b.store.PopEstimate(ctx, tenant, "q", "g", 0, 10)
	require.NoError(b.t, err)
	rescan, _, err := b.store.HotlistRescan(ctx, ringOfG, uuid.Nil, 10, time.Minute)
	require.NoError(b.t, err)
	watch, err := b.store.HotlistWatch(ctx, []store.HotlistRing{ringOfG}, nil, 1000*time.Hour, 10, time.Minute)
	require.NoError(b.t, err)
	return map[string]bool{
		"queue": queue, "discovery": discovery, "partitions": partitions[0].Pending, "partition": partition,
		"estimate": estimate > 0, "rescan": len(rescan) > 0, "watch": len(watch[0].Lanes) > 0,
	}
}

// The partition was written long ago, so the second watermark passes it.
func TestReadsLeaveAHeldPartitionOutUntilItsHoldEnds(t *testing.T) {
	t.Parallel()
	for name, hold := range map[string]func(b *popBench){
		"waiting": func(b *popBench) { b.pendingWith("p", `retry_at = now() + interval '1 hour'`) },
		"halted":  func(b *popBench) { b.pendingWith("p", `halted_offset = 0`) },
		"paused partition": func(b *popBench) {
			b.pendingWith("p", `retry_at = NULL`)
			b.pauseUntil("p", `now() + interval '1 hour'`)
		},
		"paused group": func(b *popBench) { b.pendingWith("p", `retry_at = NULL`); b.pauseUntil("", `'infinity'`) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupPop(t)
			hold(b)
			b.Exec(`UPDATE queen.log_partitions SET last_write_at = now() - interval '1 day'`)
			require.Empty(t, b.wildcard("q", popArgs("g", 1)))
			require.Empty(t, b.discover("", "", popArgs("g", 1)))
			for read, offered := range b.offered() {
				require.False(t, offered, read)
			}
			require.Zero(t, b.Count(`SELECT count(*) FROM queen.consumer_watermarks
				WHERE last_empty_scan_at > 'epoch' OR (unheld_from > now() - interval '1 hour') IS NOT TRUE`))

			b.Exec(`UPDATE queen.log_consumers SET retry_at = retry_at - interval '1 hour', halted_offset = NULL`)
			b.Exec(`UPDATE queen.log_pauses SET paused_until = now()`)
			b.Exec(`UPDATE queen.consumer_watermarks SET unheld_until = unheld_until - interval '1 minute'`)
			for read, offered := range b.offered() {
				require.True(t, offered, read)
			}
			require.Equal(t, []span{{"p", 0, 0}}, b.wildcard("q", popArgs("g", 1)))
		})
	}
}

func TestTheSecondWatermarkStopsAtAHoldThatEndsSoon(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.pendingWith("halted", `halted_offset = 0`)
	b.pendingWith("soon", `retry_at = now() + interval '50 seconds'`)
	b.Exec(`UPDATE queen.log_partitions SET last_write_at = now() - CASE name WHEN 'soon' THEN interval '1 day' ELSE '2 days' END`)
	require.Empty(t, b.wildcard("q", popArgs("g", 1)))
	b.Exec(`UPDATE queen.log_consumers SET retry_at = retry_at - interval '1 minute', halted_offset = NULL`)
	require.Equal(t, []span{{"soon", 0, 0}}, b.wildcard("q", popArgs("g", 10)), "the search does not read the older partition")
	b.Exec(`SELECT queen.log_group_moved_v1(id, 'g') FROM queen.queues`)
	require.Equal(t, []span{{"halted", 0, 0}}, b.wildcard("q", popArgs("g", 10)))
}

func TestHeldPartitionsDoNotFillTheSample(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.pendingWith("active", `retry_at = NULL`)
	b.Exec(`WITH p AS (
			INSERT INTO queen.log_partitions (queue_id, name, last_offset)
			SELECT q.id, 'held-' || n, 0 FROM queen.queues AS q, generate_series(1, 8000) AS n RETURNING id)
		INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, halted_offset) SELECT id, 'g', -1, 0 FROM p`)
	for range 8 {
		require.Equal(t, []span{{"active", 0, 0}}, b.wildcard("q", popArgs("g", 1)))
		b.Exec(`UPDATE queen.log_consumers SET lease_expires_at = 'epoch' WHERE worker_id IS NOT NULL`)
	}
}

func TestRescansAndTheWatchQueryReportHoldsThatEndSoon(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.pendingWith("waiting", `retry_at = now() + interval '30 seconds'`)
	b.pendingWith("later", `retry_at = now() + interval '90 seconds'`)
	b.pendingWith("due", `retry_at = now()`)
	refs, waits, err := b.store.HotlistRescan(t.Context(), ringOfG, uuid.Nil, 10, time.Minute)
	require.NoError(t, err)
	require.Len(t, refs, 2)
	require.Len(t, waits, 1)
	require.InDelta(t, 20, waits["waiting"].Seconds(), 10)

	watch := func() store.HotlistSight {
		sights, err := b.store.HotlistWatch(t.Context(), []store.HotlistRing{ringOfG}, nil, time.Minute, 10, time.Minute)
		require.NoError(t, err)
		return sights[0]
	}
	require.InDelta(t, 20, watch().Waits["waiting"].Seconds(), 10, "written recently")
	b.Exec(`UPDATE queen.log_partitions SET last_write_at = now() - interval '1 day'`)
	got := watch()
	require.Len(t, got.Lanes, 1)
	require.Equal(t, "due", got.Lanes[0].Name, "found by the end of its wait")
	require.Zero(t, got.PausedFor)
	b.pauseUntil("", `now() + interval '1 hour'`)
	got = watch()
	require.Empty(t, got.Lanes)
	require.InDelta(t, 3600, got.PausedFor.Seconds(), 20)

	var probe store.Probe
	b.One([]any{&probe.Pending, &probe.Held, &probe.Due}, `SELECT r_pending, r_held, COALESCE(r_due_us, 0) * interval '1 microsecond'
			FROM queen.log_probe_queue_v1('q', 'g', $1)`, store.DefaultTenant())
	require.True(t, probe.Held)
	require.InDelta(t, 3600, probe.Due.Seconds(), 20)
}

func TestTheNextEndOfAHoldIsSeenThreeSecondsAhead(t *testing.T) {
	t.Parallel()
	b := setupPop(t)
	b.pendingWith("p", `retry_at = '2100-01-01 00:00:10Z'`)
	b.pauseUntil("other", `'2100-01-01 00:00:20Z'`)
	b.lay("elsewhere", "p")
	for _, tc := range []struct {
		queue  string
		second int
		found  bool
	}{{"q", 6, false}, {"q", 7, true}, {"q", 10, false}, {"q", 17, true}, {"elsewhere", 7, false}} {
		var found bool
		b.One([]any{&found}, `SELECT queen.log_next_hold_end_v1(ARRAY[id], 'g', $2::text::timestamptz) IS NOT NULL FROM queen.queues WHERE name = $1`,
			tc.queue, fmt.Sprintf("2100-01-01 00:00:%02dZ", tc.second))
		require.Equal(t, tc.found, found, tc)
	}
}
