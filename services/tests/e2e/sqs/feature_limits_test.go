package sqs_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestAQueueAtMaxSizeThrottlesSendsButTakesDeadLetters(t *testing.T) {
	t.Parallel()
	s := shared(t)
	full := s.on(t, 0).standard(t, nil)
	full.send(t, numbered("m", 6)...)
	s.Each[0].Configure(t, full.name, `{"maxSize":5}`)
	stored := 6
	harness.Eventually(t, timeout, "the queue is full", func() bool {
		err := full.sendError(t, "more")
		if err == nil {
			stored++
			return false
		}
		requireCode(t, "RequestThrottled", err)
		return true
	})
	source := full.api.standard(t, redriveTo(full, 1))
	source.send(t, "dead")
	source.release(t, source.await(t, 1)...)
	require.Empty(t, source.receive(t, 1))
	require.Equal(t, counts{visible: stored + 1}, full.counts(t))

	full.delete(t, full.receiveAll(t)...)
	harness.Eventually(t, timeout, "the queue has room", func() bool { return full.sendError(t, "more") == nil })
}

// A spooled send could return no sequence number and find no duplicate, so only native pushes use the spool.
func TestMaintenanceAndOutagesOnABrokerWithASpool(t *testing.T) { //nolint:tparallel // each subtest changes the whole broker
	t.Parallel()
	s := start(t, options{Setup: harness.Setup{Brokers: 1, Spool: true, Proxy: true}})
	const maintenance, on, off = "/api/v1/system/maintenance", `{"enabled":true}`, `{"enabled":false}`
	t.Run("pop maintenance", func(t *testing.T) {
		q := s.api.standard(t, nil)
		q.send(t, "held")
		held := q.await(t, 1)
		s.operate(t, maintenance+"/pop", on)
		q.send(t, "during")
		q.delete(t, held...)
		require.Empty(t, q.receive(t, 1))
		require.Equal(t, counts{visible: 1}, q.counts(t))
		require.Equal(t, []string{"during"}, bodiesOf(q.waitFor(t, func() { s.operate(t, maintenance+"/pop", off) })))
	})
	t.Run("push maintenance", func(t *testing.T) {
		q := s.api.standard(t, nil)
		q.send(t, "before")
		s.operate(t, maintenance, on)
		requireUnavailable(t, q.sendError(t, "rejected"))
		require.Equal(t, "buffered", s.Push(t, harness.Item{Queue: q.name, Payload: 1})[0].Status)
		q.delete(t, q.await(t, 1)...)
		require.Equal(t, []string{"1"}, bodiesOf(q.waitFor(t, func() { s.operate(t, maintenance, off) })))
		q.send(t, "after")
		require.Equal(t, []string{"after"}, bodiesOf(q.receiveAll(t)))
	})
	t.Run("database outage", s.outageRejectsEveryCall)
}

func (s *stack) outageRejectsEveryCall(t *testing.T) {
	q := s.api.standard(t, nil)
	q.send(t, "held")
	held := q.await(t, 1)[0]
	s.Proxy.Cut()
	requireUnavailable(t, q.sendError(t, "rejected"), q.receiveError(t), q.tryDelete(t, held), q.tryChange(t, held, 0))
	requireUnavailable(t, queue{api: s.api, name: "unknown"}.lookupError(t))
	require.Equal(t, "buffered", s.Push(t, harness.Item{Queue: q.name, Payload: 1})[0].Status)

	s.Proxy.Heal()
	harness.Eventually(t, timeout, "the broker reconnects", func() bool { return q.tryChange(t, held, 0) == nil })
	require.ElementsMatch(t, []string{"held", "1"}, bodiesOf(q.await(t, 2)))
	require.Equal(t, counts{inFlight: 2}, q.counts(t))
}

func TestReceivesAreEmptyAtTheLimitOfMessagesInFlight(t *testing.T) {
	longtest.Skip(t)
	const limit, excess = 120_000, 10_000
	s := start(t, options{Setup: harness.Setup{Brokers: 1}})
	q := s.api.standard(t, nil)
	for _, partition := range numbered("p", (limit+excess)/100) {
		s.PushTogether(t, q.name, partition, 100)
	}
	held := q.receiveAll(t)
	t.Logf("%d messages are in flight", len(held))
	require.GreaterOrEqual(t, len(held), limit)
	require.Less(t, len(held), limit+excess)
	q.send(t, "sends go on")
	require.Equal(t, counts{visible: limit + excess + 1 - len(held), inFlight: len(held)}, q.counts(t))

	other := s.api.standard(t, nil)
	other.send(t, "the limit is per queue")
	other.await(t, 1)
	q.delete(t, held[limit-10:]...)
	q.await(t, 10)
}
