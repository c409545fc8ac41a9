package e2e_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	timersPath = "/api/v1/timers"

	// arrival is how long the clients' test suites wait for a fired message.
	arrival = 60 * time.Second
	// later is a delay in milliseconds that no test outlasts.
	later = 3_600_000
)

// schedule builds a schedule operation as the clients send it. more replaces or adds members.
func schedule(queue, key string, delayMs int, data any, more ...any) object {
	text, err := json.Marshal(data)
	if err != nil {
		panic(err)
	}
	return plus(object{
		"op": "schedule", "queue": queue, "timerKey": key, "delayMs": delayMs, "txn": "txn-" + key,
		"payload": base64.StdEncoding.EncodeToString(text),
	}, more...)
}

func cancel(queue, key string, more ...any) object {
	return plus(object{"op": "cancel", "queue": queue, "timerKey": key}, more...)
}

// timers sends timer operations and requires a result for each.
func timers(t *testing.T, b *harness.Broker, header []string, ops ...object) []object {
	t.Helper()
	a := send(t, b, header, http.MethodPost, timersPath, mustJSON(t, object{"operations": ops}))
	require.Equal(t, http.StatusOK, a.Status, a)
	var response struct {
		Results []object `json:"results"`
	}
	a.Into(t, &response)
	require.Len(t, response.Results, len(ops), a)
	return response.Results
}

// timerPath is the route of one timer. JavaScript escapes the slash in a key, Go
// does not.
func timerPath(queue, key string, escape func(string) string) string {
	return timersPath + "/" + url.PathEscape(queue) + "/" + escape(key)
}

// eachClient runs a test on the shared broker once as each client.
func eachClient(t *testing.T, test func(t *testing.T, b *harness.Broker, q string, header []string, escape func(string) string)) {
	t.Helper()
	t.Parallel()
	for name, c := range map[string]struct {
		header []string
		escape func(string) string
	}{"JavaScript": {asJS(), url.PathEscape}, "Go": {asGo(), rawSlashes}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			test(t, b, q, c.header, c.escape)
		})
	}
}

func TestTimersClientSchedulePeekAndCancel(t *testing.T) {
	eachClient(t, func(t *testing.T, b *harness.Broker, q string, header []string, escape func(string) string) {
		for _, key := range []string{"k/1", "k", "a b?c#d", "ключ", "p%2Fq", "/k"} {
			began := time.Now()
			r := timers(t, b, header, schedule(q, key, later, object{"n": key}, "partition", "part"))[0]
			id := r["messageId"].(string)
			requireUUIDv7(t, id)
			require.Equal(t, object{"ok": true, "status": "scheduled", "queue": q, "timerKey": key, "txn": "txn-" + key},
				part(r, "ok", "status", "queue", "timerKey", "txn"))
			require.Regexp(t, `^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z$`, r["deliverAt"])
			require.WithinDuration(t, began.Add(later*time.Millisecond), requireInstant(t, r["deliverAt"]), time.Minute)

			a := send(t, b, header, "GET", timerPath(q, key, escape), "")
			require.Equal(t, http.StatusOK, a.Status, a)
			peek := a.Object(t)
			require.Equal(t, object{
				"found": true, "queue": q, "timerKey": key, "partition": "part", "deliverAt": r["deliverAt"], "txn": "txn-" + key, "messageId": id,
				"payloadZstd": false, "encrypted": false, "producerSub": nil, "attempts": 0.0, "lastError": nil, "claimed": false,
			}, part(peek, "found", "queue", "timerKey", "partition", "deliverAt", "txn", "messageId", "payloadZstd", "encrypted",
				"producerSub", "attempts", "lastError", "claimed"), a)
			payload, err := base64.StdEncoding.DecodeString(peek["payload"].(string))
			require.NoError(t, err)
			require.JSONEq(t, mustJSON(t, object{"n": key}), string(payload))
			requireInstant(t, peek["createdAt"])
			requireInstant(t, peek["updatedAt"])

			a = send(t, b, header, "DELETE", timerPath(q, key, escape), "")
			require.JSONEq(t, mustJSON(t, object{"ok": true, "status": "cancelled", "queue": q, "timerKey": key, "txn": "txn-" + key}), string(a.Body))
		}
		require.False(t, b.DB.HasQueue(t, q), "the queue is created only when the timer fires")
		a := send(t, b, header, "GET", timerPath(q, "none/such", escape), "")
		require.Equal(t, http.StatusOK, a.Status)
		require.JSONEq(t, mustJSON(t, object{"found": false, "queue": q, "timerKey": "none/such"}), string(a.Body))
	})
}

func TestTimersClientRawRequests(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	a := b.Post(t, timersPath, `[`+mustJSON(t, schedule(q, "k", later, 1))+`]`)
	require.Equal(t, "scheduled", a.Object(t)["results"].([]any)[0].(object)["status"], a)
	for _, body := range []string{`[]`, `{"operations":[]}`} {
		require.JSONEq(t, `{"results":[]}`, string(b.Post(t, timersPath, body).Body))
	}
	many := make([]object, 256)
	for i := range many {
		many[i] = schedule(q, fmt.Sprint(i), later, i)
	}
	for i, r := range timers(t, b, asJS(), many...) {
		require.Equal(t, fmt.Sprint(i), r["timerKey"])
	}
}

func TestTimersHaveTheDefaultLimits(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	const horizon = 7776000000
	sized := func(bytes int) object {
		return schedule(q, "large", later, 1, "payload", base64.StdEncoding.EncodeToString(make([]byte, bytes)))
	}
	post := func(ops ...object) harness.Response { return b.Post(t, timersPath, mustJSON(t, ops)) }
	requireRejection(t, post(slices.Repeat([]object{cancel(q, "k")}, 257)...), 400, "timers_bad_request", "timers_too_many_ops")
	requireRejection(t, post(schedule(q, "far", horizon+1, 1)), 403, "timer_horizon_exceeded", "timers_horizon")
	requireRejection(t, post(sized(1<<20+1)), 413, "payload_too_large", "timers_payload_too_large")
	require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_timers WHERE queue = $1`, q), "nothing is stored")
	timers(t, b, asJS(), schedule(q, "far", horizon, 1), sized(1<<20))
}

// arrived polls with auto-ack until n messages have arrived, and returns them.
func arrived(t *testing.T, b *harness.Broker, q string, n int) []harness.Message {
	t.Helper()
	var got []harness.Message
	harness.Eventually(t, arrival, "the messages arrive", func() bool {
		p, err := b.TryPop(t.Context(), harness.PopPath(q, "batch=100&wait=false&autoAck=true"))
		require.NoError(t, err)
		got = append(got, p.Messages...)
		return len(got) >= n
	})
	require.Len(t, got, n)
	return got
}

// The subtests of TestTimersClientArrive share one sweeper.
func TestTimersClientArrive(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	harness.StartSweeper(t, b.DB)
	t.Run("with the scheduled ids and payload", func(t *testing.T) {
		eachClient(t, func(t *testing.T, b *harness.Broker, q string, header []string, escape func(string) string) {
			data := object{"order": 7.0, "list": []any{nil, "é<&>"}}
			r := timers(t, b, header, schedule(q, "k/1", 50, data, "partition", "part"))[0]
			m := arrived(t, b, q, 1)[0]
			require.Equal(t, []any{r["messageId"], r["txn"], "part"}, []any{m.ID, m.TransactionID, m.Partition})
			require.JSONEq(t, mustJSON(t, data), string(m.Data))
			require.Nil(t, m.ProducerSub)
			require.Nil(t, m.TraceID)
			require.False(t, requireInstant(t, m.CreatedAt).Before(requireInstant(t, r["deliverAt"]).Truncate(time.Millisecond)), "deliverAt is a floor")
			a := send(t, b, header, "GET", timerPath(q, "k/1", escape), "")
			require.Equal(t, false, a.Object(t)["found"])
			a = send(t, b, header, "DELETE", timerPath(q, "k/1", escape)+"?txn=x", "")
			require.Equal(t, "absent", a.Object(t)["status"], "a delivered timer is absent")
			require.Equal(t, "scheduled", timers(t, b, header, schedule(q, "k/1", later, 1))[0]["status"])
		})
	})
	t.Run("late ones by the next sweep", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		r := timers(t, b, asJS(), schedule(q, "a", -5000, 1), schedule(q, "b", 0, 2), schedule(q, "c", -1, 3))
		require.ElementsMatch(t, column(r, "messageId"), messageIDs(arrived(t, b, q, 3)))
	})
	t.Run("only the last of several schedules of a key", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		timers(t, b, asJS(), schedule(q, "k", later, 1))
		r := timers(t, b, asJS(), schedule(q, "k", 0, 2, "txn", "second"))
		m := arrived(t, b, q, 1)[0]
		require.Equal(t, []any{r[0]["messageId"], "second", "2"}, []any{m.ID, m.TransactionID, string(m.Data)})
		// A transaction id can be scheduled again.
		r = timers(t, b, asJS(), schedule(q, "k", 0, 3, "txn", "second"))
		require.Equal(t, r[0]["messageId"], arrived(t, b, q, 1)[0].ID)
	})
	t.Run("never once cancelled", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		timers(t, b, asJS(), schedule(q, "no", 2000, 1), schedule(q, "yes", 2100, 2))
		require.Equal(t, "cancelled", timers(t, b, asJS(), cancel(q, "no"))[0]["status"])
		require.Equal(t, []string{"2"}, []string{string(arrived(t, b, q, 1)[0].Data)})
		require.EqualValues(t, 1, lastOffsets(t, b, q)+1)
	})
	t.Run("at a parked pop", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		for _, path := range []string{
			harness.PopPath(q, "wait=true&timeout=30000&autoAck=true"), harness.PopPartitionPath(q, "part", "wait=true&timeout=30000&autoAck=true"),
		} {
			w := park(t.Context(), b, path)
			timers(t, b, asJS(), schedule(q, "k", 300, 1, "partition", "part"))
			require.Len(t, w.wait(t).Messages, 1)
		}
	})
	t.Run("in the order of their instants within a partition", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		ops := make([]object, 60)
		for i := range ops {
			ops[(i*37)%60] = schedule(q, fmt.Sprintf("k%02d", (i*11)%60), 1000+i*10, i)
		}
		timers(t, b, asJS(), ops...)
		got := arrived(t, b, q, 60)
		payloads := make([]string, len(got))
		for i, m := range got {
			payloads[i] = string(m.Data)
		}
		require.Equal(t, numbers(0, 60), payloads)
	})
	t.Run("from a transaction", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		a := transact(t, b, object{"operations": []any{}, "timers": []any{schedule(q, "k", 0, 1)}})
		require.Equal(t, true, a["success"], a)
		m := arrived(t, b, q, 1)[0]
		require.Equal(t, a["results"].([]any)[0].(object)["messageId"], m.ID)
	})
	t.Run("of anything that is JSON", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		texts := []string{`null`, `{}`, `"` + repeat(100_000) + `"`, ` [ 1.50 , "\u0000\ud800" ] `, `1e400`}
		var ops []object
		for i, text := range texts {
			ops = append(ops, schedule(q, fmt.Sprint(i), i, nil, "payload", base64.StdEncoding.EncodeToString([]byte(text))))
		}
		timers(t, b, asJS(), ops...)
		for i, m := range arrived(t, b, q, len(texts)) {
			require.Equal(t, strings.TrimSpace(texts[i]), strings.TrimSpace(string(m.Data)), "bytes are kept")
		}
	})
}

func messageIDs(messages []harness.Message) []any {
	out := make([]any, len(messages))
	for i, m := range messages {
		out[i] = m.ID
	}
	return out
}

// lastOffsets sums the last offsets of a queue's partitions. Each is the partition's message count
// minus one.
func lastOffsets(t *testing.T, b *harness.Broker, q string) int64 {
	t.Helper()
	return harness.Value[int64](t, b.DB, `SELECT COALESCE(sum(p.last_offset), -1)::bigint FROM queen.log_partitions AS p
		JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.name = $1`, q)
}
