package procedures_test

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/features/streams"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

func streamQuery(name, hash string) streams.Query {
	return streams.Query{Name: name, SourceQueue: "q", ConfigHash: hash, Reset: true}
}

// streams registers, resets and deletes queries, and commits cycles whose sinks are other cycles' sources.
func (s *swarm) streams(ctx context.Context) error {
	tenant, name := store.DefaultTenant(), oneOf("x", "y")
	q, err := s.store.RegisterStreamQuery(ctx, sqlcall.WholeTenant(tenant), streamQuery(name, oneOf("1", "1", "1", "2")))
	if err != nil {
		return err
	}
	batches, err := s.claims(ctx)
	if err != nil {
		return err
	}
	for _, b := range batches {
		c := store.Cycle{Tenant: tenant, QueryID: q.QueryID, PartitionID: b.PartitionID, Group: b.Group, Worker: b.Worker, ReleaseLease: oneOf(true, false)}
		c.Ack = oneOf(nil, &store.CycleAck{OK: true, Count: 1}, &store.CycleAck{})
		for _, key := range shuffled([]string{"k", "l"}) {
			c.StateOps = append(c.StateOps, store.StateOp{Type: oneOf("upsert", "delete"), Key: key})
		}
		for _, queue := range s.queues()[:rand.IntN(4)] {
			c.Sinks = append(c.Sinks, segment(queue, s.partition(), rand.Uint64()))
		}
		if _, err := s.store.StreamCycle(ctx, c); err != nil {
			return err
		}
	}
	if rand.IntN(8) == 0 {
		_, _, err = s.store.DeleteStreamQuery(ctx, sqlcall.WholeTenant(tenant), name)
	}
	return err
}

// duringCycle calls during while an idle flush that wrote state has not yet committed. during calls
// commit when it is ready.
func (b *bench) duringCycle(t *testing.T, query, partition uuid.UUID, during func(commit func())) {
	t.Helper()
	require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
		tx, err := conn.Begin(ctx)
		require.NoError(t, err)
		defer tx.Rollback(ctx) //nolint:errcheck // it fails after the commit
		var ok bool
		require.NoError(t, tx.QueryRow(ctx, `SELECT queen.log_streams_cycle_v1($1) #> '{0,result,success}' = 'true'`,
			[]store.Cycle{{QueryID: query, PartitionID: partition, StateOps: []store.StateOp{{Type: "upsert", Key: "k"}}}}).Scan(&ok))
		require.True(t, ok)
		during(func() { require.NoError(t, tx.Commit(ctx)) })
		return nil
	}))
}

func TestStreamResetAndCleanupRespectARunningCycle(t *testing.T) {
	t.Parallel()
	b, tenant := setup(t), store.DefaultTenant()
	q, err := b.store.RegisterStreamQuery(t.Context(), sqlcall.WholeTenant(tenant), streamQuery("x", "1"))
	require.NoError(t, err)
	var partition uuid.UUID
	b.Exec(`SELECT queen.log_provision_v1(ARRAY[$1::uuid], '{q}', '{p}')`, tenant)
	b.One([]any{&partition}, `SELECT id FROM queen.log_partitions`)
	const cleanup = `SELECT (queen.log_partition_cleanup_step_v1(now() + interval '1 day') ->> 'deleted')::int`

	b.duringCycle(t, q.QueryID, partition, func(commit func()) {
		require.Zero(t, b.Count(cleanup), "the partition is about to have state")
		var reset errgroup.Group
		reset.Go(func() error {
			return failure(b.store.RegisterStreamQuery(t.Context(), sqlcall.WholeTenant(tenant), streamQuery("x", "2")))
		})
		require.Eventually(t, func() bool {
			return b.Count(`SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'`) == 1
		}, 8*time.Second, 5*time.Millisecond)
		commit()
		require.NoError(t, reset.Wait())
	})
	require.Zero(t, b.Count(`SELECT count(*) FROM queen_streams.state`))
	require.EqualValues(t, 1, b.Count(cleanup))
}

func TestConcurrentStreamRegistrationsKeepTheCapAndCreateOnce(t *testing.T) {
	t.Parallel()
	b, tenant := setup(t), uuid.New()
	b.Exec(`INSERT INTO queen_streams.quota (tenant_id, max_queries) VALUES ($1, 2)`, tenant)
	results := make([]streams.Registered, 12)
	var all errgroup.Group
	for i := range results {
		all.Go(func() (err error) {
			results[i], err = b.store.RegisterStreamQuery(t.Context(), sqlcall.WholeTenant(tenant), streamQuery("abcd"[i%4:i%4+1], "1"))
			return err
		})
	}
	require.NoError(t, all.Wait())
	counts := map[[3]bool]int{}
	for _, r := range results {
		counts[[3]bool{r.Success, r.Fresh, r.Denied}]++
	}
	require.Equal(t, map[[3]bool]int{{true, true, false}: 2, {true, false, false}: 4, {false, false, true}: 6}, counts)
}

// The quick run of TestTheLockOrderHoldsForAnyCallsAtOnce rarely pairs cycles with retention.
func TestStreamCyclesKeepTheLockOrder(t *testing.T) {
	t.Parallel()
	s := &swarm{bench: setup(t)}
	s.Exec(randomPauses)
	kinds := s.kinds()
	var all errgroup.Group
	for range 8 {
		all.Go(func() (err error) {
			for i := 0; i < longtest.Pick(10, 300) && err == nil; i++ {
				err = unexpected(kinds[oneOf("streams", "streams", "streams", "push", "push", "retention", "delete queue")](t.Context()))
			}
			return err
		})
	}
	require.NoError(t, all.Wait())
}

// Statistics from a time with one row per partition make the index on the partition look as good as the
// primary key. A lookup through it would read all state of the partition for each key.
func TestStreamKeyLookupsDoNotScanThePartition(t *testing.T) {
	t.Parallel()
	b, tenant := setup(t), store.DefaultTenant()
	q, err := b.store.RegisterStreamQuery(t.Context(), sqlcall.WholeTenant(tenant), streamQuery("x", "1"))
	require.NoError(t, err)
	partition := uuid.New()
	const lookups = `SELECT queen.streams_apply_state_v1($1, $2, '[{"type": "delete", "key": "missing", "expected_version": 0}]'),
		queen.streams_state_get_one_v1(jsonb_build_object('query_id', $1::uuid, 'partition_id', $2::uuid, 'keys', '["5"]'::jsonb), $3)`
	const entriesRead = `SELECT sum(pg_stat_get_xact_tuples_returned(indexrelid))::bigint FROM pg_index WHERE indrelid = 'queen_streams.state'::regclass`

	for _, analyzed := range []bool{false, true} {
		b.Exec(`TRUNCATE queen_streams.state`)
		b.Exec(`INSERT INTO queen_streams.state (query_id, partition_id, key, value)
			SELECT $1, gen_random_uuid(), repeat('k', 300), '1' FROM generate_series(1, 2000)`, q.QueryID)
		if analyzed {
			b.Exec(`ANALYZE queen_streams.state`)
		}
		b.Exec(`INSERT INTO queen_streams.state (query_id, partition_id, key, value) SELECT $1, $2, i, '1' FROM generate_series(1, 500) AS i`,
			q.QueryID, partition)
		require.NoError(t, b.db.Do(t.Context(), "test", func(ctx context.Context, conn *pgx.Conn) error {
			return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
				var before, after int
				require.NoError(t, tx.QueryRow(ctx, entriesRead).Scan(&before))
				require.NoError(t, failure(tx.Exec(ctx, lookups, q.QueryID, partition, tenant)))
				require.NoError(t, tx.QueryRow(ctx, entriesRead).Scan(&after))
				require.Less(t, after-before, 20, "analyzed: %t", analyzed)
				return nil
			})
		}))
	}
}
