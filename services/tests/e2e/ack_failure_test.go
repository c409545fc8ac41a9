package e2e_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// ackBodies are the three ways to send one ack. Each body has a verb for the ack's JSON.
var ackBodies = map[string]struct{ path, body string }{
	"ack":         {"/api/v1/ack", `%s`},
	"batch":       {"/api/v1/ack/batch", `{"acknowledgments":[%s]}`},
	"transaction": {"/api/v1/transaction", `{"operations":[%s]}`},
}

// sendAck sends a popped message back on one of ackBodies, with more members.
func sendAck(t *testing.T, b *harness.Broker, route string, m harness.Message, more object) harness.Response {
	t.Helper()
	item := object{"transactionId": m.TransactionID, "partitionId": m.PartitionID, "leaseId": m.LeaseID, "consumerGroup": m.ConsumerGroup}
	if maps.Copy(item, more); route == "transaction" {
		item["type"] = "ack"
	}
	text, err := json.Marshal(item)
	require.NoError(t, err)
	return b.Post(t, ackBodies[route].path, fmt.Sprintf(ackBodies[route].body, text))
}

// ackResultOf is like sendAck, but returns the item's result, or the response of a transaction that
// was rolled back.
func ackResultOf(t *testing.T, b *harness.Broker, route string, m harness.Message, more object) object {
	t.Helper()
	a := sendAck(t, b, route, m, more)
	require.Equal(t, http.StatusOK, a.Status, a)
	if route != "transaction" {
		return a.Objects(t)[0]
	}
	response := a.Object(t)
	if response["success"] == false {
		return response
	}
	return response["results"].([]any)[0].(object)
}

func TestFailedMessageComesBackAfterItsDelay(t *testing.T) {
	t.Parallel()
	for route := range ackBodies {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			b, q, p := leased(t, 2, `{"retryDelay":150}`)
			for _, step := range []struct {
				more object
				ms   time.Duration
			}{{object{"status": "failed"}, 150}, {object{"status": "retry", "delayMs": "250"}, 250}} {
				sent := time.Now()
				require.Equal(t, float64(step.ms), ackResultOf(t, b, route, p.Messages[0], step.more)["delayMs"])
				first := p.Messages[0].TransactionID
				p = b.Pop(t, q, "batch=2&wait=true&timeout=20000")
				require.GreaterOrEqual(t, time.Since(sent), step.ms*time.Millisecond)
				require.Len(t, p.Messages, 2)
				require.Equal(t, first, p.Messages[0].TransactionID)
			}

			ackResultOf(t, b, route, p.Messages[0], object{"status": "failed", "delayMs": 604800000, "error": "a\x00b"})
			require.Equal(t, false, ackResultOf(t, b, route, p.Messages[1], object{"leaseId": nil})["applied"])
			b.RequireNone(t, harness.PopPath(q, ""))
			b.RequireNone(t, harness.PopPartitionPath(q, "p", ""))

			require.Equal(t, true, ackResultOf(t, b, route, p.Messages[0], object{"leaseId": nil})["success"])
			require.Equal(t, p.Messages[1].TransactionID, b.Pop(t, q, "").Messages[0].TransactionID, "completing the message ends the wait")
		})
	}
}

func TestBadAckDelayIsRejected(t *testing.T) {
	t.Parallel()
	b, _, p := leased(t, 3, "")
	next := 0
	for route := range ackBodies {
		for _, delay := range []any{-1, 604800001, 1.5, "soon", true} {
			a := sendAck(t, b, route, p.Messages[next], object{"status": "failed", "delayMs": delay})
			require.Equal(t, http.StatusBadRequest, a.Status, a)
			require.Regexp(t, "delayMs.*from 0 to 604800000", a.Object(t)["error"])
		}
		for _, status := range []any{nil, "completed", "dlq"} {
			a := sendAck(t, b, route, p.Messages[next], object{"status": status, "delayMs": 1})
			require.Equal(t, http.StatusBadRequest, a.Status, a)
			require.Regexp(t, `delayMs.*"failed" or "retry"`, a.Object(t)["error"])
		}
		require.Equal(t, true, ackResultOf(t, b, route, p.Messages[next], object{"delayMs": 0})["success"])
		next++
	}
}

func TestExhaustedMessageHaltsItsPartition(t *testing.T) {
	t.Parallel()
	for route := range ackBodies {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			b, q, p := leased(t, 2, `{"retryLimit":1,"onExhausted":"halt"}`)
			require.NotContains(t, ackResultOf(t, b, route, p.Messages[0], object{"status": "failed"}), "halted")
			p = b.Pop(t, q, "batch=2")
			require.Equal(t, []any{true, true, false}, values(ackResultOf(t, b, route, p.Messages[0], object{"status": "failed"}), "success", "halted", "dlq"))

			for _, more := range []object{nil, {"leaseId": nil}, {"leaseId": nil, "status": "dlq"}} {
				r := ackResultOf(t, b, route, p.Messages[1], more)
				require.Equal(t, false, r["success"])
				require.Contains(t, fmt.Sprint(r["error"], r["detail"]), "partition halted")
			}
			b.RequireNone(t, harness.PopPath(q, ""))
			require.Empty(t, b.DLQ(t, q, ""))
			b.PushTogether(t, q, "other", 1)
			require.Equal(t, "other", b.Pop(t, q, "").Messages[0].Partition)
		})
	}
}
