package sqs_test

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The standby misses some commits, and the new primary then gives their offsets to other messages.
func TestQueuesFollowAFailoverThatTakesCommitsBack(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.Asynchronous)
	s := start(t, options{Setup: harness.Setup{Database: pair.DB, Brokers: 2}})
	jobs, orders := s.api.standard(t, nil), s.api.fifo(t, attrs{"ContentBasedDeduplication": "true"})
	order := func(body string) {
		orders.sendWith(t, sqs.SendMessageInput{MessageBody: &body, MessageGroupId: new("g")})
	}
	jobs.send(t, "held")
	held := jobs.await(t, 1)
	jobs.send(t, "restored")
	order("kept")
	orders.delete(t, orders.await(t, 1)...)
	pair.Second.CatchUp(t)
	pair.Second.Stop(t)

	jobs.delete(t, jobs.await(t, 1)...)
	jobs.set(t, attrs{"VisibilityTimeout": "0"})
	order("lost")
	stale := orders.await(t, 1)
	lostQueue := s.api.standard(t, nil)
	lostQueue.send(t, "lost")
	pair.First.Kill(t)
	pair.Second.Start(t)
	pair.Second.Promote(t)
	for i, b := range s.Each {
		harness.Eventually(t, timeout, "the broker uses the new primary", func() bool {
			return jobs.via(s.on(t, i)).lookupError(t) == nil && b.Metric(t, "queen_db_changes_total") > 0
		})
		lostQueue.via(s.on(t, i)).requireGone(t)
	}

	require.Equal(t, []string{"restored"}, bodiesOf(jobs.await(t, 1)))
	jobs.delete(t, held...)
	require.Equal(t, counts{inFlight: 1}, jobs.counts(t))
	for _, body := range []string{"kept", "new", "lost"} {
		order(body)
	}
	require.Equal(t, []string{"new", "lost"}, bodiesOf(orders.await(t, 2)))
	orders.delete(t, stale...)
	require.Equal(t, counts{inFlight: 2}, orders.counts(t), "the handle of a lost message deletes no other")
}

// Both cells have the rows of both tenants.
func TestQueuesAndMoveTasksFollowTheirTenantInASplit(t *testing.T) {
	t.Parallel()
	from := harness.StartPrimary(t)
	to := from.AddStandby(t)
	moves, stays := uuid.NewString(), uuid.NewString()
	startCell := func(n *harness.Node) *stack {
		return start(t, options{Setup: harness.Setup{Database: n.DB, Brokers: 1}, Tenants: []string{moves, stays}})
	}
	oldCell := startCell(from)
	other, dead := oldCell.as(t, tenantKey(stays)).standard(t, nil), oldCell.as(t, tenantKey(moves)).fifo(t, nil)
	other.send(t, "stays")
	target := dead.api.fifo(t, redriveTo(dead, 5))
	dead.sendGroup(t, "g", "held", "a", "b")
	held := dead.await(t, 1)[0]
	dead.startMove(t, sqs.StartMessageMoveTaskInput{DestinationArn: &target.arn})

	harness.StartSplit(t, "--from", from.DB.OwnerURL(), "--to", to.DB.OwnerURL(), "--tenant", moves, "--max-lag=1m", "--timeout=1m").RequireExit(t, 0)
	newCell := startCell(to)
	requireUnavailable(t, dead.tryDelete(t, held), dead.receiveError(t), other.via(newCell.as(t, tenantKey(stays))).receiveError(t))
	require.Equal(t, []string{"stays"}, bodiesOf(other.await(t, 1)))

	dead = dead.via(newCell.as(t, tenantKey(moves)))
	dead.delete(t, held)
	to.DB.Exec(t, `UPDATE queen.sqs_move_tasks SET next_at = now() WHERE next_at IS NOT NULL`) // the split may have interrupted a step
	dead.awaitMove(t, "COMPLETED")
	require.Equal(t, []string{"a", "b"}, bodiesOf(target.via(dead.api).await(t, 2)))
}
