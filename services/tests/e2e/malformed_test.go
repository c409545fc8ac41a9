package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// odd is one malformed or unusual request. In path and body, QUEUE is replaced by a unique queue
// name, and that queue must not exist afterwards.
type odd struct {
	method, path, body string
	status             int
	// want is the whole body, where the contract fixes it. prefix is the start of the error text,
	// where the contract fixes only that.
	want, prefix string
}

const (
	noRoute      = `{"error":"Not Found","code":"no_such_route"}`
	noLabels     = `{"success":false,"error":"namespace or task is required","messages":[]}`
	unknownOp    = "segments transaction supports only push and ack operations"
	pushPath     = "/api/v1/push"
	ackPath      = "/api/v1/ack"
	batchPath    = "/api/v1/ack/batch"
	txPath       = "/api/v1/transaction"
	confPath     = "/api/v1/configure"
	popQueue     = "/api/v1/pop/queue/QUEUE"
	popPartition = "/api/v1/pop/queue/QUEUE/partition/p"
	popLabel     = "/api/v1/pop"
	queuesPath   = "/api/v1/resources/queues"
)

// TestMalformedRequests checks that every route gives the documented response to an invalid
// request, never a 500, and stores nothing. The tests of the package wire have more invalid inputs.
func TestMalformedRequests(t *testing.T) {
	t.Parallel()
	for _, group := range [][]odd{
		notJSON(), badPushes(), badPops(), badAcks(), badTransactions(), badConfigures(), badAdmin(), badRouting(),
	} {
		for _, c := range group {
			t.Run(c.method+" "+c.path+" "+c.body[:min(len(c.body), 70)], func(t *testing.T) {
				t.Parallel()
				b, q := shared(t)
				q = q[len(q)-20:]
				fill := strings.NewReplacer("QUEUE", q)
				var body []byte
				if c.body != "" {
					body = []byte(fill.Replace(c.body))
				}
				a, err := b.Call(t.Context(), c.method, fill.Replace(c.path), body, "Content-Type", "application/json")
				require.NoError(t, err)
				require.Equal(t, c.status, a.Status, a)
				c.requireBody(t, a)
				require.False(t, b.DB.HasQueue(t, q), "a rejected request stores nothing")
			})
		}
	}
}

func (c odd) requireBody(t *testing.T, a harness.Response) {
	t.Helper()
	switch {
	case c.want != "":
		require.JSONEq(t, c.want, string(a.Body))
	case c.path == txPath && a.Status == http.StatusBadRequest:
		body := a.Object(t)
		requireKeys(t, body, "transactionId", "success", "reason", "error", "results")
		require.Equal(t, []any{false, "bad_request", []any{}}, []any{body["success"], body["reason"], body["results"]})
		require.NotEmpty(t, body["error"])
		require.True(t, strings.HasPrefix(body["error"].(string), c.prefix), a)
	case a.Status >= 400 && c.method != http.MethodHead:
		text := a.ErrorText(t)
		require.NotEmpty(t, text)
		require.True(t, strings.HasPrefix(text, c.prefix), a)
	}
}

// bad is a request that must be rejected with any error text.
func bad(path, body string) odd {
	return odd{method: http.MethodPost, path: path, body: body, status: http.StatusBadRequest}
}

func get(path string, status int) odd { return odd{method: http.MethodGet, path: path, status: status} }

// notJSON sends bodies that are not JSON objects to every route that expects one.
func notJSON() []odd {
	texts := []string{
		"", " ", "{", "}", `{"items"`, "not json", "\xff\xfe", "\xef\xbb\xbf{}", `{"items":[]} trailing`, `{}{}`, `{'items':[]}`,
		`{"items":[],}`, `{"a":01}`, `{"a":NaN}`, `{"a":"tab	inside"}`, `{"a":"\x"}`, `{"a":"` + "\xc3\x28" + `"}`, `{"a":tru}`,
		`[]`, `"text"`, `7`, `null`, `true`,
		`{"a":` + strings.Repeat("[", 600) + strings.Repeat("]", 600) + `}`, strings.Repeat("[", 100000),
	}
	var out []odd
	for _, path := range []string{pushPath, ackPath, batchPath, confPath} {
		for _, text := range texts {
			if path == ackPath && text == "null" {
				continue // null is read as an object without members
			}
			out = append(out, bad(path, text))
		}
	}
	for _, text := range texts {
		out = append(out, bad(txPath, text))
	}
	return out
}

func badPushes() []odd {
	item := func(members string) string { return `{"items":[{"queue":"QUEUE","payload":1},{` + members + `}]}` }
	var out []odd
	for _, body := range []string{
		`{"items":"x"}`, `{"items":1}`, `{"Items":[],"items":[{"queue":"QUEUE","payload":1}]}`, `{"items":["x"]}`, `{"items":[{}]}`,
		item(`"queue":["QUEUE"],"payload":1`), item(`"queue":"QUEUE","payload":1,"partition":{}`),
		item(`"queue":"QUEUE","payload":1,"transactionId":["x"]`), item(`"queue":"QUEUE","payload":1 2`),
		item(`"queue":"QUEUE\"b\\\u0000","payload":1`), item(`"queue":"QUEUE","payload":1,"partition":"` + strings.Repeat("ż", 513) + `"`),
		item(`"queue":"QUEUE","payload":1,"partition":"\u0000"`), item(`"queue":"QUEUE","payload":1,"transactionId":"a\u0001"`),
	} {
		out = append(out, bad(pushPath, body))
	}
	return out
}

func badPops() []odd {
	var out []odd
	for _, query := range []string{
		"batch=1e3", "batch=99999999999999999999", "batch=0x10", "batch=%00", "partitions=true", "leaseSeconds=soon", "leaseSeconds=9999999999999",
		"timeout=abc&wait=true", "autoAck=2", "wait=on", "partition=p", "conflation=x",
		"batch=%22%5C%0A%3Cb%3E", "wait=%F0%9F%90%9D", "timeout=%00%01", // the error quotes these, and must stay valid JSON
	} {
		out = append(out, get(popQueue+"?"+query, 400), get(popPartition+"?"+query, 400), get(popLabel+"?namespace=QUEUE&"+query, 400))
	}
	for _, path := range []string{
		"/api/v1/pop/queue/" + strings.Repeat("q", 256), "/api/v1/pop/queue/QUEUE%00", "/api/v1/pop/queue/QUEUE%0A", "/api/v1/pop/queue/QUEUE%FF",
		"/api/v1/pop/queue/QUEUE/partition/" + strings.Repeat("p", 1025), "/api/v1/pop/queue/QUEUE/partition/%00", "/api/v1/pop/queue/QUEUE/partition/%C3%28",
	} {
		out = append(out, get(path, 400))
	}
	out = append(out,
		odd{method: "GET", path: popLabel, status: 400, want: noLabels},
		odd{method: "GET", path: popLabel + "?namespace=&task=", status: 400, want: noLabels},
		odd{method: "GET", path: popLabel + "?batch=1", status: 400, want: noLabels},
		odd{method: "GET", path: popLabel + "?consumerGroup=g&wait=true", status: 400, want: noLabels},
		get(popPartition+"?subscriptionMode=%F0%9F%90%9D&consumerGroup=g", 400),
		get(popPartition+"?batch=-1&partitions=-1&leaseSeconds=-1", 204),
		get(popPartition+"?batch=1&autopilot=true", 204),
		get(popPartition+"?wait=true&timeout=0", 204),
	)
	return out
}

func badAcks() []odd {
	const ghost = `"transactionId":"t","partitionId":"019a0000-0000-7000-8000-000000000000"`
	var out []odd
	for _, body := range []string{
		`{"transactionId":{},"partitionId":"p"}`, `{"transactionId":"t","partitionId":7}`, `{` + ghost + `,"status":[]}`,
		`{` + ghost + `,"leaseId":7}`, `{` + ghost + `,"error":7}`, `{` + ghost + `,"offset":-1}`,
		`{"transactionId":"","partitionId":""}`, `{"transactionId":"t"}`, `{"partitionId":"019a0000-0000-7000-8000-000000000000"}`,
	} {
		out = append(out, bad(ackPath, body))
	}
	for _, body := range []string{
		`{"acknowledgments":"x"}`, `{"acknowledgements":[]}`, `{"acknowledgments":[[]]}`, `{"acknowledgments":[{"transactionId":7}]}`,
		`{"acknowledgments":[],"consumerGroup":7}`, `{"acknowledgments":[{` + ghost + `},{"status":7}]}`,
	} {
		out = append(out, bad(batchPath, body))
	}
	// Well-formed acks that cannot succeed get a 200 with a result for each item.
	for _, members := range []string{
		ghost,
		ghost + `,"leaseId":"nonsense"`, `"transactionId":"t","partitionId":"not-a-uuid"`, `"transactionId":"t","partitionId":"; DROP TABLE"`,
		`"transactionId":"t","partitionId":"` + strings.Repeat("a", 1024) + `"`, `"transactionId":"t","partitionId":"{019a0000-0000-7000-8000-000000000000}"`,
	} {
		out = append(out,
			odd{method: "POST", path: ackPath, body: `{` + members + `}`, status: 200},
			odd{method: "POST", path: batchPath, body: `{"acknowledgments":[{` + members + `}]}`, status: 200})
	}
	return out
}

func badTransactions() []odd {
	op := func(members string) string {
		return `{"operations":[{"type":"push","queue":"QUEUE","payload":1},{` + members + `}]}`
	}
	var out []odd
	for _, body := range []string{
		`{"operations":"x"}`, `{"operations":[[]]}`, op(`"type":"push","items":[1]`), op(`"type":"push","items":[{"queue":7}]`), op(`"type":"push","payload":1`),
		op(`"type":"push","items":[{"payload":1}]`), op(`"type":"push","queue":"QUEUE","payload":1,"partition":[]`), op(`"type":"ack"`),
		op(`"type":"push","queue":"QUEUE","payload":1,"transactionId":{}`), op(`"type":"ack","transactionId":7`), op(`"type":"ack","consumerGroup":[]`),
		op(`"type":"push","queue":"QUEUE` + strings.Repeat("x", 256) + `"`), op(`"type":"push","queue":"QUEUE","partition":"` + strings.Repeat("x", 1025) + `"`),
		op(`"type":"push","queue":"QUEUE","transactionId":"a\u0000"`),
	} {
		out = append(out, bad(txPath, body))
	}
	for _, members := range []string{``, `"type":"pop"`, `"type":""`, `"type":null`, `"type":7`} {
		c := bad(txPath, op(members))
		c.prefix = unknownOp
		out = append(out, c)
	}
	// Well-formed transactions that cannot succeed are run and rolled back.
	for _, members := range []string{
		`"type":"ack","transactionId":"t","partitionId":"not-a-uuid"`,
		`"type":"ack","transactionId":"t","partitionId":"019a0000-0000-7000-8000-000000000000"`,
	} {
		out = append(out, odd{method: "POST", path: txPath, body: op(members), status: 200})
	}
	return out
}

func badConfigures() []odd {
	var out []odd
	for _, body := range []string{
		`{"queue":["QUEUE"]}`, `{"name":"QUEUE"}`, `{"queue":"QUEUE","options":7}`, `{"queue":"QUEUE\n"}`, `{"queue":"QUEUE","namespace":"a\u0000"}`,
	} {
		out = append(out, bad(confPath, body))
	}
	for _, option := range []string{
		`"leaseTime":"60s"`, `"leaseTime":[]`, `"retryLimit":-1`, `"retryLimit":{}`, `"deadLetterQueue":"on"`, `"task":{}`, `"priority":"high"`,
		`"encryptionEnabled":"yes"`, `"dedupWindowSeconds":"x"`, `"namespace":"` + strings.Repeat("n", 256) + `"`,
	} {
		out = append(out, bad(confPath, `{"queue":"QUEUE","options":{`+option+`}}`))
	}
	return out
}

func badAdmin() []odd {
	return []odd{
		{method: "GET", path: queuesPath + "/QUEUE", status: 404, want: `{"error":"Queue not found"}`},
		{method: "GET", path: queuesPath + "/" + strings.Repeat("q", 256), status: 400},
		{method: "GET", path: queuesPath + "/QUEUE%00", status: 400},
		{method: "GET", path: queuesPath + "/QUEUE%FF", status: 400},
		{method: "DELETE", path: queuesPath + "/QUEUE%00", status: 400},
		{method: "DELETE", path: queuesPath + "/QUEUE%FF", status: 400},
		{method: "GET", path: "/api/v1/dlq?queue=QUEUE&from=&to=&partition=&consumerGroup=", status: 200,
			want: `{"messages":[],"pagination":{"limit":100,"offset":0},"total":0}`},
		{method: "GET", path: "/api/v1/dlq?queue=%00", status: 400},
		{method: "GET", path: "/api/v1/dlq?queue=QUEUE&consumerGroup=%FF", status: 400},
		{method: "POST", path: "/api/v1/lease/%00/extend", body: `{}`, status: 200},
		{method: "POST", path: "/api/v1/lease/" + strings.Repeat("x", 3000) + "/extend", body: `{}`, status: 200},
		{method: "POST", path: "/api/v1/lease/%FF/extend", status: 200},
	}
}

// badRouting checks only that the router's responses reach a client. The tests of httpapi cover every route and method.
func badRouting() []odd {
	return []odd{
		{method: "GET", path: "/api/v1/unknown", status: 404, want: noRoute},
		{method: "POST", path: "/", status: 404, want: noRoute},
		{method: "GET", path: pushPath, status: 405},
		{method: "DELETE", path: popQueue + "/partition/a%2Fb", status: 405},
	}
}

func TestBrokerSurvivesBadHTTP(t *testing.T) {
	t.Parallel()
	b, _ := shared(t)
	for i, request := range []string{
		"NONSENSE\n\n", "GET /health\n\n", "GET /health HTTP/9.9\nHost: localhost\n\n", "POST /api/v1/push HTTP/1.1\nHost: localhost\nContent-Length: -1\n\n",
		"POST /api/v1/push HTTP/1.1\nHost: localhost\nContent-Length: abc\n\n",
		"POST /api/v1/push HTTP/1.1\nHost: localhost\nTransfer-Encoding: chunked\n\nzz\n", "GET / HTTP/1.1\nHost: localhost\nX: " + strings.Repeat("y", 200000) + "\n\n",
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			c := dial(t, b)
			c.send(t, request)
			line, err := c.in.ReadString('\n')
			if err == nil {
				require.NotContains(t, line, " 500 ")
				require.NotContains(t, line, " 200 ")
			}
			require.Equal(t, http.StatusOK, b.Get(t, "/health").Status)
		})
	}
}
