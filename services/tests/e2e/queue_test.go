package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// optionDefaults returns the options that configure reports when none is given, with the harness's immediate retries.
func optionDefaults() map[string]any {
	return map[string]any{
		"leaseTime": 300.0, "retryLimit": 3.0, "retryDelay": 0.0, "deadLetterQueue": true, "dlqAfterMaxRetries": true,
		"delayedProcessing": 0.0, "windowBuffer": 0.0, "minPopWaitTime": 0.0, "retentionEnabled": false, "retentionSeconds": 0.0,
		"completedRetentionSeconds": 0.0, "maxWaitTimeSeconds": 0.0, "encryptionEnabled": false, "dedupWindowSeconds": 3600.0,
		"priority": 0.0, "maxSize": 0.0,
		"retryBackoff": 1.0, "retryMaxDelay": 300000.0, "maxDeliveries": 0.0, "onExhausted": "dlq", "partitionIdleSeconds": 0.0,
		"fairnessSeparator": "", "fairnessWeights": map[string]any{},
	}
}

// allOptions sets every option to a non-default value, except the one that needs a key.
const allOptions = `{"leaseTime":45,"retryLimit":7,"retryDelay":2000,"deadLetterQueue":false,"dlqAfterMaxRetries":false,
	"delayedProcessing":3,"windowBuffer":4,"minPopWaitTime":500,"retentionEnabled":true,"retentionSeconds":86400,
	"completedRetentionSeconds":3600,"maxWaitTimeSeconds":7200,"encryptionEnabled":false,"dedupWindowSeconds":120,
	"priority":9,"maxSize":1000,
	"retryBackoff":1.5,"retryMaxDelay":9000,"maxDeliveries":5,"onExhausted":"halt","partitionIdleSeconds":600,
	"fairnessSeparator":"/","fairnessWeights":{"vip":10}}`

func with(base map[string]any, keyValues ...any) map[string]any {
	out := map[string]any{}
	for k, v := range base {
		out[k] = v
	}
	for i := 0; i < len(keyValues); i += 2 {
		out[keyValues[i].(string)] = keyValues[i+1]
	}
	return out
}

func TestConfigureResponseHasTheDocumentedShape(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	body := postOK(t, b, "/api/v1/configure", fmt.Sprintf(`{"queue":%q,"namespace":"depot","task":"scan","options":{"leaseTime":45,"retryLimit":2}}`, q))
	id := body["queueId"].(string)
	require.Equal(t, map[string]any{
		"configured": true, "queueId": id, "partitionId": nil, "queue": q, "namespace": "depot", "task": "scan", "storage": "segments",
		"options": with(optionDefaults(), "leaseTime", 45.0, "retryLimit", 2.0),
	}, body)
	require.Equal(t, id, harness.Value[string](t, b.DB, `SELECT id::text FROM queen.queues WHERE name = $1`, q))
}

func TestConfigureEchoesEveryOption(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	var want map[string]any
	require.NoError(t, json.Unmarshal([]byte(allOptions), &want))
	require.Equal(t, want, b.Configure(t, q, allOptions)["options"])
}

func TestConfigureAcceptsZerosAndValuesThatAreClamped(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]object{
		`{"minPopWaitTime":100000}`:                with(optionDefaults(), "minPopWaitTime", 60000.0),
		`{"minPopWaitTime":-1}`:                    optionDefaults(),
		`{"dedupWindowSeconds":-9}`:                with(optionDefaults(), "dedupWindowSeconds", 0.0),
		`{"retryLimit":0,"deadLetterQueue":false}`: with(optionDefaults(), "retryLimit", 0.0, "deadLetterQueue", false),
	} {
		b, q := shared(t)
		require.Equal(t, want, b.Configure(t, q, options)["options"], options)
	}
}

func TestRejectedConfigureWritesNothing(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"leaseTime":45}`)
	for _, mode := range []string{`"merged"`, `""`, `true`, `1`, `{}`} {
		a := b.Post(t, "/api/v1/configure", fmt.Sprintf(`{"queue":%q,"mode":%s,"options":{"leaseTime":1}}`, q, mode))
		require.Equal(t, http.StatusBadRequest, a.Status, a)
		require.True(t, strings.HasPrefix(a.ErrorText(t), `mode must be "merge" or "replace", got `), a)
	}
	require.Equal(t, 45, harness.Value[int](t, b.DB, `SELECT lease_time FROM queen.queues WHERE name = $1`, q))
}

func TestEmptyQueueNameIsLegal(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	require.Empty(t, b.Configure(t, "", `{"leaseTime":10}`)["queue"])
	require.Equal(t, 10, harness.Value[int](t, b.DB, `SELECT lease_time FROM queen.queues WHERE name = ''`))
}

func TestDeletedQueueComesBackEmpty(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for round := range 5 {
		b.Configure(t, q, `{"retryLimit":9,"dedupWindowSeconds":100}`)
		for _, partition := range partitions(3) {
			b.PushQueued(t, harness.Item{Queue: q, Partition: partition, TransactionID: "same", Payload: round})
		}
		b.RequireNone(t, harness.PopPath(q, "partitions=3&consumerGroup=g&subscriptionMode=new"))
		p := b.Pop(t, q, "partitions=3")
		require.Len(t, p.Messages, 3)
		for _, m := range p.Messages {
			require.Equal(t, fmt.Sprint(round), string(m.Data))
			require.Equal(t, 1, m.DeliveryAttempt)
		}
		if round%2 == 0 {
			b.AckOK(t, "", p.Acks("completed")...)
		}
		require.Equal(t, true, b.DeleteQueue(t, q)["deleted"])
		if round == 3 {
			b.RequireNone(t, harness.PopPath(q, ""))
		}
		old := b.Ack(t, "", harness.Ack{TransactionID: p.Messages[0].TransactionID, PartitionID: p.PartitionID})
		require.Equal(t, "consumer not found", old[0].ErrorText())
	}
}

func TestParkedPopKeepsWaitingThroughAQueueDelete(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushEach(t, q, "", 1)
	require.Len(t, b.Pop(t, q, "autoAck=true&consumerGroup=g").Messages, 1)
	w := park(t.Context(), b, harness.PopPath(q, "wait=true&timeout=30000&consumerGroup=g"))
	w.requireParked(t, 300*time.Millisecond)
	b.DeleteQueue(t, q)
	b.PushQueued(t, harness.Item{Queue: q, Payload: "again"})
	require.Equal(t, []string{`"again"`}, w.wait(t).Payloads())
}

// The clients' test suites delete rows directly in the database, while the broker may still have
// them cached.
func TestRowsDeletedDirectlyInTheDatabase(t *testing.T) {
	t.Parallel()
	clean := func(t *testing.T, b *harness.Broker, q string) {
		t.Helper()
		for _, table := range []string{"log_txns", "log_dlq"} {
			b.DB.Exec(t, `DELETE FROM queen.`+table+` WHERE partition_id IN (SELECT p.id FROM queen.log_partitions p
				JOIN queen.queues q ON q.id = p.queue_id WHERE q.name = $1)`, q)
		}
		b.DB.Exec(t, `DELETE FROM queen.queues WHERE name = $1`, q)
	}
	next := map[string]func(t *testing.T, b *harness.Broker, q string){
		"configure": func(t *testing.T, b *harness.Broker, q string) {
			require.Equal(t, optionDefaults(), b.Configure(t, q, `{}`)["options"])
		},
		"push": func(t *testing.T, b *harness.Broker, q string) {
			b.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: "t0", Payload: 1})
		},
		"pop": func(t *testing.T, b *harness.Broker, q string) {
			b.RequireNone(t, harness.PopPath(q, "consumerGroup=g"))
			b.RequireNone(t, harness.PopPartitionPath(q, "p", "consumerGroup=g"))
			b.RequireNone(t, harness.PopPath(q, ""))
		},
		"transaction": func(t *testing.T, b *harness.Broker, q string) {
			b.Commit(t, tx(push(harness.Item{Queue: q, Partition: "p", TransactionID: "t0", Payload: 1})))
		},
		"delete": func(t *testing.T, b *harness.Broker, q string) {
			require.Equal(t, false, b.DeleteQueue(t, q)["deleted"])
		},
	}
	for name, step := range next {
		t.Run(name+" comes first", func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.Configure(t, q, `{"retryLimit":9}`)
			for i := range 3 {
				b.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: fmt.Sprintf("t%d", i), Payload: i})
			}
			require.Len(t, b.Pop(t, q, "consumerGroup=g").Messages, 3)
			b.AckOK(t, "", b.Pop(t, q, "").Acks("completed")...)
			clean(t, b, q)
			step(t, b, q)
			clean(t, b, q)
			b.PushQueued(t, harness.Item{Queue: q, Partition: "p", TransactionID: "t0", Payload: "x"}, harness.Item{Queue: q, Partition: "p", TransactionID: "t1", Payload: "y"})
			for _, group := range []string{"", "consumerGroup=g", "consumerGroup=other"} {
				require.Equal(t, []string{`"x"`, `"y"`}, b.Pop(t, q, group).Payloads(), group)
			}
		})
	}
}

func TestAdminPathsAreDecodedOnce(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	name := q + " a/b%2Fc+d"
	b.Configure(t, name, `{}`)
	a := b.Get(t, "/api/v1/resources/queues/"+url.PathEscape(name))
	require.Equal(t, http.StatusOK, a.Status, a)
	require.Equal(t, name, a.Object(t)["name"])
	require.Equal(t, object{"deleted": true, "queue": name, "existed": true}, b.DeleteQueue(t, name))
	require.Equal(t, "Queue not found", errorOf(t, b, "/api/v1/resources/queues/"+url.PathEscape(name), http.StatusNotFound))
	require.False(t, b.DB.HasQueue(t, name), "a read creates nothing")
	require.Equal(t, object{"deleted": false, "queue": name, "existed": false, "message": "Queue not found, nothing was deleted"}, b.DeleteQueue(t, name))
}

func TestTheListOfQueuesAppliesItsFilters(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for name, task := range map[string]string{"a": "mail", "b": "sms", "c": "mail"} {
		b.Configure(t, q+"-"+name, `{"namespace":"`+q+`","task":"`+task+`"}`)
	}
	for query, want := range map[string]string{
		"": "-a-b-c", "&task=mail": "-a-c", "&task=none": "", "&limit=2": "-a-b", "&limit=2&offset=2&stats=cached": "-c", "&offset=3": "",
	} {
		var names string
		for _, entry := range getObject(t, b, queuesPath+"?namespace="+q+query)["queues"].([]any) {
			names += strings.TrimPrefix(entry.(object)["name"].(string), q)
		}
		require.Equal(t, want, names, query)
	}
	for _, query := range []string{"limit=0", "limit=x", "offset=-1"} {
		require.Equal(t, http.StatusBadRequest, b.Get(t, queuesPath+"?"+query).Status, query)
	}
}
