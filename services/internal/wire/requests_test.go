package wire_test

import (
	"bytes"
	"encoding/json"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wire"
)

const traceText = "0199aa10-1111-4abc-8def-000000000001"

func TestAckStatusesAreNormalised(t *testing.T) {
	t.Parallel()
	for sent, want := range map[string]string{
		`null`: "completed", `"completed"`: "completed", `"success"`: "completed", `"acked"`: "completed", `"ok"`: "completed",
		`"retry"`: "retry", `"dlq"`: "dlq", `"failed"`: "failed",
		`"Completed"`: "completed", `"DLQ"`: "dlq", `"OK"`: "completed",
	} {
		req, _, err := wire.ReadAck([]byte(`{"transactionId":"t","status":` + sent + `}`))
		require.NoError(t, err)
		require.Equal(t, want, req.Items[0].Status, sent)
	}
}

func TestAckDefaults(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		`{}`, `{"transactionId":null,"partitionId":null,"status":null,"consumerGroup":null,"leaseId":null,"error":null}`,
	} {
		req, _, err := wire.ReadAck([]byte(body))
		require.NoError(t, err)
		require.Equal(t, []wire.AckItem{{Status: "completed", Group: "__QUEUE_MODE__"}}, req.Items)
	}
	req, _, err := wire.ReadAck([]byte(`{"transactionId":"t","partitionId":"p","leaseId":"l","error":"a\u0000b\ud800","consumerGroup":"g","status":"failed"}`))
	require.NoError(t, err)
	require.Equal(t, wire.AckItem{
		TransactionID: "t", PartitionID: "p", LeaseID: "l", Error: "a\uFFFDb\uFFFD", Group: "g", Status: "failed",
	}, req.Items[0])
}

// An item must not inherit the fields of the previous item.
func TestAcksOfABatchAreIndependent(t *testing.T) {
	t.Parallel()
	req, _, err := wire.ReadAckBatch([]byte(`{"acknowledgments":[
		{"transactionId":"a","partitionId":"p\\t","leaseId":"l\\u0061","status":"failed","error":"e"},
		{"transactionId":"b","partitionId":"p\t","leaseId":"l\u0061"},
		{"transactionId":"c","partitionId":"p\t","leaseId":"la","status":"dlq","error":"e"},
		{}]}`))
	require.NoError(t, err)
	require.Equal(t, []wire.AckItem{
		{TransactionID: "a", PartitionID: `p\t`, LeaseID: `l\u0061`, Status: "failed", Error: "e", Group: "__QUEUE_MODE__"},
		{TransactionID: "b", PartitionID: "p\t", LeaseID: "la", Status: "completed", Group: "__QUEUE_MODE__"},
		{TransactionID: "c", PartitionID: "p\t", LeaseID: "la", Status: "dlq", Error: "e", Group: "__QUEUE_MODE__"},
		{Status: "completed", Group: "__QUEUE_MODE__"},
	}, req.Items)
}

func TestAckItemMayNameItsGroup(t *testing.T) {
	t.Parallel()
	const items = `{"acknowledgments":[{"transactionId":"a","consumerGroup":"own"},{"transactionId":"b"}]`
	req, _, err := wire.ReadAckBatch([]byte(items + `}`))
	require.NoError(t, err)
	require.Equal(t, "own", req.Items[0].Group)
	require.Equal(t, "__QUEUE_MODE__", req.Items[1].Group)

	req, _, err = wire.ReadAckBatch([]byte(items + `,"consumerGroup":"own"}`))
	require.NoError(t, err)
	require.Equal(t, "own", req.Items[1].Group)

	_, _, err = wire.ReadAckBatch([]byte(items + `,"consumerGroup":"g"}`))
	require.ErrorContains(t, err, `acknowledgments[0].consumerGroup: "own" contradicts`)

	req, _, err = wire.ReadAckBatch([]byte(`{"acknowledgments":[]}`))
	require.NoError(t, err)
	require.Empty(t, req.Items)
}

func TestBadAcksAreRejected(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		``, `[]`, `null`, `{"transactionId":true}`, `{"partitionId":[]}`, `{"status":1}`, `{"leaseId":{}}`, `{"error":false}`, `{"consumerGroup":1}`,
		`{"consumerGroup":"a\u0000"}`, `{"consumerGroup":"` + strings.Repeat("g", 1025) + `"}`, `{"transactionId":"a","transactionId":"b"}`, `{} x`,
	} {
		_, _, err := wire.ReadAck([]byte(body))
		requireBad(t, err, body)
	}
	for _, body := range []string{
		`{}`, `{"acknowledgments":null}`, `{"acknowledgments":{}}`, `{"acknowledgments":[1]}`, `{"acknowledgments":[null]}`,
		`{"acknowledgments":[],"acknowledgments":[]}`, `{"acknowledgments":[{"status":7}]}`, `[]`,
	} {
		_, _, err := wire.ReadAckBatch([]byte(body))
		requireBad(t, err, body)
	}
}

func requireBad(t *testing.T, err error, body string) {
	t.Helper()
	var bad *wire.Error
	require.ErrorAs(t, err, &bad, body)
}

func TestTransactionsAreFlattened(t *testing.T) {
	t.Parallel()
	req, _, err := wire.ReadTransaction([]byte(`{"requiredLeases":["l1",null,"l2"],"kv":[],"timers":null,"operations":[
		{"items":[{"queue":"q","payload":1,"traceId":"` + traceText + `"},{"queue":"q","partition":"p","data":{"a":1}}],"type":"push"},
		{"type":"Push","queue":"r","transactionId":"t9","payload":{}},
		{"type":"ack","transactionId":"t1","partitionId":"x","status":"retry","leaseId":"l","error":"e","consumerGroup":"g"},
		{"transactionId":"t2","type":"ack"},
		{"type":"push","items":[]}]}`))
	require.NoError(t, err)
	require.Equal(t, []string{"l1", "l2"}, req.RequiredLeases)
	require.False(t, req.HasRiders())
	require.Equal(t, []wire.TxOp{
		{Push: wire.PushItem{Queue: "q", Partition: "Default", Payload: []byte("1"), TraceID: uuid.MustParse(traceText), HasTrace: true}},
		{Push: wire.PushItem{Queue: "q", Partition: "p", Payload: []byte(`{"a":1}`)}},
		{Push: wire.PushItem{Queue: "r", Partition: "Default", TransactionID: "t9", Payload: []byte("{}")}},
		{Kind: wire.TxAck, Ack: wire.AckItem{
			TransactionID: "t1", PartitionID: "x", Status: "retry", LeaseID: "l", Error: "e", Group: "g",
		}},
		{Kind: wire.TxAck, Ack: wire.AckItem{TransactionID: "t2", Status: "completed", Group: "__QUEUE_MODE__"}},
	}, req.Ops)

}

func TestRidersAreKeptVerbatim(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]wire.TxRequest{
		`{"operations":[],"kv":[{"op":"get"}]}`:                               {KV: json.RawMessage(`[{"op":"get"}]`)},
		`{"kv" : [ {"op":"get"} , 7 ] }`:                                      {KV: json.RawMessage(`[ {"op":"get"} , 7 ]`)},
		`{"timers":[["\u0000"],{"a":1,"a":2}],"kv":null}`:                     {Timers: json.RawMessage(`[["\u0000"],{"a":1,"a":2}]`)},
		`{"kv":[],"timers":[1e400],"requiredLeases":[]}`:                      {Timers: json.RawMessage(`[1e400]`)},
		`{"\u006bv":["["],"operations":[{"type":"push","items":[]}]}`:         {KV: json.RawMessage(`["["]`)},
		`{"kv":[{"op":7,"value":"getPrefix"}],"timers":[{"op":"getPrefix"}]}`: {KV: json.RawMessage(`[{"op":7,"value":"getPrefix"}]`), Timers: json.RawMessage(`[{"op":"getPrefix"}]`)},
		`{"timers":[{}],"operations":[{"type":"ack"}],"kv":[{},{"x":[]}]}`:    {KV: json.RawMessage(`[{},{"x":[]}]`), Timers: json.RawMessage(`[{}]`), Ops: []wire.TxOp{{Kind: wire.TxAck, Ack: wire.AckItem{Status: "completed", Group: "__QUEUE_MODE__"}}}},
	} {
		body := []byte(text)
		req, _, err := wire.ReadTransaction(body)
		require.NoError(t, err, text)
		require.Equal(t, want, req, text)
		require.True(t, req.HasRiders())
		for _, rider := range [][]byte{req.KV, req.Timers} {
			if rider != nil {
				require.Same(t, &body[bytes.Index(body, rider)], &rider[0], "riders alias the body")
				require.Equal(t, len(rider), cap(rider))
			}
		}
	}
}

func TestATransactionKeepsItsPayloadsAsSent(t *testing.T) {
	t.Parallel()
	body := []byte(`{"operations":[{"type":"push","queue":"q","data":{"k" : null}},{"type":"push","queue":"q","payload":null}]}`)
	req, _, err := wire.ReadTransaction(body)
	require.NoError(t, err)
	require.Equal(t, `{"k" : null}`, string(req.Ops[0].Push.Payload))
	require.Equal(t, `null`, string(req.Ops[1].Push.Payload))
	require.Same(t, &body[bytes.Index(body, []byte(`{"k"`))], &req.Ops[0].Push.Payload[0], "payloads alias the body")
}

func TestTransactionErrorsStateTheLocation(t *testing.T) {
	t.Parallel()
	const start = `{"operations":[{"type":"ack"},`
	for body, want := range map[string]string{
		start + `{"type":"push","items":[{"queue":"q","data":1},{"queue":5}]}]}`:       "operations[1].items[1].queue: a string is allowed here, got a number",
		`{"operations":[{"type":"push","queue":"q","data":1}],"requiredLeases":["l"]}`: "requiredLeases: only an ack checks a lease, so add one for a leased message, or leave the list out",
		start + `{"type":"push","queue":"q","data":1,"traceId":"no"}]}`:                `operations[1].traceId: "no" is not a UUID`,
		start + `{"type":"push","queue":"q","payload":` + nested(513) + `}]}`:          "operations[1].payload: nested deeper than 512 levels",
		start + `{"type":"push","items":[],"items":[]}]}`:                              `operations[1]: key "items" is given twice`,
		start + `{"type":"ack","status":"ok","status":null}]}`:                         `operations[1]: key "status" is given twice`,
		start + `7]}`:         "operations[1]: an object is allowed here, got a number",
		start + `{"type":}]}`: `invalid character '}' at start of value within "/operations/1/type" after offset 38`,
		start + `{"type":"ack"}],"requiredLeases":["a",{}]}`:     "requiredLeases[1]: a string is allowed here, got an object",
		`{"operations":[],"kv":[]}`:                              "operations: empty; at least one push or ack operation is needed, or one of kv or timers beside them",
		`{"timers":null}`:                                        "missing field `operations`: an array of push and ack operations is needed, or one of kv or timers operations beside it",
		`{"kv":[{"op":"get"},{"ns":"n","op":"get\u0050refix"}]}`: "kv[1]: getPrefix is not allowed in a transaction; POST /api/v1/kv takes it",
		`{"kv":[{"value":` + nested(512) + `}]}`:                 "kv[0]: nested deeper than 512 levels",
		`{"operations":null,"kv":[1]}`:                           "operations: an array is allowed here, got null",
		`{"kv":[{}],"kv":null}`:                                  `key "kv" is given twice`,
		`{"kv":[1,` + nested(513) + `]}`:                         "kv[1]: nested deeper than 512 levels",
		`{"timers":{"op":"cancel"}}`:                             "timers: an array of operations at the TOP LEVEL of the request is allowed here, got an object",
		`{"operations":[],"kv":"get"}`:                           "kv: an array of operations at the TOP LEVEL of the request is allowed here, got a string",
		`{"kv":`:                                                 `unexpected EOF within "/kv" after offset 6`,
		`{"kv":[1}`:                                              `invalid character '}' after array element (expecting ',' or ']') within "/kv" after offset 8`,
		start + `{"type":"kv","op":"get"}]}`:                     `operations[1]: a "kv" operation is not allowed here; it belongs into the array "kv" at the TOP LEVEL of the request, beside "operations"`,
		start + `{"op":"cancel","type":"timer"}]}`:               `operations[1]: a "timer" operation is not allowed here; it belongs into the array "timers" at the TOP LEVEL of the request, beside "operations"`,
		start + `{"op":"cancel","type":"timers"}]}`:              `operations[1]: a "timers" operation is not allowed here; it belongs into the array "timers" at the TOP LEVEL of the request, beside "operations"`,
	} {
		_, _, err := wire.ReadTransaction([]byte(body))
		require.EqualError(t, err, want)
	}
}

func TestBadTransactionsAreRejected(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		``, `{}`, `{"operations":null}`, `{"operations":{}}`, `{"operations":[]}`, `{"operations":[1]}`, `{"operations":[null]}`,
		`{"operations":[{}]}`, `{"operations":[{"type":"pop"}]}`, `{"operations":[{"type":null}]}`, `{"operations":[{"type":5}]}`,
		`{"operations":[{"type":"push"}]}`, `{"operations":[{"type":"push","items":[{}]}]}`, `{"operations":[{"type":"push","items":{}}]}`,
		`{"operations":[{"type":"push","queue":"q","data":1,"traceId":"nope"}]}`, `{"operations":[{"type":"push","queue":"q","data":1,"traceId":5}]}`,
		`{"operations":[{"type":"ack","status":5}]}`, `{"operations":[{"type":"ack"}],"requiredLeases":"l"}`,
		`{"operations":[{"type":"ack"}],"requiredLeases":[5]}`, `{"operations":[{"type":"ack"}],"kv":{}}`,
		`{"operations":[{"type":"ack"}],"operations":[]}`, `{"operations":[{"type":"ack","type":"ack"}]}`,
	} {
		_, _, err := wire.ReadTransaction([]byte(body))
		requireBad(t, err, body)
	}
	_, _, err := wire.ReadTransaction([]byte(`{"operations":[{"type":"pop"}]}`))
	require.EqualError(t, err, "segments transaction supports only push and ack operations")
}

func TestExtensionsAreClamped(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		``: 60, `{}`: 60, `null`: 60, `{"seconds":null}`: 60, `{"seconds":"5"}`: 5,
		`{"Seconds":5}`:     5,
		`{"seconds":1e400}`: 2147483647, `{"seconds":0.4}`: 1, ` {"seconds":5} `: 5,
		`{"seconds":5}`: 5, `{"seconds":0}`: 1, `{"seconds":-7}`: 1, `{"seconds":2.9}`: 2, `{"seconds":1e99}`: 2147483647,
	} {
		seconds, _, err := wire.ReadExtend([]byte(body))
		require.NoError(t, err, body)
		require.Equal(t, want, seconds, body)
	}
}

func defaults() wire.PopDefaults {
	return wire.PopDefaults{Timeout: 30 * time.Second, SubMode: wire.ModeAll}
}

func TestPopQueries(t *testing.T) {
	t.Parallel()
	base := wire.PopQuery{UnorderedBatch: wire.SpreadUnordered, Batch: 200, Partitions: 1, Timeout: 30 * time.Second, Group: "__QUEUE_MODE__", SubMode: "all"}
	with := func(change func(*wire.PopQuery)) wire.PopQuery {
		q := base
		change(&q)
		return q
	}
	for query, want := range map[string]wire.PopQuery{
		"":                                     base,
		"_=1&autopilot=false":                  base,
		"autopilot=true":                       with(func(q *wire.PopQuery) { q.Autopilot = true }),
		"conflation=false":                     with(func(q *wire.PopQuery) { q.Conflation = wire.ConflationOff }),
		"conflation=1&consumerGroup=g":         with(func(q *wire.PopQuery) { q.Conflation, q.Group = wire.ConflationOn, "g" }),
		"batch=0":                              base,
		"batch=-5":                             base,
		"batch=7":                              with(func(q *wire.PopQuery) { q.Batch, q.BatchGiven = 7, true }),
		"partitions=0":                         with(func(q *wire.PopQuery) { q.Partitions, q.PartitionsGiven = 0, true }),
		"partitions=-1":                        with(func(q *wire.PopQuery) { q.Partitions, q.PartitionsGiven = 0, true }),
		"leaseSeconds=-1":                      base,
		"leaseSeconds=9":                       with(func(q *wire.PopQuery) { q.LeaseSeconds = 9 }),
		"concurrent=true":                      with(func(q *wire.PopQuery) { q.Concurrent, q.UnorderedBatch = true, 1 }),
		"unorderedBatch=5":                     with(func(q *wire.PopQuery) { q.UnorderedBatch = 5 }),
		"autoAck=true&wait=true":               with(func(q *wire.PopQuery) { q.AutoAck, q.Wait = true, true }),
		"timeout=0":                            with(func(q *wire.PopQuery) { q.Timeout = 0 }),
		"timeout=1500":                         with(func(q *wire.PopQuery) { q.Timeout = 1500 * time.Millisecond }),
		"consumerGroup=g%20h":                  with(func(q *wire.PopQuery) { q.Group = "g h" }),
		"consumerGroup=g&subscriptionMode=new": with(func(q *wire.PopQuery) { q.Group, q.SubMode = "g", "new" }),
		"consumerGroup=g&subscriptionMode=new-only":   with(func(q *wire.PopQuery) { q.Group, q.SubMode = "g", "new" }),
		"subscriptionMode=":                           base,
		"consumerGroup=g&subscriptionFrom=1577836800": with(func(q *wire.PopQuery) { q.Group, q.SubFrom = "g", "2020-01-01T00:00:00Z" }),
		"consumerGroup=g&subscription_from=NOW":       with(func(q *wire.PopQuery) { q.Group, q.SubFrom = "g", "now" }),
		"subscriptionFrom=":                           base,
		"consumerGroup=g&subscriptionMode=Latest":     with(func(q *wire.PopQuery) { q.Group, q.SubMode = "g", "new" }),
		"auto-ack=1&WAIT=True":                        with(func(q *wire.PopQuery) { q.AutoAck, q.Wait = true, true }),
		"timeout=2147483647":                          with(func(q *wire.PopQuery) { q.Timeout = 2147483647 * time.Millisecond }),
		"consumerGroup=g&subscriptionFrom=now":        with(func(q *wire.PopQuery) { q.Group, q.SubFrom = "g", "now" }),
		"namespace=n&task=t%2Fu":                      with(func(q *wire.PopQuery) { q.Namespace, q.Task = "n", "t/u" }),
		"wait=false&autoAck=false":                    base,
		"batch=2147483647&timeout=1":                  with(func(q *wire.PopQuery) { q.Batch, q.BatchGiven, q.Timeout = 2147483647, true, time.Millisecond }),
	} {
		values, err := url.ParseQuery(query)
		require.NoError(t, err)
		pop, err := wire.ReadPop(values, defaults())
		got := pop.Query
		require.NoError(t, err, query)
		require.Equal(t, want, got, query)
	}
}

func TestPartitionsOfAConflatingPop(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]int{
		"": 64, "batch=5": 5, "batch=64": 64, "batch=65": 64, "partitions=1": 1, "partitions=64": 64, "partitions=65": 64, "partitions=0": 64,
	} {
		values, err := url.ParseQuery(query)
		require.NoError(t, err)
		pop, err := wire.ReadPop(values, defaults())
		got := pop.Query
		require.NoError(t, err, query)
		require.Equal(t, want, got.ConflatedPartitions(), query)
	}
}

func TestUntypablePopQueriesAreRejected(t *testing.T) {
	t.Parallel()
	for _, query := range []string{
		"batch=abc", "batch=", "batch=1.5", "batch=2147483648", "partitions=x", "leaseSeconds=%20", "timeout=-1", "timeout=1s",
		"wait=2", "subscriptionFrom=soon", "subscriptionFrom=%FF", "autoAck=", "autopilot=maybe", "conflation=1", "conflation=true",
		"consumerGroup=a%00b", "consumerGroup=" + strings.Repeat("g", 1025), "consumerGroup=%FF", "namespace=" + strings.Repeat("n", 256), "task=%0A",
		"consumerGroup=" + strings.Repeat("g", 1024) + "&namespace=" + strings.Repeat("%E2%98%83", 255) + "&task=" + strings.Repeat("%E2%98%83", 255),
	} {
		values, err := url.ParseQuery(query)
		require.NoError(t, err)
		_, err = wire.ReadPop(values, defaults())
		requireBad(t, err, query)
	}
	for query, want := range map[string]string{
		"batch=abc":             `batch="abc": a whole number is allowed`,
		"batch=2147483648":      `batch="2147483648": a whole number from -2147483648 to 2147483647 is allowed`,
		"wait=2":                `wait="2": true or false is allowed`,
		"timeout=-1":            `timeout="-1": 0 or more milliseconds is allowed`,
		"consumerGroup=a%0Ab":   "consumerGroup: holds a control character; letters, digits, blanks and punctuation are allowed",
		"conflation=true":       "conflation=true needs a consumerGroup, because the policy is stored for a group",
		"batch=x&wait=1":        `batch="x": a whole number is allowed`,
		"batch=" + long("9999"): `batch="` + long("9999")[:80] + `…": a whole number from -2147483648 to 2147483647 is allowed`,
	} {
		values, err := url.ParseQuery(query)
		require.NoError(t, err)
		_, err = wire.ReadPop(values, defaults())
		require.EqualError(t, err, want)
	}
}

func long(part string) string { return strings.Repeat(part, 1000) }

func TestErrorTextsDoNotEchoAWholeRequest(t *testing.T) {
	t.Parallel()
	_, _, err := wire.ReadTransaction([]byte(`{"operations":[{"type":"push","queue":"q","data":1,"traceId":"` + long("x") + `"}]}`))
	require.Error(t, err)
	require.Less(t, len(err.Error()), 200)
}
