package procedures_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// brokenOpenMessages lists the violations of invariant open-messages.
const brokenOpenMessages = `
	WITH m AS (SELECT x.*, lag(x.last_offset) OVER (PARTITION BY x.partition_id ORDER BY x.last_offset) AS previous FROM queen.sqs_messages AS x)
	SELECT ARRAY(
		SELECT concat('row ', to_jsonb(m), to_jsonb(p)) FROM m
		LEFT JOIN queen.log_partitions AS p ON p.id = m.partition_id LEFT JOIN queen.queues AS q ON q.id = p.queue_id
		WHERE q.has_sqs IS NOT TRUE OR m.first_offset NOT BETWEEN p.log_start AND m.last_offset OR m.last_offset > p.last_offset
		   OR m.first_offset <= m.previous OR m.blocked AND m.previous IS NULL
		UNION ALL
		SELECT concat('cursor ', c.committed, to_jsonb(p)) FROM queen.sqs_queues AS s JOIN queen.log_partitions AS p ON p.queue_id = s.queue_id
		LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id AND c.consumer_group = '__sqs__'
		WHERE p.last_offset >= 0 AND s.adopted_through IS NULL
		  AND c.committed IS DISTINCT FROM COALESCE((SELECT min(m.first_offset) - 1 FROM m WHERE m.partition_id = p.id), p.last_offset)
		UNION ALL
		SELECT concat('counts ', c.open, ' ', c.delayed, ' ', o.open, ' ', o.delayed) FROM queen.sqs_queues AS s,
		LATERAL (SELECT COALESCE(sum(x.open), 0), COALESCE(sum(x.delayed), 0) FROM queen.sqs_counts AS x WHERE x.queue_id = s.queue_id AND x.due_at <= now()) AS c (open, delayed),
		LATERAL (SELECT COALESCE(sum(x.r_last - x.r_first + 1), 0), COALESCE(sum(x.r_delayed), 0) FROM queen.sqs_open_v1() AS x WHERE x.r_queue_id = s.queue_id) AS o (open, delayed)
		WHERE (c.open, c.delayed) <> (o.open, o.delayed))`

// The calls of the SQS API run beside each call that changes their rows or takes their locks, as in
// TestTheLockOrderHoldsForAnyCallsAtOnce.
func TestTheLockOrderHoldsForSQS(t *testing.T) {
	t.Parallel()
	s, tenant := &swarm{bench: setup(t)}, store.DefaultTenant()
	s.Exec(randomPauses)
	// Their short lock timeout would hide a deadlock.
	s.Exec(`ALTER FUNCTION queen.sqs_send_v1 RESET lock_timeout; ALTER FUNCTION queen.sqs_delete_v1 RESET lock_timeout; ALTER FUNCTION queen.sqs_change_v1 RESET lock_timeout`)
	s.Exec(`ALTER FUNCTION queen.sqs_expire_step_v1 RESET lock_timeout;
		CREATE OR REPLACE FUNCTION queen.sqs_own_cutoff_v1(p_queue_id UUID) RETURNS TIMESTAMPTZ LANGUAGE sql STABLE AS 'SELECT now()'`)
	others := map[string]func(context.Context) error{
		"purge": s.purge, "retention": s.retention, "transaction": s.transaction, "delete queue": s.kinds()["delete queue"],
		"recount": func(ctx context.Context) error {
			return s.db.Do(ctx, "test", func(ctx context.Context, conn *pgx.Conn) error {
				return failure(conn.Exec(ctx, `SELECT queen.sqs_merge_counts_v1(), queen.sqs_recount_v1((SELECT queue_id FROM queen.sqs_queues ORDER BY random() LIMIT 1))`))
			})
		},
		"expire": func(ctx context.Context) error {
			return s.db.Do(ctx, "test", func(ctx context.Context, conn *pgx.Conn) error {
				return failure(conn.Exec(ctx, `SELECT queen.sqs_expire_step_v1((SELECT queue_id FROM queen.sqs_queues ORDER BY random() LIMIT 1), NULL, NULL)`))
			})
		},
		"seek": func(ctx context.Context) error {
			return failure(s.store.SeekStep(ctx, tenant, s.queue(), store.SQSGroup, oneOf(epoch, toEnd), admin.GroupStep{}))
		},
		"delete group": func(ctx context.Context) error {
			return failure(s.store.DeleteGroupStep(ctx, tenant, s.queue(), store.SQSGroup, false, admin.GroupStep{}))
		},
	}
	for pair := range slices.Chunk(shuffled(slices.Collect(maps.Keys(others))), 2) {
		var all errgroup.Group
		for range 8 {
			all.Go(func() error {
				for range longtest.Pick(15, 100) {
					err := oneOf(s.push, s.sendSQS, s.consumeSQS, s.consumeSQS, others[oneOf(pair...)])(t.Context())
					if err := unexpected(err); err != nil && !sqs.QueueChanged(err) {
						return fmt.Errorf("among %q: %w", pair, err)
					}
				}
				return nil
			})
		}
		require.NoError(t, all.Wait())
		var broken []string
		s.One([]any{&broken}, brokenOpenMessages)
		require.Empty(t, broken, pair)
	}
	require.Positive(t, s.claimed.Load())
}

func TestASendToAGroupWaitsForItsQueueWithoutALockOnItsPartition(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Exec(`ALTER FUNCTION queen.sqs_send_v1 RESET lock_timeout`)
	q := b.sqsQueue("q", false, sqs.Rules{})
	b.sendRows(q, "group", 1, 0)

	release := b.holding(`SELECT FROM queen.queues FOR UPDATE`) // as a deletion does
	var send errgroup.Group
	send.Go(func() error {
		_, _, err := b.store.SQSSend(t.Context(), q, sqs.SendCall{Segments: sqsSegments(1, "group")})
		return err
	})
	b.waiting(1)
	free := b.Count(`SELECT count(*) FROM (SELECT FROM queen.log_partitions WHERE name = 'group' FOR UPDATE SKIP LOCKED) AS p`)
	release()
	require.NoError(t, send.Wait())
	require.EqualValues(t, 1, free)
}

// A push locks the last open message of each group. That can wait despite SKIP LOCKED, if the message has changed since
// the statement began.
func TestTheLockOrderHoldsForAPushAndADeleteInTwoGroups(t *testing.T) {
	t.Parallel()
	for _, order := range [][]string{{"a", "b"}, {"b", "a"}} {
		b := setup(t)
		q := b.sqsQueue("q", true, sqs.Rules{})
		var handles []sqs.Handle
		for _, group := range order {
			b.Queued(sqltest.Fresh("q", group, 1))
			handles = append(handles, sqsHandles(b.receiveSQS(q, sqs.Claim{Count: 1, Seconds: 600}).Messages[0]...)...)
		}
		slices.Reverse(handles)
		b.Exec(`ALTER FUNCTION queen.sqs_send_v1 RESET lock_timeout; ALTER FUNCTION queen.sqs_delete_v1 RESET lock_timeout;
			CREATE FUNCTION queen.pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(7); RETURN NEW; END';
			CREATE TRIGGER pause BEFORE INSERT ON queen.sqs_messages FOR EACH ROW EXECUTE FUNCTION queen.pause()`)

		release := b.holding(`SELECT pg_advisory_xact_lock(7)`)
		var both errgroup.Group
		both.Go(func() error {
			send := sqs.SendCall{Segments: sqsSegments(1, order...), Keys: []uuid.UUID{{1}, {2}}, IDs: make([]uuid.UUID, 2)}
			_, _, err := b.store.SQSSend(t.Context(), q, send)
			return err
		})
		b.waiting(1)
		require.NoError(t, failure(b.store.SQSChange(t.Context(), q, handles, []int{500, 500})))
		both.Go(func() error { return failure(b.store.SQSDelete(t.Context(), q, handles)) })
		b.waiting(2)
		release()
		require.NoError(t, both.Wait())
		require.Len(t, b.receiveSQS(q, sqs.Claim{Count: 10}).Messages[0], 2)
	}
}

// anySQS returns a random queue, or nil if it has just been deleted.
func (s *swarm) anySQS(ctx context.Context) (q *sqs.StoredQueue, err error) {
	name := s.queue()
	if q, err = s.store.SQSQueue(ctx, store.DefaultTenant(), name); err == nil && (q == nil || q.Adopting) {
		q, err = s.createSQS(ctx, name, oneOf(true, false), sqs.Rules{})
	}
	if err != nil || q == nil || q.Adopting {
		return nil, err
	}
	return q, nil
}

func (s *swarm) sendSQS(ctx context.Context) error {
	q, err := s.anySQS(ctx)
	if q == nil {
		return err
	}
	in := sqs.SendCall{Segments: sqsSegments(2, s.partitions()[:2]...), Delays: oneOf(nil, make([]*int, 4), []*int{nil, new(7200), new(0), new(9000)}), IDs: make([]uuid.UUID, 4)}
	for _, n := range rand.Perm(200)[:4] {
		in.Keys = append(in.Keys, uuid.UUID{byte(n)})
	}
	_, _, err = s.store.SQSSend(ctx, q, in)
	return err
}

// consumeSQS receives messages, and either moves them, or deletes some and shows the others again.
func (s *swarm) consumeSQS(ctx context.Context) error {
	q, err := s.anySQS(ctx)
	target, targetErr := s.anySQS(ctx)
	if q == nil || target == nil {
		return errors.Join(err, targetErr)
	}
	in := sqs.ReceiveCall{Requests: []sqs.Claim{{Count: 1 + rand.IntN(8), Seconds: 60}}, MaxMoves: 4}
	if target.ID != q.ID && rand.IntN(3) == 0 {
		in.MoveBefore = new(time.Now())
	} else if q.FIFO {
		in.Requests[0].AttemptID = oneOf("", "again")
	}
	got, err := s.store.SQSReceive(ctx, q, in)
	if err != nil {
		return err
	}
	if len(got.ToMove) > 0 {
		return failure(s.store.SQSMove(ctx, q, target, sqsHandles(got.ToMove...), sqsSegments(len(got.ToMove), s.partition()), nil))
	}
	handles := shuffled(sqsHandles(got.Messages[0]...))
	s.claimed.Add(int64(len(handles)))
	return errors.Join(failure(s.store.SQSDelete(ctx, q, handles[len(handles)/3:])), failure(s.store.SQSChange(ctx, q, handles, make([]int, len(handles)))))
}
