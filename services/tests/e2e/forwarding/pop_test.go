package forwarding_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// No hint arrives, so only the forwarded calls can tell the preferred broker about a change.
//
//nolint:tparallel // the cases read the counters of one cluster
func TestAClientSeesItsOwnChangesInItsNextPop(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{Env: []string{"QUEEN_SYNC_DEAD_THRESHOLD_MS=60000"}})
	c.network.DropHints()
	b := c.entry
	for name, row := range map[string]struct {
		// leased leaves message 0 leased and message 1 pending. Otherwise both are completed.
		leased bool
		change func(t *testing.T, q string, first harness.Popped)
		query  string
		want   []string
	}{
		"large push": {want: numbers(2, 72), change: func(t *testing.T, q string, _ harness.Popped) { b.PushQueued(t, items(q, 2, 72)...) }},
		"transaction": {want: numbers(2, 3), change: func(t *testing.T, q string, _ harness.Popped) {
			b.Commit(t, harness.Transaction{Operations: []any{harness.PushOp(items(q, 2, 3)...)}})
		}},
		"seek": {want: numbers(0, 2), change: func(t *testing.T, q string, _ harness.Popped) {
			require.Equal(t, http.StatusOK, b.Post(t, "/api/v1/consumer-groups/g/queues/"+q+"/seek", `{"timestamp":"2020-01-01"}`).Status)
		}},
		"ack":  {leased: true, want: numbers(1, 2), change: func(t *testing.T, _ string, p harness.Popped) { b.AckOK(t, "g", p.Acks("completed")...) }},
		"nack": {leased: true, want: numbers(0, 2), change: func(t *testing.T, _ string, p harness.Popped) { b.AckOK(t, "g", p.Acks("failed")...) }},
		"ack in a transaction": {leased: true, want: numbers(1, 2), change: func(t *testing.T, _ string, p harness.Popped) {
			ack := p.Messages[0].Ack("completed")
			ack.ConsumerGroup = "g"
			b.Commit(t, harness.Transaction{Operations: []any{harness.AckOp(ack)}})
		}},
		"forwarded push before a local pop": {query: "&autoAck=true", want: numbers(2, 3), change: func(t *testing.T, q string, _ harness.Popped) { c.push(t, q, 2, 3) }},
	} {
		t.Run(name, func(t *testing.T) {
			q := c.queue(t, `{}`)
			c.push(t, q, 0, 2)
			first := c.pop(t, q, "&batch=1")
			if !row.leased {
				c.complete(t, q, first, 0, 1)
				c.complete(t, q, c.pop(t, q, ""), 1, 2)
			}
			for range 3 { // the hot list learns that nothing is ready
				b.RequireNone(t, harness.PopPath(q, group+row.query))
			}
			row.change(t, q, first)
			require.Equal(t, row.want, c.startPop(t.Context(), q, row.query)(t).Payloads())
		})
	}
}

func TestAWaitingPopStaysWhereItArrived(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{Brokers: 3})
	q := c.queue(t, `{}`)
	park := func() func(*testing.T) harness.Popped {
		// The client gives up first, so the pop cannot end by its timeout.
		response := c.startPop(t.Context(), q, "&wait=true&timeout=120000")
		harness.Eventually(t, timeout, "the pop is parked", func() bool { return c.entry.Metric(t, "queen_pop_parked") == 1 })
		require.Zero(t, c.preferred.Metric(t, "queen_pop_parked"))
		return response
	}
	n := 0
	for _, producer := range c.brokers {
		for _, size := range []int{1, 70} {
			response := park()
			c.forwards(t, claim, func() {
				producer.PushQueued(t, items(q, n, n+size)...)
				c.complete(t, q, response(t), n, n+size)
			})
			n += size
		}
	}

	t.Log("it outlasts the preferred broker")
	response := park()
	c.preferred.Terminate(t)
	c.entry.PushQueued(t, items(q, n, n+1)...)
	c.complete(t, q, response(t), n, n+1)
	c.heal(t)

	t.Log("it ends when its own broker stops")
	response = park()
	c.entry.Terminate(t)
	response(t).RequireEmpty(t)
	c.heal(t)

	t.Log("it ends at pop maintenance")
	response = park()
	require.Equal(t, http.StatusOK, c.preferred.Post(t, "/api/v1/system/maintenance/pop", `{"enabled":true}`).Status)
	require.Empty(t, response(t).Messages)
}

func TestAForwardedPopGetsTheResponseOfALocalOne(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	for query, messages := range map[string]int{
		"&partitions=0":                     30,
		"&partitions=0&autoAck=true" + wait: 30,
		"&conflation=true":                  10,
		"&conflation=true" + wait:           10,
		"&autopilot=true":                   30,
		"&autopilot=true&batch=50" + wait:   30,
	} {
		q := c.queue(t, `{}`)
		batch := items(q, 0, 30)
		for i := range batch {
			batch[i].Partition, batch[i].Headers = fmt.Sprint(i%10), map[string]string{"n": fmt.Sprint(i)}
		}
		c.forwards(t, push, func() { c.entry.PushQueued(t, batch...) })
		local, forwarded := c.preferred.Pop(t, q, "consumerGroup=local&subscriptionMode=all&leaseSeconds=3600"+query), c.pop(t, q, query)
		require.Len(t, forwarded.Messages, messages, query)
		require.JSONEq(t, fmt.Sprintf(`{"n":"%s"}`, forwarded.Messages[0].Data), string(forwarded.Messages[0].Headers))
		require.Equal(t, normalized(t, local), normalized(t, forwarded), query)
		if forwarded.LeaseID != "" {
			c.entry.AckOK(t, "g", forwarded.Acks("completed")...)
		}
		require.EqualValues(t, 2, c.entry.DB.Committed(t, q, "0", "g"), query)
	}
}

// normalized returns a response without what depends on the group, the lease or the order of partitions.
func normalized(t *testing.T, popped harness.Popped) map[string]any {
	t.Helper()
	strip := func(object map[string]any) map[string]any {
		object["leaseId"], object["consumerGroup"] = object["leaseId"] != "", nil
		return object
	}
	body, byID := strip(popped.Object(t)), map[string]any{}
	for i, m := range body["messages"].([]any) {
		byID[popped.Messages[i].ID] = strip(m.(map[string]any))
	}
	body["messages"], body["partition"], body["partitionId"] = byID, nil, nil
	return body
}
