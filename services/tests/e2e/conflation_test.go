package e2e_test

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const conflate = "consumerGroup=g&conflation=true"

// pushValue pushes one number to a partition.
func pushValue(t *testing.T, b *harness.Broker, q, partition string, n int) {
	t.Helper()
	b.PushQueued(t, harness.Item{Queue: q, Partition: partition, Payload: n})
}

func TestConflationDeliversTheNewestMessageAndThenLaterOnes(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 100)
	first := b.Pop(t, q, conflate)
	require.Equal(t, []string{"99"}, first.Payloads())
	require.Equal(t, int64(99), first.Messages[0].Offset)

	pushValue(t, b, q, "p", 100)
	pushValue(t, b, q, "p", 101)
	require.Equal(t, object{"success": true, "leaseReleased": true, "conflated": 99.0},
		part(ackResultOf(t, b, "batch", first.Messages[0], nil), "success", "leaseReleased", "conflated"))
	require.Equal(t, int64(99), b.DB.Committed(t, q, "p", "g"))
	require.Equal(t, []string{"101"}, b.Pop(t, q, conflate+"&wait=true").Payloads(), "pushed while the handler ran")
	require.Len(t, b.Pop(t, q, "consumerGroup=other").Messages, 102)
}

func TestConflationTakesOneMessageFromManyPartitions(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	var items []string
	for i := range 70 * 20 {
		items = append(items, fmt.Sprintf(`{"queue":%q,"partition":"p%d","payload":%d}`, q, i%70, i/70))
	}
	b.Post(t, "/api/v1/push", `{"items":[`+strings.Join(items, ",")+`]}`)
	for query, want := range map[string]int{"a": 64, "b&batch=5": 5} {
		got := b.Pop(t, q, "conflation=true&consumerGroup="+query).Payloads()
		require.Equal(t, strings.Fields(strings.Repeat("19 ", want)), got, query)
	}
}

func TestConflationStopsBeforeDelayedMessages(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"delayedProcessing":600}`)
	b.PushTogether(t, q, "p", 10)
	b.DB.Exec(t, `UPDATE queen.log_segments SET created_at = created_at - interval '1 hour' WHERE partition_id = $1`, b.DB.PartitionID(t, q, "p"))
	b.PushTogether(t, q, "p", 5)
	p := b.PopPartition(t, q, "p", conflate)
	require.Equal(t, []string{"9"}, p.Payloads())
	b.AckOK(t, "g", p.Acks("completed")...)
	require.Empty(t, b.PopPartition(t, q, "p", conflate).Messages)
	require.Equal(t, int64(9), b.DB.Committed(t, q, "p", "g"))
}

// requirePolicyResponse pops and checks the number of messages and the members about conflation.
func requirePolicyResponse(t *testing.T, b *harness.Broker, path string, messages int, conflation, conflict bool) harness.Popped {
	t.Helper()
	p, err := b.TryPop(t.Context(), path)
	require.NoError(t, err)
	require.Len(t, p.Messages, messages, path)
	if messages == 0 && !conflation && !conflict {
		require.Equal(t, http.StatusNoContent, p.Status, path)
		return p
	}
	require.Equal(t, http.StatusOK, p.Status, path)
	body := p.Object(t)
	require.NotNil(t, body["messages"], path)
	for key, want := range map[string]bool{"conflation": conflation, "conflationConflict": conflict} {
		value, present := body[key]
		require.Equal(t, want, present, "%s in %s", key, path)
		require.NotEqual(t, false, value, "%s in %s", key, path)
	}
	return p
}

//nolint:tparallel // the cases share the brokers' counters and their maintenance mode
func TestConflationPolicyOnTwoBrokers(t *testing.T) {
	t.Parallel()
	one := harness.StartOne(t)
	two := one.Sibling(t)
	routes := func(q string) []string {
		return []string{harness.PopPath(q, ""), harness.PopPartitionPath(q, "p", ""), "/api/v1/pop?namespace=" + q + "&"}
	}

	t.Run("the stored policy decides", func(t *testing.T) {
		for route := range routes("") {
			for _, stored := range []bool{false, true} {
				q := queueName(t)
				one.PushTogether(t, q, "p", 3)
				path, messages := routes(q)[route]+"consumerGroup=g", map[bool]int{false: 3, true: 1}[stored]
				p := requirePolicyResponse(t, one, path+map[bool]string{true: "&conflation=true"}[stored], messages, stored, false)
				for _, asked := range []string{"", "&conflation=false", "&conflation=true"} {
					conflict := asked == "&conflation="+strconv.FormatBool(!stored)
					one.AckOK(t, "g", p.Acks("completed")...)
					for _, b := range []*harness.Broker{one, two} {
						requirePolicyResponse(t, b, path+asked, 0, stored, conflict)
						requirePolicyResponse(t, b, path+asked+"&wait=true&timeout=1", 0, stored, conflict)
					}
					two.PushTogether(t, q, "p", 3)
					p = requirePolicyResponse(t, two, path+asked+"&wait=true", messages, stored, conflict)
					two.AckOK(t, "g", p.Acks("completed")...)
					one.PushTogether(t, q, "p", 3)
					p = requirePolicyResponse(t, one, path+asked+"&wait=true", messages, stored, conflict)
				}
				if stored {
					a := two.Get(t, path+"&autoAck=true")
					require.Equal(t, http.StatusBadRequest, a.Status, a)
					require.Contains(t, a.ErrorText(t), "conflation")
				}
			}
		}
		require.InDelta(t, 3*2*3, one.Metric(t, "queen_pop_conflation_conflicts_total"), 0)
		require.Contains(t, one.Log(), "conflicts with the stored policy")
	})

	t.Run("deleting the group ends its policy", func(t *testing.T) {
		q := queueName(t)
		path := harness.PopPath(q, "consumerGroup=g")
		for _, b := range []*harness.Broker{one, two} {
			requirePolicyResponse(t, b, path+"&conflation=true", 0, true, false)
		}
		for i, conflates := range []bool{false, true} {
			require.Equal(t, http.StatusOK, one.Delete(t, "/api/v1/consumer-groups/g/queues/"+q+"?deleteMetadata=true").Status)
			requirePolicyResponse(t, one, path+"&subscriptionMode=new&conflation="+strconv.FormatBool(conflates), 0, conflates, false)
			two.PushTogether(t, q, "p"+strconv.Itoa(i), 3)
			requirePolicyResponse(t, two, path+"&wait=true", map[bool]int{false: 3, true: 1}[conflates], conflates, false)
		}
	})

	t.Run("discovery over queues with different policies", func(t *testing.T) {
		ns := queueName(t)
		requirePolicyResponse(t, one, harness.PopPartitionPath(ns+".newest", "p", conflate), 0, true, false)
		one.PushTogether(t, ns+".newest", "p", 3)
		one.PushTogether(t, ns+".all", "p", 3)
		path := "/api/v1/pop?consumerGroup=g&partitions=2&namespace=" + ns
		requirePolicyResponse(t, two, path, 4, false, false)
		requirePolicyResponse(t, two, path+"&conflation=true", 0, false, true)
		requirePolicyResponse(t, two, path+"&conflation=false", 0, false, true)
	})

	t.Run("pop maintenance", func(t *testing.T) {
		const paused = `{"success":true,"messages":[],"paused":true,"conflation":true}`
		q := queueName(t)
		w := park(t.Context(), one, harness.PopPath(q, conflate+"&wait=true"))
		harness.Eventually(t, time.Minute, "the pop is parked", func() bool { return one.Metric(t, "queen_pop_parked") == 1 })
		require.Equal(t, http.StatusOK, one.Post(t, "/api/v1/system/maintenance/pop", `{"enabled":true}`).Status)
		require.JSONEq(t, paused, string(w.wait(t).Body))
		for _, path := range routes(q) {
			require.JSONEq(t, paused, string(one.Get(t, path+conflate).Body))
			require.Equal(t, http.StatusNoContent, one.Get(t, path+"consumerGroup=g").Status)
		}
	})
}
