package procedures_test

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// createSQS creates or adopts an SQS queue. The result is nil if another call has deleted it.
func (b *bench) createSQS(ctx context.Context, name string, fifo bool, rules sqs.Rules) (*sqs.StoredQueue, error) {
	rules.Options, rules.Defaults = map[string]any{}, map[string]any{}
	q := &sqs.StoredQueue{Tenant: store.DefaultTenant(), Name: name, FIFO: fifo, Attributes: map[string]string{}, Tags: map[string]string{}}
	err := b.store.SQSPutQueue(ctx, q, rules)
	for more := true; more && (err == nil || sqs.QueueChanged(err)); {
		more, err = b.store.SQSAdoptStep(ctx, q.Tenant, name)
	}
	if err != nil {
		return nil, err
	}
	return b.store.SQSQueue(ctx, q.Tenant, name)
}

func (b *bench) sqsQueue(name string, fifo bool, rules sqs.Rules) *sqs.StoredQueue {
	b.t.Helper()
	q, err := b.createSQS(b.t.Context(), name, fifo, rules)
	require.NoError(b.t, err)
	return q
}

func (b *bench) receiveSQS(q *sqs.StoredQueue, requests ...sqs.Claim) sqs.ReceiveResult {
	b.t.Helper()
	got, err := b.store.SQSReceive(b.t.Context(), q, sqs.ReceiveCall{Requests: requests, MaxMoves: 10})
	require.NoError(b.t, err)
	return got
}

func sqsSegments(count int, partitions ...string) (s sqs.Segments) {
	for _, p := range partitions {
		s.Partitions, s.Counts = append(s.Partitions, p), append(s.Counts, int32(count))
		s.Hashes, s.Blobs = append(s.Hashes, make([]byte, 16*count)), append(s.Blobs, []byte{1})
	}
	return s
}

func sqsHandles(messages ...sqs.ClaimedMessage) (handles []sqs.Handle) {
	for _, m := range messages {
		handles = append(handles, m.Handle)
	}
	return handles
}

// sqsAddresses lists the messages of each request by partition and offset.
func sqsAddresses(r sqs.ReceiveResult) string {
	lists := make([][]string, len(r.Messages))
	for i, messages := range r.Messages {
		for _, m := range messages {
			lists[i] = append(lists[i], fmt.Sprint(m.Segment.Partition, m.Offset))
		}
	}
	return fmt.Sprint(lists)
}

func TestSQSReceivesInOneClaimShareASegmentButNotAGroup(t *testing.T) {
	t.Parallel()
	for fifo, want := range map[bool]string{false: "[[a0 a1] [a2 b0] [b1]]", true: "[[a0 a1] [b0 b1] []]"} {
		b := setup(t)
		q := b.sqsQueue("q", fifo, sqs.Rules{})
		b.Queued(sqltest.Fresh("q", "a", 3))
		b.Queued(sqltest.Fresh("q", "b", 1))
		b.Queued(sqltest.Fresh("q", "b", 1))
		two := sqs.Claim{Count: 2, Seconds: 600}
		require.Equal(t, want, sqsAddresses(b.receiveSQS(q, two, two, two)))
	}
}

func TestSQSPushBehindADeletedMessageWaitsForAnEarlierOne(t *testing.T) {
	t.Parallel()
	b := setup(t)
	q, ten := b.sqsQueue("q", true, sqs.Rules{}), sqs.Claim{Count: 10, Seconds: 600}
	b.Queued(sqltest.Fresh("q", "a", 2))
	held := sqsHandles(b.receiveSQS(q, ten).Messages[0]...)
	require.NoError(t, failure(b.store.SQSDelete(t.Context(), q, held[1:])))
	b.Queued(sqltest.Fresh("q", "a", 1))

	got := b.receiveSQS(q, ten)
	require.Empty(t, got.Messages[0])
	require.Zero(t, got.Next, "receives do not keep trying it")
	applied, err := b.store.SQSDelete(t.Context(), q, held[:1])
	require.NoError(t, err)
	require.True(t, applied.Ready)
	require.Equal(t, "[[a2]]", sqsAddresses(b.receiveSQS(q, ten)))
}

func TestSQSMoveThatWasInterruptedHappensOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	dead := b.sqsQueue("dead", false, sqs.Rules{})
	q, one := b.sqsQueue("q", false, sqs.Rules{DeadLetterQueue: "dead", MaxReceives: 1}), sqs.Claim{Count: 1}
	b.Queued(sqltest.Fresh("q", "a", 1))
	require.Len(t, b.receiveSQS(q, one).Messages[0], 1)
	slow := b.receiveSQS(q, one).ToMove
	b.Exec(`UPDATE queen.sqs_messages SET visible_at = now()`)
	next := b.receiveSQS(q, one).ToMove

	for i, hidden := range [][]sqs.ClaimedMessage{next, slow} {
		changed, err := b.store.SQSMove(t.Context(), q, dead, sqsHandles(hidden...), sqsSegments(1, "a"), nil)
		require.NoError(t, err)
		require.Equal(t, i == 0, changed == nil, i)
	}
	require.EqualValues(t, 1, b.Count(`SELECT count(*) FROM queen.sqs_messages`))
	require.EqualValues(t, 2, b.receiveSQS(dead, one).Messages[0][0].ReceiveCount)
}

func TestSQSDeduplicationLastsFiveMinutes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	q, key := b.sqsQueue("q", true, sqs.Rules{}), uuid.New()
	storesAfter := func(age string) bool {
		b.Exec(`UPDATE queen.sqs_dedup SET sent_at = now() - $1::INTERVAL`, age)
		_, stored, err := b.store.SQSSend(t.Context(), q, sqs.SendCall{Segments: sqsSegments(1, "a"), Keys: []uuid.UUID{key}, IDs: []uuid.UUID{uuid.New()}})
		require.NoError(t, err)
		return stored
	}
	require.Equal(t, []bool{true, false, true, true}, []bool{storesAfter("0"), storesAfter("270 s"), storesAfter("301 s"), storesAfter("-1 day")})
	for want, age := range []string{"270 s", "301 s"} {
		b.Exec(`UPDATE queen.sqs_dedup SET sent_at = now() - $1::INTERVAL`, age)
		deleted, err := b.store.SQSExpireDedup(t.Context(), 10)
		require.NoError(t, err)
		require.Equal(t, want, deleted)
	}
}

func TestSQSTimeoutsStartAgainAfterTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	b := setup(t)
	q, one := b.sqsQueue("q", false, sqs.Rules{}), sqs.Claim{Count: 1, Seconds: 600}
	b.Queued(sqltest.Fresh("q", "a", 2))
	b.receiveSQS(q, one)
	b.dateAhead("1 day", "sqs_messages", "stored_at", "changed_at", "visible_at", "received_at")

	require.Equal(t, 2, b.repairTimes(time.Time{}))
	b.requireIn(10*time.Minute, `SELECT max(visible_at) FROM queen.sqs_messages`)
	require.Equal(t, "[[a1] []]", sqsAddresses(b.receiveSQS(q, one, one)))
}

// A session makes its plans while the tables are almost empty, and keeps them when there is a backlog.
func TestSQSPlansReadFewRowsOfALargeQueue(t *testing.T) {
	t.Parallel()
	const cycle = `DO $$
		DECLARE q RECORD; m RECORD;
		BEGIN
			FOR q IN SELECT s.*, k.tenant_id AS tenant FROM queen.sqs_queues AS s JOIN queen.queues AS k ON k.id = s.queue_id LOOP
				PERFORM queen.sqs_send_v1(q.tenant, q.queue_id, q.revision, '{a}', '{1}', ARRAY[uuid_send(q.revision)], '{x}', '{0}', ARRAY[gen_random_uuid()], ARRAY[q.revision]);
				PERFORM queen.sqs_ready_v1(ARRAY[q.queue_id]);
				FOR i IN 1..1 + q.fifo::INT LOOP
					SELECT ARRAY[r_pid] AS p, ARRAY[r_offset] AS o, ARRAY[r_token] AS t, ARRAY[r_count] AS c INTO STRICT m
					FROM queen.sqs_receive_v1(q.tenant, q.queue_id, q.revision, '-infinity', '{1}', '{600}', CASE WHEN q.fifo THEN ARRAY['again'] END, 1, NULL) WHERE r_request = 1;
				END LOOP;
				PERFORM queen.sqs_change_v1(q.tenant, q.queue_id, m.p, m.o, m.t, m.c, '{600}');
				ASSERT (queen.sqs_delete_v1(q.tenant, q.queue_id, m.p, m.o, m.t, m.c)).r_deleted = 1;
			END LOOP;
		END $$`
	large := regexp.MustCompile(`(?:actual rows=|loops=|Rows Removed by [A-Za-z ]+: )\d{3,}`)
	for _, analyze := range []string{"never", "before", "after"} {
		b := setup(t)
		b.sqsQueue("standard", false, sqs.Rules{})
		b.sqsQueue("fifo", true, sqs.Rules{})
		run := func(ctx context.Context, conn *pgx.Conn) error { return failure(conn.Exec(ctx, cycle)) }
		if b.Exec(cycle); analyze == "before" {
			b.Exec(`ANALYZE`)
		}
		plans := plansOf(t, b, run, func(ctx context.Context, conn *pgx.Conn) error {
			var backlog []store.PushSegment
			for i := range 300 {
				backlog = append(backlog, sqltest.Fresh("standard", strconv.Itoa(i), 1), sqltest.Fresh("fifo", strconv.Itoa(i), 1))
			}
			if b.Push(backlog...); analyze == "after" {
				b.Exec(`ANALYZE`)
			}
			return run(ctx, conn)
		})
		for _, plan := range plans[1] {
			require.NotRegexp(t, large, plan, "statistics: %s", analyze)
		}
	}
}

func TestSQSClockRepairReadsHiddenMessagesOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sqsQueue("q", false, sqs.Rules{})
	for i := range 16 {
		b.Queued(sqltest.Fresh("q", strconv.Itoa(i), 1))
	}
	b.Exec(`INSERT INTO queen.sqs_messages (queue_id, partition_id, first_offset, last_offset, stored_at, changed_at, visible_at)
		SELECT queue_id, partition_id, n, n, now(), now(), now() + INTERVAL '1 hour' FROM queen.sqs_messages, generate_series(1, 1000) AS n`)
	for range 2 { // without and with statistics
		b.Exec(`DO $$
			DECLARE
				count TEXT := 'SELECT sum(pg_stat_get_xact_tuples_returned(indexrelid)) FROM pg_index WHERE indrelid = ''queen.sqs_messages''::regclass';
				before BIGINT;
				after BIGINT;
			BEGIN
				EXECUTE count INTO before;
				ASSERT queen.clock_repair_sqs_v1(5000) = 0;
				EXECUTE count INTO after;
				ASSERT after - before BETWEEN 16000 AND 17000, format('%s index entries were read', after - before);
			END $$`)
		b.Exec(`ANALYZE`)
	}
}

func TestSQSLateDeleteOfAMessageThatIsBeingMovedTellsTheTruth(t *testing.T) {
	t.Parallel()
	for fifo, want := range map[bool]sqs.Applied{false: {Results: []string{""}, Deleted: 1}, true: {Results: []string{"expired"}}} {
		b := setup(t)
		dead := b.sqsQueue("dead", fifo, sqs.Rules{})
		q, one := b.sqsQueue("q", fifo, sqs.Rules{DeadLetterQueue: "dead", MaxReceives: 1}), sqs.Claim{Count: 1}
		b.Queued(sqltest.Fresh("q", "a", 1))
		received, hidden := b.receiveSQS(q, one).Messages[0], b.receiveSQS(q, one).ToMove

		applied, err := b.store.SQSDelete(t.Context(), q, sqsHandles(received...))
		require.NoError(t, err)
		require.Equal(t, want, applied)
		require.NoError(t, failure(b.store.SQSMove(t.Context(), q, dead, sqsHandles(hidden...), sqsSegments(1, "a"), nil)))
		require.Len(t, b.receiveSQS(dead, one).Messages[0], 1-want.Deleted)
	}
}
