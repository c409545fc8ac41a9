package procedures_test

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/brokertest/calls"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// openAck is a queue q with two partitions, on which the worker w-g holds the offsets 0 and 1 of four.
// An application has acknowledged those of busy and has not committed, so a call that waits for it never
// returns. The id of busy is the higher one, so a call that locks both waits while it holds the other.
type openAck struct {
	*popBench
	tx                 pgx.Tx
	free, busy         uuid.UUID
	freeName, busyName string
}

func setupOpenAck(t *testing.T, offsets ...int64) *openAck {
	t.Helper()
	b := &openAck{popBench: setupPop(t), freeName: "a", busyName: "b"}
	b.free, b.busy = b.Queued(segment("q", "a", 0, 1, 2, 3)).PartitionID, b.Queued(segment("q", "b", 0, 1, 2, 3)).PartitionID
	if bytes.Compare(b.free[:], b.busy[:]) > 0 {
		b.free, b.busy, b.freeName, b.busyName = b.busy, b.free, "b", "a"
	}
	b.option("q", "namespace", "n")
	for range 2 {
		require.Len(t, b.wildcard("q", popArgs(group, 2)), 1)
	}
	b.tx = b.application(pgx.ReadCommitted)
	for _, offset := range offsets {
		require.Empty(t, b.ackIn(b.tx, b.busy, group, "w-g", offset))
	}
	return b
}

func TestAnOpenApplicationAckDelaysNoOtherCall(t *testing.T) {
	t.Parallel()
	for name, offsets := range map[string][]int64{"one call": {1}, "two calls": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, ctx, tenant := setupOpenAck(t, offsets...), t.Context(), store.DefaultTenant()
			b.Queued(segment("q", b.busyName, 4))
			require.Len(t, b.specific("q", b.busyName, popArgs("first contact", 1)), 1)
			require.Len(t, b.wildcard("q", popArgs("seeded", 1)), 1)
			require.NoError(t, failure(b.store.SeekStep(ctx, tenant, "q", "seeded", toEnd, admin.GroupStep{})))
			require.NoError(t, failure(b.store.DeleteGroupStep(ctx, tenant, "q", "seeded", true, admin.GroupStep{})))
			b.Exec(`UPDATE queen.consumer_groups_metadata SET seed_page = $1, seed_from = 'epoch' WHERE consumer_group = 'g'`, int(b.busy[0]))
			require.NoError(t, failure(b.store.SeedNext(ctx)))
			require.NoError(t, failure(b.store.RefreshStatsNow(ctx)))
			b.configure("q", `{"retryLimit": 5}`, true)
			for _, partition := range []string{"", b.busyName} {
				require.NoError(t, failure(b.store.Pause(ctx, admin.TenantScope{Tenant: tenant, Queue: "q", Group: group, Partition: partition}, time.Time{})))
			}
			require.NoError(t, failure(b.store.ResumePartition(ctx, admin.TenantScope{Tenant: tenant, Queue: "q", Group: group, Partition: b.busyName})))
			require.NoError(t, failure(b.store.ResumeStep(ctx, admin.TenantScope{Tenant: tenant, Queue: "q", Group: group}, admin.GroupStep{})))

			renewal, err := b.store.RenewCursors(ctx, "w-g", 600, []store.CursorKey{{PartitionID: b.busy, Group: group}, {PartitionID: b.free, Group: group}}, false)
			require.NoError(t, err)
			require.Equal(t, []int{1, 1}, []int{renewal.Renewed, renewal.Locked})
			shared, err := b.store.AckWhole(ctx, []store.AckRow{
				{PartitionID: b.busy, Group: group, Worker: "w-g", End: 1}, {PartitionID: b.free, Group: group, Worker: "w-g", End: 1},
			})
			require.NoError(t, err)
			require.Equal(t, []store.BatchOutcome{{}, {Committed: true}}, shared)

			b.Exec(`SELECT queen.log_retention_step_v1($1, now() + interval '1 hour', NULL, 100)`, b.busy)
			b.Exec(`SELECT queen.log_txns_purge_step_v1($1, now() + interval '1 hour', 100)`, b.busy)
			b.Exec(`SELECT queen.log_partition_cleanup_step_v1(now() + interval '1 hour', 100)`)
			require.Zero(t, b.Count(`SELECT count(*) FROM queen.log_segments WHERE partition_id = $1`, b.busy))
			require.NoError(t, b.tx.Commit(ctx))
			require.Equal(t, finished(1, 2), b.state(b.busy, group))
		})
	}
}

// A broker repeats a contended pop at once, and in the end rejects it.
func TestALeaseThatExpiresUnderAnOpenApplicationAckIsNotContended(t *testing.T) {
	t.Parallel()
	b := setupOpenAck(t)
	b.expire(b.busy)
	b.hold(`SELECT FROM queen.log_consumers WHERE partition_id = $1 FOR UPDATE`, b.busy) // as a queen.ack from before the expiry
	for route, pop := range b.searches("n", "q", b.busyName) {
		r := pop(popArgs(group, 1))
		require.Empty(t, r.Claimed, route)
		require.False(t, r.Miss.Contended, route)
		require.Positive(t, r.Miss.Due, route)
	}
	state := b.list("q", []string{b.busyName}, popArgs(group, 1)).States[0]
	require.Equal(t, []any{store.StateLeased, false}, []any{state.State, state.Locked})
}

func TestHotlistUnleasedSeesAnApplicationAckAtItsCommit(t *testing.T) {
	t.Parallel()
	b := setupOpenAck(t, 1)
	var keys []store.LaneGroup
	for _, name := range []string{b.freeName, "unknown", b.busyName} {
		keys = append(keys, store.LaneGroup{Tenant: store.DefaultTenant(), Queue: "q", Partition: name, Group: group})
	}
	got, err := b.store.HotlistUnleased(t.Context(), keys)
	require.NoError(t, err)
	require.Empty(t, got)
	require.NoError(t, b.tx.Commit(t.Context()))
	got, err = b.store.HotlistUnleased(t.Context(), keys)
	require.NoError(t, err)
	require.Equal(t, []int{2}, got)
}

// writers returns the calls that push to the partition free and then acknowledge busy.
func (b *openAck) writers(wait time.Duration) map[string]func(context.Context) error {
	var query uuid.UUID
	b.One([]any{&query}, `INSERT INTO queen_streams.queries (name, source_queue, config_hash) VALUES ('s', 'q', 'h') RETURNING id`)
	tenant := store.DefaultTenant()
	return map[string]func(context.Context) error{
		"transaction": func(ctx context.Context) error {
			return failure(b.store.Transaction(ctx, store.Transaction{
				CursorWait: wait, Tenant: tenant, Pushes: []store.PushSegment{segment("q", b.freeName, 8)}, Acks: []store.TxAck{txAck(b.busy, group, "w-g", 0)},
			}))
		},
		"cycle": func(ctx context.Context) error {
			return failure(b.store.StreamCycle(ctx, store.Cycle{
				CursorWait: wait, Tenant: tenant, QueryID: query, PartitionID: b.busy, Group: group, Worker: "w-g",
				Sinks: []store.PushSegment{segment("q", b.freeName, 9)}, Ack: &store.CycleAck{OK: true, Count: 1},
			}))
		},
	}
}

func TestCallsForTheCursorOfAnOpenApplicationAckStopWaiting(t *testing.T) {
	t.Parallel()
	b := setupOpenAck(t, 1)
	const wait = 10 * time.Millisecond
	ctx, writers := t.Context(), b.writers(wait)
	for _, status := range statuses(ok, failed) {
		items := store.AckItems{CursorKey: store.CursorKey{PartitionID: b.busy, Group: group}, Worker: "w-g", Hashes: hashes(0), Statuses: statuses(status)}
		require.ErrorIs(t, failure(b.store.AckItems(ctx, items, wait)), sqlcall.ErrLocked)
	}

	release := b.hold(`SELECT FROM queen.log_partitions FOR NO KEY UPDATE`)
	for name, write := range writers {
		require.ErrorIs(t, write(ctx), sqlcall.ErrLocked, "%s waits for the cursor before it locks a partition", name)
	}
	release()
	require.NoError(t, b.tx.Rollback(t.Context()))

	for name, write := range writers {
		release := b.hold(`SELECT FROM queen.log_partitions FOR NO KEY UPDATE`)
		var call errgroup.Group
		var seen atomic.Bool
		call.Go(func() error {
			err := write(ctx)
			for !seen.Load() { // it also stops waiting for the partition
				err = write(ctx)
			}
			return err
		})
		b.waiting(1)
		seen.Store(true)
		tx := b.application(pgx.ReadCommitted)
		require.Empty(t, b.ackIn(tx, b.busy, group, "w-g", 1))
		release()
		require.ErrorIs(t, call.Wait(), sqlcall.ErrLocked, "%s meets a cursor that was locked after it began", name)
		require.NoError(t, tx.Rollback(t.Context()))
	}
}

func TestOperatorsReleaseTheirLocksWhileAnApplicationAckIsOpen(t *testing.T) {
	t.Parallel()
	tenant := store.DefaultTenant()
	for name, operate := range map[string]func(ctx context.Context, s *calls.All, partition string) error{
		"seek": func(ctx context.Context, s *calls.All, _ string) error {
			return failure(s.SeekStep(ctx, tenant, "q", group, toEnd, admin.GroupStep{}))
		},
		"seek partition": func(ctx context.Context, s *calls.All, partition string) error {
			return failure(s.SeekPartition(ctx, tenant, "q", partition, group, toEnd))
		},
		"skip": func(ctx context.Context, s *calls.All, partition string) error {
			return failure(s.BeginSkip(ctx, admin.TenantScope{Tenant: tenant, Queue: "q", Group: group, Partition: partition}, nil))
		},
		"purge": func(ctx context.Context, s *calls.All, _ string) error {
			return failure(s.PurgeStep(ctx, admin.PurgeTarget{Tenant: tenant, Queue: "q"}, admin.PurgeMessages, admin.PurgeStep{}))
		},
		"delete group": func(ctx context.Context, s *calls.All, _ string) error {
			return failure(s.DeleteGroupStep(ctx, tenant, "q", group, true, admin.GroupStep{}))
		},
		"delete queue": func(ctx context.Context, s *calls.All, _ string) error {
			return failure(s.DeleteQueue(ctx, tenant, "q"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, ctx := setupOpenAck(t, 0, 1), t.Context()
			var call errgroup.Group
			call.Go(func() error { return operate(ctx, calls.New(b.db), b.busyName) })
			b.waiting(1)
			b.Queued(segment("q", b.freeName, 4))
			b.Queued(segment("q", b.busyName, 4))
			b.Exec(applicationAck, b.free, group, "w-g", 1)
			require.NoError(t, failure(b.store.Pause(ctx, admin.TenantScope{Tenant: tenant, Queue: "q", Group: group}, time.Time{})))
			require.NoError(t, b.tx.Commit(ctx))
			require.NoError(t, call.Wait())
		})
	}
}
