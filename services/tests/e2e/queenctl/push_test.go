package queenctl_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// pushed returns the messages of a partition, as a new group sees them.
func pushed(t *testing.T, c *ctl, queue, partition string) harness.Popped {
	t.Helper()
	return c.PopPartition(t, queue, partition, "batch=1000&autoAck=true&subscriptionMode=all&consumerGroup="+unique("reader"))
}

func TestPushStoresTheSameInputTwice(t *testing.T) {
	t.Parallel()
	c, queue, payload := shared(t), unique("push"), `{"n": 12345678901234567890}`
	file := c.file(t, "in.jsonl", payload)
	for range 2 {
		require.Equal(t, "queued=1 duplicate=0 failed=0\n", c.run(t, payload+"\n", "push", queue).exits(t, 0).stdout)
		require.Equal(t, "queued=1 duplicate=0 failed=0\n", c.ok(t, "push", queue, "-f", file).stdout)
	}
	require.Equal(t, []string{payload, payload, payload, payload}, pushed(t, c, queue, "Default").Payloads())
}

func TestPushFlagsShapeTheMessages(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("push")
	args := []string{"push", queue, "--data", "[1]", "--data", "2", "--partition", "p", "--transaction-id", "t", "--header", "a=b=c", "--trace-id", "x"}
	require.Contains(t, c.ok(t, append(args, "--dry-run")...).stdout, "would push 2 messages")
	require.Equal(t, "queued=2 duplicate=0 failed=0\n", c.ok(t, args...).stdout)
	require.JSONEq(t, `{"queued":0,"duplicate":2,"failed":0}`, c.ok(t, append(args, "-o", "json")...).stdout)
	got := pushed(t, c, queue, "p")
	require.Equal(t, []string{"[1]", "2"}, got.Payloads())
	require.Equal(t, "t-2", got.Messages[1].TransactionID)
	require.JSONEq(t, `{"a":"b=c","traceId":"x"}`, string(got.Messages[0].Headers))

	c.run(t, `[{"u":{"id":12345678901234567890}},{}]`, "push", queue, "--partition-key", "u.id", "--partition", "rest").exits(t, 0)
	require.Len(t, pushed(t, c, queue, "12345678901234567890").Messages, 1)
	require.Len(t, pushed(t, c, queue, "rest").Messages, 1)

	csv := []string{"push", queue, "-f", c.file(t, "in.csv", "User;n\r\nzo\xe9;7\r\n"), "--partition-key", "user", "--json-columns", "n"}
	c.run(t, "", csv...).exits(t, 1, "line 2", "--encoding")
	c.ok(t, append(csv, "--encoding", "windows-1252")...)
	require.Equal(t, []string{`{"User":"zoé","n":7}`}, pushed(t, c, queue, "zoé").Payloads())
}

func TestPushGoesOnAfterACorrectedLine(t *testing.T) {
	t.Parallel()
	for name, bad := range map[string]string{
		"syntax":                 `{"data":`,
		"no payload":             `{"payload":2}`,
		"rejected by the broker": `{"data":2,"partition":"a\nb"}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, queue := shared(t), unique("push")
			text := "{\"data\":1}\n\n{\"data\":1}\n%s\n{\"data\":3}\n"
			for _, counts := range []string{"queued=2 duplicate=0 failed=1\n", "queued=0 duplicate=2 failed=1\n"} {
				r := c.run(t, fmt.Sprintf(text, bad), "push", queue, "--wrapped").exits(t, 1, "line 4:", "2 messages sent before it", "--start-line 4")
				require.Equal(t, counts, r.stdout)
			}
			r := c.run(t, fmt.Sprintf(text, `{"data":2}`), "push", queue, "--wrapped").exits(t, 0, "--restart")
			require.Equal(t, "queued=2 duplicate=2 failed=0\n", r.stdout)
			require.Equal(t, []string{"1", "1", "2", "3"}, pushed(t, c, queue, "Default").Payloads())
		})
	}
}

func TestPushStartsWhereItIsTold(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("push")
	c.run(t, "1\n{\"a\":\n{}\n", "push", queue, "--start-line", "3").exits(t, 0)
	c.run(t, "[4,5,x]", "push", queue, "--format", "array").exits(t, 1, "item 3", "--skip 2")
	c.run(t, "[4,5,6]", "push", queue, "--format", "array", "--skip", "2").exits(t, 0)
	c.run(t, "7\nx\n", "push", queue).exits(t, 1)
	c.run(t, "7\n", "push", queue, "--restart").exits(t, 0)
	require.Equal(t, []string{"{}", "4", "5", "6", "7", "7"}, pushed(t, c, queue, "Default").Payloads())

	c.with("HOME=").run(t, "8\nx\n", "push", queue).exits(t, 1, "again with --start-line 2")
}

func TestPushSendsASlowPipeAndContinuesAfterAKill(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("push")
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer reader.Close()
	defer writer.Close()
	p := c.start(t, reader, "push", queue)
	_, err = writer.WriteString("1\n")
	require.NoError(t, err)
	harness.Eventually(t, time.Minute, "the line is stored", func() bool { return len(pushed(t, c, queue, "Default").Messages) == 1 })

	// A run that is still going keeps its ids to itself.
	require.Equal(t, "queued=1 duplicate=0 failed=0\n", c.run(t, "1\n", "push", queue).exits(t, 0).stdout)
	require.NoError(t, p.cmd.Process.Kill())
	p.wait(t)
	require.Equal(t, "queued=1 duplicate=1 failed=0\n", c.run(t, "1\n2\n", "push", queue).exits(t, 0).stdout)
}

func TestPushTellsAnArrayOfRecordsFromAPayload(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("push")
	c.run(t, "[1,2]\n", "push", queue).exits(t, 0, "--format array")
	c.run(t, `[{"a":3},{"a":4}]`, "push", queue).exits(t, 0)
	c.ok(t, "push", queue, "-f", c.file(t, "in.json", "[5,6]"))
	c.run(t, `[{"a":7}]`, "push", queue, "--format", "jsonl").exits(t, 0)
	require.Equal(t, []string{"[1,2]", `{"a":3}`, `{"a":4}`, "5", "6", `[{"a":7}]`}, pushed(t, c, queue, "Default").Payloads())
}

func TestPushOutlastsAnOutage(t *testing.T) {
	t.Parallel()
	c := shared(t)
	// The broker stores every batch, but the responses to the second one are lost so many times.
	push := func(lost int64, flags ...string) (result, []string) {
		var requests atomic.Int64
		server := c.proxy(t, "/api/v1/push", func(w http.ResponseWriter, r *http.Request, broker http.Handler) {
			if n := requests.Add(1); n > 1 && n <= 1+lost {
				w.WriteHeader(http.StatusBadGateway)
				w = httptest.NewRecorder()
			}
			broker.ServeHTTP(w, r)
		})
		queue := unique("push")
		r := c.run(t, "", append([]string{"push", queue, "--server", server, "--batch=1", "--data=1", "--data=2", "--data=3"}, flags...)...)
		return r, pushed(t, c, queue, "Default").Payloads()
	}
	r, stored := push(6)
	r.exits(t, 0, "trying again")
	require.Equal(t, []string{"1", "2", "3"}, stored)

	r, stored = push(1000, "--retry-for=1ms")
	require.Equal(t, "queued=1 duplicate=0 failed=1\n", r.exits(t, 2, "line 2", "HTTP 502").stdout)
	require.Equal(t, []string{"1", "2"}, stored)
}

func TestPushFailsForAFailedItemOfACreatedResponse(t *testing.T) {
	t.Parallel()
	c := shared(t)
	server := c.proxy(t, "/api/v1/push", func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
		var request struct{ Items []struct{ Payload int } }
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		var results []map[string]any
		for i, item := range request.Items {
			results = append(results, map[string]any{"index": i, "status": "queued"})
			if item.Payload == 2 {
				results[i]["status"], results[i]["error"] = "failed", "the spool is full"
			}
		}
		w.WriteHeader(http.StatusCreated)
		assert.NoError(t, json.NewEncoder(w).Encode(results))
	})
	r := c.run(t, "1\n2\n", "push", "q", "--server", server).exits(t, 2, "line 2", "the spool is full", "1 message sent before it")
	require.Equal(t, "queued=1 duplicate=0 failed=1\n", r.stdout)
}

func TestPushExitCodes(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("push")
	require.Empty(t, c.run(t, "\n", "push", queue).exits(t, 4).stderr)
	c.run(t, "", "push", queue, "-f", c.file(t, "orders.csv", "")).exits(t, 4, "orders.csv has no records")
	c.with("QUEEN_TOKEN=wrong").run(t, "1\n", "push", queue).exits(t, 3)
	c.with(fmt.Sprintf("QUEEN_SERVER=http://127.0.0.1:%d", freeport.For(t))).run(t, "1\n", "push", queue).exits(t, 2)
	c.run(t, "1\n", "push", queue, "--batch", "100000").exits(t, 0)
	for args, text := range map[string]string{
		"--retry-for -1s": "--retry-for", "--batch 0": "--batch", "--batch 100001": "--batch", "--data x": "not valid JSON", "--data 1 -f x": "exclude",
		"-f missing": "missing", "--header a": "name=value", "--format xml": "jsonl", "--partition-key a": "line 1",
	} {
		c.run(t, "1\n", append([]string{"push", queue}, strings.Fields(args)...)...).exits(t, 1, text)
	}
}

func TestImportKeepsWhatExportWrote(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("import")
	exported := `{"queue":"old","partition":"p","offset":4,"transactionId":"a","headers":{"h":"v"},"data":{"n" : 1.10,"n":"<"}}
{"queue":"old","partition":"p","createdAt":"2026-01-01T00:00:00Z","partitionId":"x","traceId":"t","transactionId":"b","data":null}
`
	r := c.run(t, exported, "import", queue).exits(t, 0)
	require.Equal(t, "queued=2 duplicate=0 failed=0\n", r.stdout)
	require.Empty(t, r.stderr)
	require.Equal(t, "queued=0 duplicate=2 failed=0\n", c.run(t, exported, "import", queue).exits(t, 0).stdout)
	got := pushed(t, c, queue, "p")
	require.Equal(t, []string{`{"n" : 1.10,"n":"<"}`, "null"}, got.Payloads())
	require.Equal(t, "a", got.Messages[0].TransactionID)
	require.JSONEq(t, `{"h":"v"}`, string(got.Messages[0].Headers))
	require.JSONEq(t, `{"traceId":"t"}`, string(got.Messages[1].Headers))

	for _, command := range [][]string{{"import", queue}, {"push", queue, "--wrapped"}} {
		c.run(t, `{"data":1,"partiton":"p"}`, command...).exits(t, 1, `line 1: the member "partiton" is unknown`, "may have partition", "0 messages sent")
	}
	c.run(t, `{"data":null,"error":"encryption_key_missing"}`, "import", queue).exits(t, 1, "could not be read")
	c.run(t, `{"id":1}`, "import", queue).exits(t, 1, `"data" is missing`)
}

func TestPrintedMessagesCanBePushedAgain(t *testing.T) {
	o := withOrders(t)
	o.settle("g", "a", "dlq", 1)
	o.sh("dlq redrive orders --yes", 0)
	o.settle("g", "a", "dlq", 3)
	for i, line := range []string{
		"export orders", "peek orders", "peek orders -o json", "tail orders", "tail orders --no-group", "pop orders -n 9",
		"dlq list orders", "dlq list orders -o ndjson",
	} {
		printed, queue := o.sh(line, 0).stdout, fmt.Sprint("copy", i)
		require.Empty(t, o.run(t, printed, "push", queue, "--wrapped").exits(t, 0).stderr, line)
		require.Contains(t, printedMember(t, o.sh("export "+queue+" --partition a", 0), "data"), "2", line)
	}
}

func TestImportWarnsAboutIDsThatAnEarlierPartStored(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("parts")
	const first = `{"transactionId":"t","offset":0,"data":0}` + "\n"
	const second = `{"transactionId":"t","offset":1,"data":1}` + "\n" + `{"transactionId":"t","offset":2,"data":2}`
	c.run(t, first, "import", queue).exits(t, 0)
	c.run(t, second, "import", queue, "-q").exits(t, 0, "1 of the messages were not stored", "in one command")
	c.run(t, first+second, "import", queue).exits(t, 0)
	require.ElementsMatch(t, []string{"0", "1", "2"}, pushed(t, c, queue, "Default").Payloads())
}
