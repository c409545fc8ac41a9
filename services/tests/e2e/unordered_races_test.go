package e2e_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// expire ends a lease as the death of its worker would.
func (o operator) expire(m harness.Message) {
	o.t.Helper()
	expireLease(o.t, o.b.DB, m)
	o.do("none", "pause", ``) // the brokers read the group's cursors again
}

// review runs the review of a message's partition, as if that had been idle for some time before.
func (o operator) review(m harness.Message, idle time.Duration) {
	o.t.Helper()
	o.b.DB.Exec(o.t, `UPDATE queen.log_consumers SET lease_acquired_at = lease_acquired_at - $3::INTERVAL
		WHERE queen.log_pid_v1(partition_id) = queen.log_pid_v1($1) AND consumer_group = $2`, m.PartitionID, o.group, idle)
	o.b.DB.Exec(o.t, `SELECT queen.log_review_ranges_v1(partition_id, consumer_group)
		FROM (SELECT * FROM queen.log_consumers WHERE partition_id = queen.log_pid_v1($1) AND consumer_group = $2 FOR UPDATE) AS c`, m.PartitionID, o.group)
}

func TestTheLastPlaceIsFreedWhenTheLeaseOfAnOrderedMessageExpires(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{`{"maxRunning":1}`, `{"shareMaxRunning":1}`} {
		o := newOperator(t, `{}`)
		o.limit(limit)
		o.b.PushEach(t, o.queue, "p", 1)
		o.expire(o.next())
		require.Equal(t, 2, o.next().DeliveryAttempt)
	}
}

func TestAMessageThatIsAlwaysRetriedOrNeverEndsHoldsUpNoOtherOfItsBatch(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(operator, harness.Message){
		"retry":  func(o operator, m harness.Message) { o.ackAs("retry", m) },
		"expiry": operator.expire,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOperator(t, `{}`)
			o.pushUnordered("", 0, 5)
			var completed []harness.Message
			for pops := 0; len(completed) < 4; pops++ {
				require.Less(t, pops, 10, "only %v are completed", dataOf(completed))
				for _, m := range o.b.Pop(t, o.queue, o.query("batch=5&wait=true&timeout=20000")).Messages {
					if m.Offset == 1 {
						end(o, m)
						break
					}
					o.ackAs("completed", m)
					completed = append(completed, m)
				}
			}
			require.Equal(t, object{"pending": 1.0}, o.depth("pending"))
		})
	}
}

func TestABatchOfUnorderedMessagesWhoseLeasesKeepExpiringIsStuck(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("p", 0, 5)
	for attempt := 1; attempt <= 3; attempt++ {
		var got []harness.Message
		for len(got) < 5 {
			got = append(got, o.b.Pop(t, o.queue, o.query("batch=5&wait=true&timeout=20000")).Messages...)
		}
		for _, m := range got {
			require.Equal(t, attempt, m.DeliveryAttempt)
			o.expire(m)
		}
	}
	require.Contains(t, o.states(""), "p expiring")
}

func TestNoAckOfAWholeBatchCoversMessagesThatWereHandedBack(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("", 0, 4)
	got := o.b.Pop(t, o.queue, o.query("batch=4"))
	require.Equal(t, "shortened", o.shorten(got.Messages[1]))
	operations := []any{harness.PushOp(harness.Item{Queue: o.queue + "-out", Payload: 1})}
	for _, a := range got.Acks("completed") {
		a.ConsumerGroup = o.group
		operations = append(operations, harness.AckOp(a))
	}
	for range o.b.Each { // only the broker of the pop knows the batch
		require.False(t, o.b.Transact(t, harness.Transaction{Operations: operations}).Success)
	}
	var accepted []bool
	for _, r := range o.b.Ack(t, o.group, got.Acks("completed")...) {
		accepted = append(accepted, r.Success)
	}
	require.Equal(t, []bool{true, true, false, false}, accepted)
	require.Equal(t, numbers(2, 4), dataOf(o.popUpTo(2)))
}

// A renewal that has waited for a lock extends the leases that were live when it began.
func TestALeaseThatIsRenewedAfterItsReviewIsNotTakenOver(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("p", 0, 1)
	m := o.next()
	expireLease(t, o.b.DB, m)
	o.review(m, 0)
	o.b.DB.Exec(t, `UPDATE queen.log_consumers SET lease_expires_at = now() + INTERVAL '1 hour' WHERE worker_id = $1`, m.LeaseID)
	o.b.PopPartition(t, o.queue, "p", o.query("batch=1")).RequireEmpty(t)
	o.expire(m)
	require.Equal(t, "0", string(o.next().Data))
}

func TestAnAckForADeletedRangeHasLostItsLease(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("p", 0, 1)
	m := o.next()
	o.do("p", "seek", `{"toStart":true}`)
	for _, status := range []string{"completed", "failed", "dlq"} {
		require.Equal(t, "lease_lost", o.b.Ack(t, o.group, m.Ack(status))[0].Code, status)
	}
}

func TestALateFailureOfAnUnorderedMessageBecomesADeadLetter(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("p", 0, 6)
	got := o.b.Pop(t, o.queue, o.query("batch=6&partitions=3")).Messages
	o.ackAs("completed", got[1], got[3], got[5])
	for range 2 {
		o.review(got[0], time.Minute)
	}
	for _, i := range []int{0, 2, 4} {
		o.b.Ack(t, o.group, got[i].Ack("failed"))
	}
	require.Len(t, o.b.DLQ(t, o.queue, ""), 3)
}

func TestTheLargestUnorderedBatchIsOneRange(t *testing.T) {
	t.Parallel()
	o := newOperator(t, `{}`)
	o.pushUnordered("p", 0, 3)
	res := o.b.Get(t, harness.PopPath(o.queue, o.query("batch=3&partitions=3&unorderedBatch=2147483647&wait=true")))
	require.Equal(t, http.StatusOK, res.Status, res)
	require.Subset(t, res.Object(t), object{"partitionsClaimed": 1.0})
}
