package compat_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReleasedBrokersKeepToRateLimits(t *testing.T) {
	t.Parallel()
	eachRelease(t, 7, func(t *testing.T, released version) {
		old, b := brokersSideBySide(t, released)
		for queue, limits := range map[string]string{
			"group":     `{"ratePerSecond":0.0001,"burst":3}`,
			"partition": `{"partitionRatePerSecond":0.0001,"partitionBurst":3}`,
		} {
			old.PushTogether(t, queue, "p", 10)
			path := "/api/v1/consumer-groups/g/queues/" + queue + "/limits"
			require.Equal(t, http.StatusOK, b.Put(t, path, limits).Status)
			popped := pop(t, old, queue, "consumerGroup=g&batch=10")
			require.Len(t, popped.Messages, 3)
			old.AckOK(t, "g", popped.Acks("completed")...)
			require.Empty(t, old.Pop(t, queue, "consumerGroup=g&batch=10").Messages)
			require.Empty(t, old.PopPartition(t, queue, "p", "consumerGroup=g&batch=10").Messages)

			require.Equal(t, http.StatusOK, b.Delete(t, path).Status)
			require.Len(t, pop(t, old, queue, "consumerGroup=g&batch=10").Messages, 7)
		}
	})
}

func TestReleasedBrokersKeepTheOptionsOfFairShares(t *testing.T) {
	t.Parallel()
	eachRelease(t, 7, func(t *testing.T, released version) {
		old, b := brokersSideBySide(t, released)
		b.Configure(t, "q", `{"fairnessSeparator":"/","fairnessWeights":{"vip":10}}`)
		old.Configure(t, "q", `{"leaseTime":9}`)
		options := asObject(post(t, b, "/api/v1/configure", `{"queue":"q","mode":"merge"}`)["options"])
		require.Subset(t, options, object{"leaseTime": 9.0, "fairnessSeparator": "/", "fairnessWeights": object{"vip": 10.0}})
	})
}

func TestAWaitKnowsWhatAReleasedBrokerHasSkipped(t *testing.T) {
	t.Parallel()
	eachRelease(t, 7, func(t *testing.T, released version) {
		old, b := brokersSideBySide(t, released)
		const group = "/api/v1/consumer-groups/g/queues/q"
		old.PushTogether(t, "q", "p", 3)
		old.AckOK(t, "g", pop(t, old, "q", "consumerGroup=g&batch=1").Acks("completed")...)
		old.AckOK(t, "g", pop(t, old, "q", "consumerGroup=g&batch=1").Acks("dlq")...)
		post(t, old, group+"/seek", `{"toEnd":true}`)
		old.PushTogether(t, "q", "p", 1)
		for offset, state := range []string{"completed", "skipped", "skipped", "timeout"} {
			require.Equal(t, state, post(t, b, group+"/wait", fmt.Sprintf(`{"partition":"p","offset":%d,"timeout":0}`, offset))["state"], offset)
		}
	})
}
