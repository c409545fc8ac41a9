package procedures_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
	"github.com/queenmq/queen/services/internal/wire"
)

// randomPauses installs triggers that pause statements at random between two row writes, so that
// transactions interleave more often.
const randomPauses = `CREATE FUNCTION queen.random_pause() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN
		IF random() < 0.15 THEN PERFORM pg_sleep(0.003); END IF;
		RETURN COALESCE(NEW, OLD);
	END $$;
	DO $$ DECLARE t TEXT; BEGIN
		FOR t IN SELECT tablename FROM pg_tables WHERE schemaname = 'queen' AND tablename NOT IN ('log_segments', 'log_txns') LOOP
			EXECUTE format('CREATE TRIGGER random_pause BEFORE INSERT OR UPDATE OR DELETE ON queen.%I FOR EACH ROW EXECUTE FUNCTION queen.random_pause()', t);
		END LOOP;
	END $$`

// All writing procedures run concurrently on a few queues, which are constantly deleted and
// recreated. Each round uses only one or two kinds of call, so that rare pairs collide often
// (swarm testing: Groce et al., ISSTA 2012). A random seed could not reproduce a schedule; use
// -count to search for longer.
func TestTheLockOrderHoldsForAnyCallsAtOnce(t *testing.T) {
	t.Parallel()
	const sessions = 8
	calls := longtest.Pick(8, 30)
	s := &swarm{bench: setup(t)}
	s.Exec(randomPauses)
	kinds := s.kinds()
	for _, kindsAtOnce := range longtest.Pick([]int{2}, []int{1, 2}) {
		for some := range slices.Chunk(shuffled(slices.Collect(maps.Keys(kinds))), kindsAtOnce) {
			// These three kinds create and remove the rows on which the others collide.
			some = append([]string{"push", "consume", "delete queue"}, slices.Repeat(some, 4/kindsAtOnce)...)
			// With so few queues, a pop locks a whole queue or group only if its lock limit is
			// low.
			s.Exec(fmt.Sprintf(`CREATE OR REPLACE FUNCTION queen.log_pop_locks_max_v1() RETURNS INTEGER
				LANGUAGE sql IMMUTABLE AS 'SELECT %d'`, oneOf(2, 8, 70)))
			all, ctx := errgroup.WithContext(t.Context())
			for range sessions {
				all.Go(func() error {
					for i := 0; i < calls && ctx.Err() == nil; i++ {
						kind := oneOf(some...)
						if err := unexpected(kinds[kind](t.Context())); err != nil {
							return fmt.Errorf("%s among %q: %w", kind, some, err)
						}
					}
					return nil
				})
			}
			require.NoError(t, all.Wait())
		}
	}
	require.Positive(t, s.claimed.Load())
	require.Zero(t, s.Count(`SELECT count(*) FROM (SELECT partition_id FROM queen.log_txns UNION SELECT partition_id FROM queen.log_dlq
		UNION SELECT queen.log_pid_v1(partition_id) FROM queen.log_consumers) AS t
		WHERE NOT EXISTS (SELECT FROM queen.log_partitions AS p WHERE p.id = t.partition_id)`), "rows without a partition")
}

// unexpected returns nil for an error that a lost race may cause, and otherwise err with the
// server's details.
func unexpected(err error) error {
	var rejected *store.TxRejectedError
	var pg *pgconn.PgError
	switch {
	case sqltest.Aborted(err), errors.As(err, &rejected) && rejected.Reason == store.TxReasonAckRejected:
		return nil
	case errors.As(err, &pg):
		return fmt.Errorf("%w\n%s\n%s", err, pg.Detail, pg.Where)
	}
	return err
}

func oneOf[T any](all ...T) T { return all[rand.IntN(len(all))] }

func shuffled[T any](all []T) []T {
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// failure drops the result of a call.
func failure[T any](_ T, err error) error { return err }

// swarm makes calls with random arguments from a small set.
type swarm struct {
	*bench
	claimed atomic.Int64
}

func (*swarm) queues() []string { return shuffled([]string{"n.a", "n.b", "n.c", "n.d", "n.e"}) }
func (*swarm) partitions() []string {
	return shuffled([]string{"p", "r", wire.StoredName("r", false), wire.StoredName("s", false)})
}
func (s *swarm) queue() string     { return s.queues()[0] }
func (s *swarm) partition() string { return s.partitions()[0] }
func (*swarm) group() string       { return oneOf("g", "h") }

func (s *swarm) kinds() map[string]func(context.Context) error {
	tenant := store.DefaultTenant()
	return map[string]func(context.Context) error{
		"push": s.push, "consume": s.consume, "transaction": s.transaction, "timers": s.timers,
		"purge": s.purge, "redrive": s.redrive, "dead letters": s.deadLetters, "retention": s.retention, "refresh": s.refresh, "streams": s.streams,
		"shorten": s.shorten, "limits": s.limits,
		"review": func(ctx context.Context) error {
			return errors.Join(s.Try(`UPDATE queen.log_consumers SET review_at = review_at - INTERVAL '1 minute', lease_acquired_at = NULL
				WHERE ctid = ANY (ARRAY(SELECT ctid FROM queen.log_consumers WHERE worker_id IS NULL FOR UPDATE SKIP LOCKED))`),
				s.Try(`SELECT queen.log_review_overdue_v1(10)`))
		},
		"delete queue": func(ctx context.Context) error { return failure(s.store.DeleteQueue(ctx, tenant, s.queue())) },
		"configure": func(ctx context.Context) error {
			return failure(s.store.Configure(ctx, tenant, s.queue(), fmt.Appendf(nil, `{"retryLimit": %d}`, rand.IntN(3)), true))
		},
		"seek": func(ctx context.Context) error {
			if rand.IntN(2) == 0 {
				return failure(s.store.SeekPartition(ctx, tenant, s.queue(), s.partition(), s.group(), oneOf(epoch, toEnd)))
			}
			return failure(s.store.SeekStep(ctx, tenant, s.queue(), s.group(), oneOf(epoch, toEnd), admin.GroupStep{}))
		},
		"delete group": func(ctx context.Context) error {
			if rand.IntN(3) == 0 {
				return failure(s.store.DeleteGroupLabels(ctx, tenant, s.group(), true))
			}
			if rand.IntN(3) == 0 {
				return s.db.Do(ctx, "test", func(ctx context.Context, conn *pgx.Conn) error {
					return failure(conn.Exec(ctx, `SELECT queen.log_delete_consumer_group_v1($1)`, s.group()))
				})
			}
			return failure(s.store.DeleteGroupStep(ctx, tenant, s.queue(), s.group(), oneOf(true, false), admin.GroupStep{}))
		},
		"holds": func(ctx context.Context) error {
			at := admin.TenantScope{Tenant: tenant, Queue: s.queue(), Group: s.group(), Partition: s.partition()}
			switch rand.IntN(6) {
			case 0:
				at.Partition = oneOf("", wire.UserName(at.Partition))
				return failure(s.store.Pause(ctx, at, time.Now().Add(oneOf(-time.Hour, 20*time.Millisecond))))
			case 1:
				return failure(s.store.ResumePartition(ctx, at))
			case 2:
				return failure(s.store.ResumeStep(ctx, at, admin.GroupStep{}))
			case 3:
				return errors.Join(failure(s.store.BeginSkip(ctx, at, nil)), s.store.EndSkip(ctx, at))
			case 4:
				return s.scan(ctx, `SELECT FROM queen.log_end_waits_step_v1($1, $2, $3, $4, 100)`, []any{at.Group, at.Queue, tenant, uuid.Nil})
			}
			return s.Try(purgePauses)
		},
		"subscribe": func(ctx context.Context) error {
			return failure(s.store.Subscribe(ctx, tenant, s.group(), time.Unix(rand.Int64N(1000), 0)))
		},
		"metrics": func(ctx context.Context) error {
			if rand.IntN(2) == 0 {
				return failure(s.store.FoldPartitionEvents(ctx, 10))
			}
			one := store.Counted{PushMessages: 1}
			return failure(s.store.FlushMetrics(ctx, &store.MetricsFlush{
				ID: uuid.New(), Queues: []store.QueueMetrics{named(s.queue(), one), named(s.queue(), one)},
			}))
		},
	}
}

// push gives every message the id 1, by which it can be acknowledged.
func (s *swarm) push(ctx context.Context) error {
	segments := make([]store.PushSegment, 1+rand.IntN(6))
	distinct := map[[2]string]bool{}
	for i := range segments {
		segments[i] = segment(s.queue(), s.partition(), 1, 1, 1)
		segments[i].Verified = store.VerifiedMinted
		distinct[[2]string{segments[i].Queue, segments[i].Partition}] = true
	}
	if len(distinct) < len(segments) {
		return failure(s.PushRepeating(ctx, segments...))
	}
	return failure(s.store.PushBundle(ctx, segments, oneOf(store.WaitForLocks, store.SkipLocked)))
}

// swarmBatch is a leased batch and its last segment.
type swarmBatch struct {
	store.AckRow
	segment store.KnownSegment
}

// claim pops a few messages through a randomly chosen procedure.
func (s *swarm) claim(ctx context.Context) (batches []swarmBatch, err error) {
	p := popArgs(s.group(), 1+rand.IntN(4))
	p.Worker, p.SubMode, p.RangeSize = uuid.NewString(), "all", rand.IntN(3)
	var popped store.PopResult
	switch rand.IntN(4) {
	case 0:
		popped, err = s.store.PopSpecific(ctx, s.queue(), s.partition(), p)
	case 1:
		popped, err = s.store.PopDiscover(ctx, "n", "", p)
	case 2:
		popped, err = s.store.PopList(ctx, s.queue(), s.partitions(), false, p)
	default:
		popped, err = s.store.PopWildcard(ctx, s.queue(), p)
	}
	for _, partition := range popped.Claimed {
		last := partition.Segments[len(partition.Segments)-1]
		for k := range partition.Cursors() {
			batches = append(batches, swarmBatch{
				store.AckRow{PartitionID: k.ID, Group: p.Group, Worker: p.Worker, End: k.Last, Count: 1},
				store.KnownSegment{PartitionID: partition.Log(), Base: last.Base, CreatedAt: last.CreatedAt},
			})
		}
	}
	s.claimed.Add(int64(len(batches)))
	return batches, err
}

// claims returns the batches of two pops in random order.
func (s *swarm) claims(ctx context.Context) ([]swarmBatch, error) {
	first, err := s.claim(ctx)
	if err != nil {
		return nil, err
	}
	second, err := s.claim(ctx)
	return shuffled(append(first, second...)), err
}

func (s *swarm) consume(ctx context.Context) error {
	batches, err := s.claims(ctx)
	if err != nil || len(batches) == 0 {
		return err
	}
	rows, first := make([]store.AckRow, len(batches)), batches[0]
	for i, b := range batches {
		rows[i] = b.AckRow
	}
	switch rand.IntN(5) {
	case 0:
		_, _, err = s.renewLease(ctx, first.Worker, 60)
	case 1:
		_, err = s.ackByHash(ctx, first.PartitionID, first.Group, first.Worker, hashes(1),
			statuses(oneOf(store.AckCompleted, store.AckFailed, store.AckRetry, store.AckDLQ)))
	case 2:
		return failure(s.ackMulti(ctx, rows))
	default:
		_, err = s.store.AckWhole(ctx, rows)
	}
	if err != nil {
		return err
	}
	return failure(s.ackMulti(ctx, rows))
}

// shorten hands back the last message of each batch, and acknowledges the batches all the same.
func (s *swarm) shorten(ctx context.Context) error {
	batches, err := s.claims(ctx)
	if err != nil || len(batches) == 0 {
		return err
	}
	var leases []store.CursorLease
	var offsets []int64
	var rows []store.AckRow
	for _, b := range batches {
		leases = append(leases, store.CursorLease{CursorKey: store.CursorKey{PartitionID: b.PartitionID, Group: b.Group}, Worker: b.Worker})
		offsets, rows = append(offsets, b.End-1), append(rows, b.AckRow)
	}
	return errors.Join(failure(s.store.ShortenLeases(ctx, store.DefaultTenant(), leases, offsets)), failure(s.ackMulti(ctx, rows)))
}

// limits sets limits that allow much, deletes them, or deletes the rows of idle shares.
func (s *swarm) limits(ctx context.Context) error {
	if rand.IntN(3) == 0 {
		return s.Try(`SELECT queen.log_purge_shares_v1(NULL, NULL, 10)`)
	}
	return s.scan(ctx, `SELECT FROM queen.log_set_limits_v1($1, $2, $3, NULL, NULL, NULL, NULL, $4, $4, $4::INT, $4)`,
		[]any{store.DefaultTenant(), s.queue(), s.group(), oneOf(nil, new(50), new(100))})
}

func (s *swarm) timer() string {
	op := schedule(oneOf("t", "u", "v"), -1, fmt.Sprintf(`,"partition":%q`, wire.UserName(s.partition())))
	return strings.Replace(op, `"queue":"q"`, fmt.Sprintf(`"queue":%q`, s.queue()), 1)
}

func (s *swarm) transaction(ctx context.Context) error {
	batches, err := s.claims(ctx)
	if err != nil {
		return err
	}
	tx := store.Transaction{Tenant: store.DefaultTenant()}
	for _, b := range batches {
		tx.Acks = append(tx.Acks, txAck(b.PartitionID, b.Group, b.Worker, 1))
	}
	for range 1 + rand.IntN(3) {
		tx.Pushes = append(tx.Pushes, segment(s.queue(), s.partition(), rand.Uint64()))
	}
	if rand.IntN(2) == 0 {
		tx.KV, tx.Timers = list([]string{incr(oneOf("k", "l"), `"delta":1`)}), list([]string{s.timer()})
	}
	return failure(s.store.Transaction(ctx, tx))
}

// timers schedules timers, and then fires or dead-letters those that are due.
func (s *swarm) timers(ctx context.Context) error {
	for range 2 {
		if _, err := s.applyTimers(ctx, s.timer()); err != nil {
			return err
		}
	}
	claimed, err := s.claimTimers(ctx, time.Millisecond, 5)
	if err != nil || len(claimed) == 0 {
		return err
	}
	if rand.IntN(2) == 0 {
		return failure(s.fireTimers(ctx, claimed))
	}
	return s.deadLetterTimers(ctx, claimed)
}

// purge leaves leases and dead letters behind, and then purges a queue or one of its partitions.
func (s *swarm) purge(ctx context.Context) error {
	if err := s.deadLetters(ctx); err != nil {
		return err
	}
	p := admin.PurgeTarget{Tenant: store.DefaultTenant(), Queue: s.queue(), Partition: oneOf("", s.partition())}
	return failure(s.store.PurgeStep(ctx, p, oneOf(admin.PurgeMessages, admin.PurgeMessages, admin.PurgeDeadLetters), admin.PurgeStep{}))
}

// redrive moves a queue's dead letters into two partitions of any queue.
func (s *swarm) redrive(ctx context.Context) error {
	if err := s.deadLetters(ctx); err != nil {
		return err
	}
	f := store.RedriveFilter{DLQFilter: store.DLQFilter{Scope: sqlcall.WholeTenant(store.DefaultTenant()), Queue: s.queue()}, ToQueue: s.queue()}
	plan, err := s.store.RedrivePlan(ctx, f, 5)
	if err != nil || len(plan.Messages) == 0 {
		return err
	}
	// A redrive for one group updates each partition twice.
	err = s.scan(ctx, `SELECT queen.log_redrive_move_v1($1, $2, $3, '{1,1}', $4, '{x,x}', $5, NULLIF($6, ''))`,
		[]any{f.Tenant, f.ToQueue, s.partitions()[:2], [][]byte{hash(1), hash(1)}, slices.Concat(plan.Messages...), oneOf("", s.group())}, nil)
	if err != nil {
		return err
	}
	return failure(s.store.RedriveDrop(ctx, f, 5))
}

// deadLetters stores dead letters, and then replays or removes them.
func (s *swarm) deadLetters(ctx context.Context) error {
	batches, err := s.claims(ctx)
	if err != nil {
		return err
	}
	for _, b := range batches {
		filed, err := s.store.DLQHead(ctx, store.DeadLetter{
			PartitionID: b.PartitionID, Group: b.Group, Worker: b.Worker, Offset: b.End, TransactionID: "t", Payload: []byte("1"),
		})
		if err != nil {
			return err
		}
		switch tenant := store.DefaultTenant(); rand.IntN(4) {
		case 0:
			_, err = s.store.DLQDelete(ctx, tenant, b.PartitionID, "t")
		case 1:
			_, err = s.store.DLQPurge(ctx, store.DLQFilter{Scope: sqlcall.WholeTenant(tenant), Queue: s.queue()}, 10)
		case 2:
			_, err = s.replayed(ctx, tenant, filed.ID, s.queue(), hash(rand.Uint64()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// retention runs every kind of retention step, with all data expired.
func (s *swarm) retention(ctx context.Context) error {
	var partitions []uuid.UUID
	var many string // an array
	var queue uuid.UUID
	if err := s.db.Do(ctx, "test", func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, `SELECT ARRAY(SELECT id FROM queen.log_partitions ORDER BY random() LIMIT 2), q.id,
			ARRAY(SELECT id FROM queen.log_partitions WHERE queue_id = q.id ORDER BY random() LIMIT 4)::text
			FROM (SELECT COALESCE((SELECT id FROM queen.queues ORDER BY random() LIMIT 1), gen_random_uuid()) AS id) AS q`).Scan(&partitions, &queue, &many)
	}); err != nil {
		return err
	}
	var steps []string
	for _, partition := range partitions {
		steps = append(steps,
			fmt.Sprintf(oneOf(`log_retention_step_v1('%s', now(), NULL, 100)`, `log_evict_max_wait_step_v1('%s', now(), 100)`), partition),
			fmt.Sprintf(`log_txns_purge_step_v1('%s', now(), 100)`, partition))
	}
	steps = append(steps,
		fmt.Sprintf(`log_retention_shared_step_v1('%s', '%s', %s)`, queue, many, oneOf(`NULL, now(), 100, NULL`, `now(), NULL, 100, 'max_wait_time_eviction'`)),
		fmt.Sprintf(`log_txns_shared_step_v1('%s', now(), 100)`, many),
		fmt.Sprintf(`log_partition_cleanup_step_v1(now(), 10, '-infinity', '%s')`, uuid.Nil),
		fmt.Sprintf(`log_watermark_walk_step_v1('%s', 100, TRUE)`, uuid.Nil))
	for _, step := range steps {
		if err := s.scan(ctx, `SELECT FROM queen.`+step, nil); err != nil {
			return err
		}
	}
	return nil
}

// refresh refreshes the statistics as an operator does, or as a maintainer does, with several writes in one transaction.
func (s *swarm) refresh(ctx context.Context) error {
	if rand.IntN(3) > 0 {
		return s.scan(ctx, `SELECT FROM queen.log_refresh_all_stats_v1()`, nil)
	}
	return s.db.Do(ctx, "test", func(ctx context.Context, conn *pgx.Conn) error {
		return failure(conn.Exec(ctx, `DO $$ DECLARE ids UUID[]; zeros BIGINT[]; BEGIN
			IF NOT queen.log_stats_lock_v1() THEN RETURN; END IF;
			FOR ids IN SELECT array_agg(id ORDER BY id) FROM unnest(queen.log_stats_queues_v1()) WITH ORDINALITY AS u (id, n)
				GROUP BY (n - 1) / 2 ORDER BY (n - 1) / 2
			LOOP
				zeros := array_fill(0, ARRAY[cardinality(ids)]);
				PERFORM queen.log_stats_write_v1(ids, zeros, zeros, zeros, zeros, zeros, array_fill(now(), ARRAY[cardinality(ids)]));
			END LOOP;
			PERFORM queen.log_stats_finish_v1(0, 0);
			PERFORM queen.log_stats_began_v1('stats_refresh');
		END $$`))
	})
}
