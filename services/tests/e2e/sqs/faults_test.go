package sqs_test

import (
	"context"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestALockedGroupHoldsUpOnlyItsOwnRequests(t *testing.T) {
	t.Parallel()
	s := start(t, options{})
	q := s.api.fifo(t, nil)
	q.sendGroup(t, "held", "first")
	first := q.await(t, 1)[0]
	tx, err := s.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.Background()) }()
	_, err = tx.Exec(t.Context(), `SELECT FROM queen.log_partitions, queen.log_consumers FOR UPDATE`)
	require.NoError(t, err)

	var held errgroup.Group
	held.Go(func() error { return q.tryDelete(t, first) })
	held.Go(func() error {
		_, err := q.trySend(t, sqs.SendMessageInput{MessageBody: new("second"), MessageGroupId: new("held"), MessageDeduplicationId: new("second")})
		return err
	})
	attempts := map[string]bool{}
	harness.Eventually(t, timeout, "a request has timed out and is repeated", func() bool {
		for _, began := range harness.Value[[]string](t, s.DB,
			`SELECT ARRAY(SELECT query_start::TEXT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock')`) {
			attempts[began] = true
		}
		return len(attempts) > 2
	})
	q.sendGroup(t, "free", "other")
	q.delete(t, q.await(t, 1)...)

	require.NoError(t, tx.Rollback(t.Context()))
	require.NoError(t, held.Wait())
	require.Equal(t, []string{"second"}, bodiesOf(q.await(t, 1)))
	require.Equal(t, counts{inFlight: 1}, q.counts(t))
}

func TestADamagedSegmentHoldsUpOnlyItsGroup(t *testing.T) {
	t.Parallel()
	s := start(t, options{})
	q := s.api.fifo(t, nil)
	q.sendGroup(t, "a", "damaged")
	s.DB.Exec(t, `UPDATE queen.log_segments SET blob = 'damaged'`)
	_, err := s.api.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: &q.url})
	requireCode(t, "InternalFailure", err)

	s.DB.Exec(t, `UPDATE queen.sqs_messages SET visible_at = now()`)
	q.sendGroup(t, "a", "behind")
	q.sendGroup(t, "b", "intact")
	require.Equal(t, []string{"intact"}, bodiesOf(q.receive(t, 10)))
}

func TestAMoveTaskLeavesOnlyDamagedMessagesAndTheRestOfTheirGroup(t *testing.T) {
	t.Parallel()
	s := start(t, options{})
	for name, c := range map[string]struct {
		body string
		rate int32
	}{
		"in one step":               {"x", 500},
		"in a step each":            {"x", 1},
		"too large to load at once": {strings.Repeat("x", 1<<20), 500},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dead := s.api.fifo(t, nil)
			target := s.api.fifo(t, redriveTo(dead, 5))
			for _, body := range []string{"before", c.body, "behind"} {
				dead.sendGroup(t, "a", body)
			}
			dead.sendGroup(t, "b", "intact")
			s.DB.Exec(t, `UPDATE queen.log_segments SET blob = substr(blob, 1, length(blob) - 8)
				WHERE base_offset = 1 AND partition_id IN `+partitionsOfQueue, dead.name)

			dead.startMove(t, sqs.StartMessageMoveTaskInput{DestinationArn: &target.arn, MaxNumberOfMessagesPerSecond: &c.rate})
			require.Contains(t, *dead.awaitMove(t, "FAILED").FailureReason, "damaged")
			require.Equal(t, counts{visible: 2}, dead.counts(t))
			require.ElementsMatch(t, []string{"before", "intact"}, bodiesOf(target.await(t, 2)))
		})
	}
}

func TestAnotherBrokerFinishesAMoveTaskThatWasKilledInAStep(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Brokers: 1}})
	dead, bodies := s.api.standard(t, nil), numbered("", 150)
	source := dead.newSource(t, bodies...)
	tx, err := s.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.Background()) }()
	_, err = tx.Exec(t.Context(), `SELECT FROM queen.log_consumers FOR UPDATE`)
	require.NoError(t, err)

	dead.startMove(t, sqs.StartMessageMoveTaskInput{})
	dead.awaitCounts(t, counts{visible: 50, inFlight: 100})
	s.Kill()
	_, err = tx.Exec(t.Context(), `UPDATE queen.sqs_messages SET visible_at = now(); UPDATE queen.sqs_move_tasks SET next_at = now()`)
	require.NoError(t, err)
	require.NoError(t, tx.Commit(t.Context()))
	s.Restart(t)

	require.EqualValues(t, len(bodies), dead.awaitMove(t, "COMPLETED").ApproximateNumberOfMessagesMoved)
	require.ElementsMatch(t, bodies, bodiesOf(source.receiveAll(t)))
	require.Zero(t, dead.counts(t))
}

func TestWaitingReceivesShareTheLimitOfParkedPops(t *testing.T) {
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Brokers: 1, Env: []string{"QUEEN_MAX_PARKED_POPS=8"}}})
	q := s.api.standard(t, nil)
	finish := s.startPolls(t.Context(), t, q, 2)
	_, err := s.api.ReceiveMessage(t.Context(), &sqs.ReceiveMessageInput{QueueUrl: &q.url, WaitTimeSeconds: 20})
	requireUnavailable(t, err)
	require.Empty(t, q.receive(t, 1), "a receive that does not wait")

	q.send(t, "a", "b")
	messages, err := finish()
	require.NoError(t, err)
	require.Len(t, messages, 2)
}
