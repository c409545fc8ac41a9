package procedures_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/store"
)

// agedBench has a queue of eight partitions with the group g, and counts the pages that calls read.
type agedBench struct {
	*popBench
	rounds round.DB
	pid    uuid.UUID // of the partition that the calls use
	sent   uint64
	pages  map[string][]int64 // by call
}

// count notes how many pages of partitions and cursors a call reads. Calls in sequence get the same connection, which can report that at once.
func (b *agedBench) count(name string, call func(ctx context.Context) error) {
	b.t.Helper()
	read := func() int64 {
		b.Exec(`SELECT pg_stat_force_next_flush()`)
		return b.Count(`SELECT pg_stat_get_blocks_fetched('queen.log_partitions'::regclass) + pg_stat_get_blocks_fetched('queen.log_consumers'::regclass)`)
	}
	before := read()
	require.NoError(b.t, call(b.t.Context()), name)
	b.pages[name] = append(b.pages[name], read()-before)
}

func (b *agedBench) next() store.PushSegment {
	b.sent++
	return segment("q", "p0", b.sent)
}

// inRounds stores, claims and completes a message as a broker ordinarily does.
func (b *agedBench) inRounds(count func(string, func(context.Context) error)) {
	seg, pop := b.next(), popArgs("g", 1)
	seg.PartitionID, pop.PartitionIDs, pop.MaxBytes = b.pid, []uuid.UUID{b.pid}, 1<<20
	claim := &round.Claim{Pop: pop, Queue: "q", Partitions: []string{"p0"}}
	ack := &round.Work{Acks: []store.AckRow{{PartitionID: b.pid, Group: "g", Worker: pop.Worker, End: int64(b.sent) - 1, Count: 1}}}
	count("push of a round", func(ctx context.Context) error {
		return b.rounds.Commit(ctx, &round.Work{Segments: []store.PushSegment{seg}})
	})
	count("claim of a round", func(ctx context.Context) error {
		return b.rounds.Commit(ctx, &round.Work{Claims: []*round.Claim{claim}})
	})
	count("ack of a round", func(ctx context.Context) error { return b.rounds.Commit(ctx, ack) })
	require.True(b.t, ack.Acked[0].Committed)
}

// alone takes two messages through the calls that run beside the rounds.
func (b *agedBench) alone() {
	tenant, pop, at := store.DefaultTenant(), popArgs("g", 1), store.CursorKey{PartitionID: b.pid, Group: "g"}
	claimed := func(r store.PopResult, err error) error {
		require.Len(b.t, r.Claimed, 1)
		return err
	}
	ack := func(status store.AckStatus) func(context.Context) error {
		return func(ctx context.Context) error {
			r, err := b.store.AckItems(ctx, store.AckItems{CursorKey: at, Worker: pop.Worker, Hashes: hashes(b.sent), Statuses: statuses(status)}, time.Minute)
			require.True(b.t, r.OK, r.Error)
			return err
		}
	}
	b.count("push by name", func(context.Context) error { b.Queued(b.next()); return nil })
	b.count("poller", func(context.Context) error {
		return b.Try(`SELECT * FROM queen.log_changes_v1('1 hour', NULL, NULL, 1)`)
	})
	b.count("check of a wait", func(context.Context) error {
		return b.Try(`SELECT * FROM queen.log_wait_states_v1(ARRAY[$1::uuid], '{g}', ARRAY[$2::uuid], '{0}', '{0}')`, tenant, b.pid)
	})
	b.count("probe of a partition", func(ctx context.Context) error {
		_, err := b.store.PartitionHasPending(ctx, tenant, "q", "p0", "g")
		return err
	})
	b.count("claim from the hot list", func(ctx context.Context) error { return claimed(b.store.PopList(ctx, "q", []string{"p0"}, false, pop)) })
	b.count("claim of a leased partition", func(ctx context.Context) error {
		_, err := b.store.PopList(ctx, "q", []string{"p0"}, false, pop)
		return err
	})
	b.count("search for a lease", func(ctx context.Context) error {
		found, err := b.store.FindLeases(ctx, []string{pop.Worker})
		require.Equal(b.t, []store.CursorKey{at}, found[pop.Worker])
		return err
	})
	b.count("renewal", func(ctx context.Context) error {
		r, err := b.store.RenewCursors(ctx, pop.Worker, 600, []store.CursorKey{at}, true)
		require.Equal(b.t, 1, r.Renewed)
		return err
	})
	b.count("state of a lease", func(ctx context.Context) error {
		_, err := b.store.LeaseStates(ctx, tenant, []store.CursorLease{{CursorKey: at, Worker: pop.Worker}})
		return err
	})
	b.count("ack of a lost lease", func(ctx context.Context) error {
		_, err := b.store.AckWhole(ctx, []store.AckRow{{PartitionID: b.pid, Group: "g", Worker: "another", Count: 1}})
		return err
	})
	b.count("check of the owner", func(ctx context.Context) error {
		_, err := b.store.OwnedPartitions(ctx, tenant, []uuid.UUID{b.pid})
		return err
	})
	b.count("ack of a retry", ack(store.AckRetry))
	b.count("pop of a partition", func(ctx context.Context) error { return claimed(b.store.PopSpecific(ctx, "q", "p0", pop)) })
	b.count("transaction", func(context.Context) error {
		_, err := b.transact(store.Transaction{Acks: []store.TxAck{txAck(b.pid, "g", pop.Worker, b.sent)}, Pushes: []store.PushSegment{b.next()}, CursorWait: time.Minute})
		return err
	})
	b.list("q", []string{"p0"}, pop)
	b.count("ack by hash", ack(store.AckCompleted))
}

// check fails if a call usually reads more than a small part of the pages with old versions. The median leaves out the
// updates that move a row to another page, whose unique checks read them all.
func (b *agedBench) check(state string) {
	b.t.Helper()
	b.pages = map[string][]int64{}
	for range 9 { // PostgreSQL may change to a generic plan after five calls
		b.inRounds(b.count)
		b.alone()
	}
	for name, pages := range b.pages {
		assert.Positive(b.t, slices.Max(pages), "%s, %s", state, name)
		assert.Less(b.t, slices.Sorted(slices.Values(pages))[len(pages)/2], int64(100), "%s, %s: %v", state, name, pages)
		assert.Less(b.t, slices.Min(pages[6:]), int64(100), "%s, %s: %v", state, name, pages)
	}
}

func (b *agedBench) versionPages() int64 {
	b.t.Helper()
	pages, err := b.rounds.VersionPages(b.t.Context(), []round.Sample{{Partition: b.pid}})
	require.NoError(b.t, err)
	return pages[0]
}

func TestReadsBesideAnOldSnapshot(t *testing.T) {
	t.Parallel()
	b := &agedBench{popBench: setupPop(t)}
	b.rounds = round.DB{Store: b.Store, Pool: b.db}
	b.Exec(`ALTER TABLE queen.log_partitions SET (autovacuum_enabled = off); ALTER TABLE queen.log_consumers SET (autovacuum_enabled = off)`)
	b.configure("q", `{}`, false)
	b.registered("q", "g")
	b.pid = b.Queued(b.next()).PartitionID
	for i := 1; i < 8; i++ {
		b.Queued(segment("q", fmt.Sprint("p", i), 1))
	}
	b.Exec(`UPDATE queen.log_consumers SET committed = 0`)
	require.Less(t, b.versionPages(), int64(5))

	// Vacuum can remove these rows beside any snapshot, as it removes the oldest versions beside snapshots that overlap.
	b.Undone(func(ctx context.Context, tx pgx.Tx) {
		_, err := tx.Exec(ctx, `SELECT queen.log_provision_v1(array_agg($1::uuid), array_agg('q'::text), array_agg('filler' || i)) FROM generate_series(1, 3000) AS i`, store.DefaultTenant())
		require.NoError(t, err)
	})

	ctx := t.Context()
	_, err := b.Session().Exec(ctx, `BEGIN ISOLATION LEVEL REPEATABLE READ; SET LOCAL idle_in_transaction_session_timeout = 0; SELECT FROM queen.queues`)
	require.NoError(t, err)
	for _, table := range []string{"log_consumers", "log_partitions"} {
		b.Exec(`DO $$ DECLARE r TID[] := ARRAY(SELECT ctid FROM queen.` + table + `); BEGIN
				PERFORM set_config('enable_seqscan', 'off', TRUE);
				FOR i IN 1..2500 LOOP
					WITH w AS (UPDATE queen.` + table + ` SET created_at = created_at WHERE ctid = ANY (r) RETURNING ctid) SELECT array_agg(ctid) INTO r FROM w;
				END LOOP;
			END $$`)
	}
	require.Greater(t, b.versionPages(), int64(250))
	b.check("without statistics")
	b.Exec(`ANALYZE`)
	b.check("after ANALYZE")

	b.Exec(`VACUUM queen.log_partitions, queen.log_consumers`)
	for range 150 {
		b.inRounds(func(_ string, call func(context.Context) error) { require.NoError(t, call(ctx)) })
	}
	require.Less(t, b.Count(`SELECT greatest((p.ctid::text::point)[0], (c.ctid::text::point)[0])::bigint
			FROM queen.log_partitions AS p JOIN queen.log_consumers AS c ON c.partition_id = p.id WHERE p.id = $1`, b.pid), int64(120),
		"the newest versions lie in front of most old ones")
	b.check("beside overlapping snapshots")
	require.Greater(t, b.versionPages(), int64(250), "the snapshot has kept the versions")
}
