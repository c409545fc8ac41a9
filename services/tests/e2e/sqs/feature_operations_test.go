package sqs_test

import (
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestBothPurgesRemoveMessagesInEveryState(t *testing.T) {
	t.Parallel()
	s := shared(t)
	for name, purge := range map[string]func(*testing.T, queue){
		"SQS":    func(t *testing.T, q queue) { q.purge(t) },
		"native": func(t *testing.T, q queue) { s.operate(t, "/api/v1/resources/queues/"+q.name+"/purge", `{}`) },
	} {
		t.Run(name+"/standard", func(t *testing.T) {
			t.Parallel()
			q := s.api.standard(t, nil)
			q.send(t, numbered("old", 12)...)
			q.sendWith(t, sqs.SendMessageInput{MessageBody: new("delayed"), DelaySeconds: 900})
			held := q.await(t, 1)[0]
			require.Equal(t, counts{visible: 11, inFlight: 1, delayed: 1}, q.counts(t))
			purge(t, q)
			require.Zero(t, q.counts(t))
			s.RequireNone(t, harness.PopPath(q.name, "consumerGroup=audit&subscriptionMode=all"))
			q.send(t, "new")
			requireCode(t, "InvalidParameterValue", q.tryChange(t, held, 0))
			q.delete(t, held)
			require.Equal(t, []string{"new"}, bodiesOf(q.receiveAll(t)))
		})
		t.Run(name+"/FIFO", func(t *testing.T) {
			t.Parallel()
			q := s.api.fifo(t, nil)
			in := sqs.SendMessageInput{MessageBody: new("first"), MessageGroupId: new("g"), MessageDeduplicationId: new("same")}
			q.sendWith(t, in)
			q.sendGroup(t, "g", "behind")
			q.await(t, 1)
			purge(t, q)
			q.sendWith(t, in)
			require.Equal(t, []string{"first"}, bodiesOf(q.receiveAll(t)), "the group is free, and the deduplication id is forgotten")
		})
	}
}

func TestANativePurgeOfOneGroupLeavesTheOthers(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.fifo(t, nil)
	kept := sqs.SendMessageInput{MessageBody: new("kept"), MessageGroupId: new("b"), MessageDeduplicationId: new("same")}
	q.sendGroup(t, "a", "purged")
	q.sendWith(t, kept)
	s.operate(t, "/api/v1/resources/queues/"+q.name+"/purge", `{"partition":"a"}`)
	q.sendWith(t, kept)
	require.Equal(t, []string{"kept"}, bodiesOf(q.receiveAll(t)))
}

func TestASeekReplaysAndResetsEveryMessage(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.standard(t, nil)
	q.send(t, "a", "b")
	q.sendWith(t, sqs.SendMessageInput{MessageBody: new("delayed"), DelaySeconds: 900})
	before := q.await(t, 2)
	q.delete(t, before[0])

	s.operate(t, q.groupRoute()+"/seek", `{"toStart":true}`)
	require.Equal(t, counts{visible: 3}, q.counts(t))
	replayed := q.await(t, 3)
	require.ElementsMatch(t, []string{"a", "b", "delayed"}, bodiesOf(replayed))
	for _, m := range replayed {
		require.Equal(t, "1", m.Attributes["ApproximateReceiveCount"])
	}
	q.delete(t, before...)
	require.Equal(t, counts{inFlight: 3}, q.counts(t), "a handle from before the seek deletes nothing")

	q.send(t, "skipped")
	s.operate(t, q.groupRoute()+"/seek", `{"toEnd":true}`)
	require.Zero(t, q.counts(t))
	q.send(t, "next")
	require.Equal(t, []string{"next"}, bodiesOf(q.receiveAll(t)))
}

func TestASeekInOneGroupKeepsItsOrder(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q, bodies := s.api.fifo(t, nil), numbered("m", 15)
	q.sendGroup(t, "other", "held")
	q.await(t, 1)
	q.sendGroup(t, "g", bodies...)
	q.delete(t, q.await(t, 10)[:8]...)
	got := q.waitFor(t, func() { s.operate(t, q.groupRoute()+"/partitions/g/seek", `{"offset":3}`) })
	require.Equal(t, bodies[3:13], bodiesOf(got))
	require.Empty(t, q.receive(t, 10))
	q.delete(t, got...)
	require.Equal(t, bodies[13:], bodiesOf(q.receiveAll(t)))
}

func TestAPauseStopsOnlyReceives(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.standard(t, nil)
	q.send(t, "held", "held")
	held := q.await(t, 2)
	s.operate(t, q.groupRoute()+"/pause", "")
	q.send(t, "new")
	q.delete(t, held[0])
	q.release(t, held[1])
	require.Empty(t, q.receive(t, 10))
	got := q.waitFor(t, func() { s.operate(t, q.groupRoute()+"/resume", "") })
	require.ElementsMatch(t, []string{"held", "new"}, bodiesOf(got))
}

func TestAPausedPartitionDoesNotHoldUpTheOthers(t *testing.T) {
	t.Parallel()
	s := shared(t)
	for _, q := range []queue{s.api.standard(t, nil), s.api.fifo(t, nil)} {
		s.PushEach(t, q.name, "paused", 30)
		s.operate(t, q.groupRoute()+"/partitions/paused/pause", "")
		s.PushQueued(t, harness.Item{Queue: q.name, Partition: "free", Payload: true})
		require.Equal(t, []string{"true"}, bodiesOf(q.receive(t, 1)))
		got := q.waitFor(t, func() { s.operate(t, q.groupRoute()+"/partitions/paused/resume", "") })
		require.Equal(t, numbered("", 10), bodiesOf(got))
	}
}

func TestDeletingTheGroupLeavesANativeQueue(t *testing.T) {
	t.Parallel()
	s := shared(t)
	q := s.api.standard(t, attrs{"MaximumMessageSize": "1024"})
	q.send(t, "a", "b")
	q.await(t, 1)
	res := s.Delete(t, q.groupRoute())
	require.Equal(t, http.StatusOK, res.Status, res)
	q.requireGone(t)

	s.PushEach(t, q.name, "p", 1)
	require.Zero(t, harness.Value[int](t, s.DB, `SELECT count(*) FROM queen.sqs_messages WHERE partition_id IN `+partitionsOfQueue, q.name))
	require.ElementsMatch(t, []string{`"a"`, `"b"`, "0"}, s.readNatively(t, q, 3).Payloads())

	q = s.api.create(t, q.name, nil)
	require.Equal(t, "1048576", q.attributes(t)["MaximumMessageSize"])
	require.ElementsMatch(t, []string{"a", "b", "0"}, bodiesOf(q.receiveAll(t)))
}
