package sqs_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"
)

func TestSQSConsumersDoNotGetAReplayForANativeGroup(t *testing.T) {
	t.Parallel()
	s := shared(t)
	for _, q := range []queue{s.api.standard(t, nil), s.api.fifo(t, nil)} {
		s.PushTogether(t, q.name, "p", 1)
		s.AckOK(t, "native", s.Pop(t, q.name, "consumerGroup=native&subscriptionMode=all&wait=true").Acks("dlq")...)
		first := q.await(t, 1)
		require.Equal(t, http.StatusOK, s.Post(t, "/api/v1/dlq/redrive", fmt.Sprintf(`{"queue":%q,"onlyGroup":true}`, q.name)).Status)
		require.Equal(t, counts{inFlight: 1}, q.counts(t))
		s.PushEach(t, q.name, "p", 1)
		require.Equal(t, counts{visible: 1, inFlight: 1}, q.counts(t))
		assertMembers(t, s.Get(t, q.groupRoute()+"/cursors"), "cursors", `{"pending":2}`)
		assertMembers(t, s.Get(t, "/api/v1/resources/queues/"+q.name), "totals", `{"total":3,"completed":0}`)

		q.delete(t, first...)
		q.delete(t, q.await(t, 1)...)
		require.Empty(t, q.receive(t, 10))
		require.Equal(t, http.StatusOK, s.Post(t, q.groupRoute()+"/seek", `{"toStart":true}`).Status)
		require.Equal(t, counts{visible: 2}, q.counts(t))
		for range 2 {
			q.delete(t, q.await(t, 1)...)
		}
		require.Equal(t, counts{}, q.counts(t))
		require.Len(t, s.Pop(t, q.name, "consumerGroup=native&batch=10&wait=true").Messages, 2)
	}
}

func TestNativeGroupsDoNotGetWhatAMoveTaskReturns(t *testing.T) {
	t.Parallel()
	s := shared(t)
	dead, bodies := s.api.standard(t, nil), numbered("", 20)
	source := dead.newSource(t, bodies...)
	dead.startMove(t, sqs.StartMessageMoveTaskInput{})
	dead.awaitMove(t, "COMPLETED")
	require.ElementsMatch(t, bodies, bodiesOf(source.receiveAll(t)))
	native := s.Pop(t, source.name, "consumerGroup=native&subscriptionMode=all&batch=100&partitions=100&wait=true")
	require.Len(t, native.Messages, len(bodies))
	s.AckOK(t, "native", native.Acks("completed")...)
	require.Empty(t, s.Pop(t, source.name, "consumerGroup=native").Messages)
}

func TestAnSQSQueueGetsTheDefaultsBelowItsAttributes(t *testing.T) {
	t.Parallel()
	s := start(t, options{})
	response := s.Put(t, "/api/v1/queue-defaults", `{"options":{"maxDeliveries":5,"retentionEnabled":true,"retentionSeconds":7200}}`)
	require.Equal(t, http.StatusOK, response.Status, response)
	plain, named := s.api.standard(t, nil), s.api.standard(t, attrs{"MessageRetentionPeriod": "600"})
	require.Equal(t, "7200", plain.attributes(t)["MessageRetentionPeriod"])
	require.Equal(t, "600", named.attributes(t)["MessageRetentionPeriod"])
	assertMembers(t, s.Get(t, "/api/v1/resources/queues/"+named.name), "options", `{"maxDeliveries":5,"partitionIdleSeconds":900}`)
}
