package sweeper_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	sampleTraceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	sampleTracestate  = "rojo=00f067aa0ba902b7,congo=t61rcWkgMzE"
)

// headersOf decodes the member "headers". It returns nil if that is absent.
func headersOf(t *testing.T, raw json.RawMessage) (out object) {
	t.Helper()
	if raw != nil {
		require.NoError(t, json.Unmarshal(raw, &out))
		require.NotEmpty(t, out)
	}
	return out
}

// poppedHeaders waits for n messages of the partition p and returns their headers.
func poppedHeaders(t *testing.T, b *harness.Broker, queue string, n int) (out []object) {
	t.Helper()
	harness.Eventually(t, timeout, "the messages of "+queue, func() bool {
		for _, m := range b.PopPartition(t, queue, "p", "batch=1000&autoAck=true").Messages {
			out = append(out, headersOf(t, m.Headers))
		}
		return len(out) >= n
	})
	return out
}

// sendWith posts a body with the given HTTP headers and requires a 2xx.
func sendWith(t *testing.T, b *harness.Broker, path string, body object, header ...string) harness.Response {
	t.Helper()
	text, err := json.Marshal(body)
	require.NoError(t, err)
	a, err := b.Call(t.Context(), http.MethodPost, path, text, header...)
	require.NoError(t, err)
	require.Less(t, a.Status, 300, a)
	return a
}

func itemsWith(queue string, headers ...object) (items []object) {
	for _, h := range headers {
		items = append(items, object{"queue": queue, "partition": "p", "payload": "secret payload", "headers": h})
	}
	return items
}

// The cases share a broker that encrypts, spools and propagates traces.
//
//nolint:tparallel // the cases change the state of the shared broker
func TestHeaders(t *testing.T) {
	t.Parallel()
	key := "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("5a", 32)
	b := harness.StartOne(t, key, "QUEEN_PROPAGATE_TRACE=true", "QUEEN_EPHEMERAL_REQUIRE_GRANT=false",
		"FILE_BUFFER_DIR="+filepath.Join(t.TempDir(), "spool"))
	harness.StartSweeper(t, b.DB, append(slices.Clone(quickAttempts), key, "QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS=1000")...)
	for name, run := range map[string]func(*testing.T, *harness.Broker, string){
		"timers": timersKeepHeaders, "encryption": headersStayInTheClear, "spool": spoolKeepsHeaders, "ephemeral": ephemeralMessagesKeepHeaders,
		"trace": traceIsPropagated, "trace-fast-path": traceIsPropagatedOnTheFastPath,
	} {
		t.Run(name, func(t *testing.T) { run(t, b, name) })
	}
}

func timersKeepHeaders(t *testing.T, b *harness.Broker, q string) {
	b.Configure(t, q, `{"encryptionEnabled":true}`)
	timer := func(key string, delayMs int, headers object) object {
		op := schedule(q, key, "p", delayMs)
		op["headers"] = headers
		return op
	}
	broken := timer("broken", 0, object{"of": "broken"})
	broken["payloadZstd"], broken["payload"] = true, base64.StdEncoding.EncodeToString([]byte("not compressed"))
	sendWith(t, b, timersPath, object{"operations": []object{timer("a", later, object{"old": "1"}), timer("b", later, object{"old": "2"})}})
	sendWith(t, b, timersPath, object{"operations": []object{timer("a", 0, object{"new": "é\n"}), timer("b", 0, nil), broken}})
	sendWith(t, b, txPath, object{"timers": []object{timer("c", 0, object{"in": "transaction"})}})
	require.ElementsMatch(t, []object{{"new": "é\n"}, nil, {"in": "transaction"}}, poppedHeaders(t, b, q, 3))
	harness.Eventually(t, timeout, "the dead letter", func() bool { return len(b.DLQ(t, q, "")) == 1 })
	require.Equal(t, object{"of": "broken"}, headersOf(t, b.DLQ(t, q, "")[0].Headers))
}

func headersStayInTheClear(t *testing.T, b *harness.Broker, q string) {
	b.Configure(t, q, `{"encryptionEnabled":true}`)
	want := object{"route": "readable header"}
	sendWith(t, b, "/api/v1/push", object{"items": itemsWith(q, want)})
	partition := b.DB.PartitionID(t, q, "p")
	b.AckOK(t, "", b.PopPartition(t, q, "p", "").Acks("dlq")...)
	for _, stored := range []string{
		string(harness.Value[[]byte](t, b.DB, `SELECT blob FROM queen.log_segments WHERE partition_id = $1::uuid`, partition)),
		harness.Value[string](t, b.DB, `SELECT d::text FROM queen.log_dlq AS d WHERE partition_id = $1::uuid`, partition),
	} {
		require.Contains(t, stored, "readable header")
		require.NotContains(t, stored, "secret payload")
	}
	require.Equal(t, want, headersOf(t, b.DLQ(t, q, "")[0].Headers))
	sendWith(t, b, "/api/v1/dlq/redrive", object{"queue": q})
	require.Equal(t, []object{want}, poppedHeaders(t, b, q, 1))
}

func spoolKeepsHeaders(t *testing.T, b *harness.Broker, q string) {
	want := []object{{"n": "1"}, nil, {"long": strings.Repeat("x", 8000)}, nil}
	sendWith(t, b, "/api/v1/system/maintenance", object{"enabled": true})
	results := sendWith(t, b, "/api/v1/push", object{"items": itemsWith(q, want...)}).Objects(t)
	sendWith(t, b, "/api/v1/system/maintenance", object{"enabled": false})
	require.Equal(t, "buffered", results[0]["status"])
	require.Equal(t, want, poppedHeaders(t, b, q, len(want)))
}

func ephemeralMessagesKeepHeaders(t *testing.T, b *harness.Broker, q string) {
	want := object{"source": "web"}
	sendWith(t, b, "/api/v1/ephemeral/push", object{"queue": q, "messages": []object{{"payload": 0, "headers": want}, {"payload": 1}}})
	var popped struct{ Messages []object }
	b.Get(t, "/api/v1/ephemeral/pop?batch=2&queue="+q).Into(t, &popped)
	require.Len(t, popped.Messages, 2)
	require.Equal(t, []any{0.0, want}, []any{popped.Messages[0]["payload"], popped.Messages[0]["headers"]})
	require.NotContains(t, popped.Messages[1], "headers")
	require.Empty(t, sendWith(t, b, "/api/v1/ephemeral/ack", object{"queue": q, "acks": popped.Messages}).Header.Get("Queen-Warning"))

	sendWith(t, b, "/api/v1/ephemeral/configure", object{"queue": q, "options": object{"maxBytes": 100}})
	for headers, status := range map[string]int{`{"k":"` + strings.Repeat("x", 100) + `"}`: http.StatusTooManyRequests, `{"k":1}`: http.StatusBadRequest} {
		a := b.Post(t, "/api/v1/ephemeral/push", fmt.Sprintf(`{"queue":%q,"messages":[{"payload":0,"headers":%s}]}`, q, headers))
		require.Equal(t, status, a.Status, a)
	}
}

func traceIsPropagated(t *testing.T, b *harness.Broker, q string) {
	parent, both := object{"traceparent": sampleTraceparent}, object{"traceparent": sampleTraceparent, "tracestate": sampleTracestate}
	traced := []string{"traceparent", sampleTraceparent, "tracestate", sampleTracestate}
	filled := func(bytes int) object { return object{"k": strings.Repeat("x", bytes-1)} }
	many := func(n int) object {
		out := object{}
		for i := range n {
			out[fmt.Sprint("k", i)] = ""
		}
		return out
	}
	// requireAdded sends two items with the given headers, as a push and as a transaction.
	requireAdded := func(own, added object, header ...string) {
		t.Helper()
		want := own
		if added != nil {
			want = maps.Clone(added)
			maps.Copy(want, own)
		}
		sendWith(t, b, "/api/v1/push", object{"items": itemsWith(q, own, own)}, header...)
		sendWith(t, b, txPath, object{"operations": []object{{"type": "push", "items": itemsWith(q, own, own)}}}, header...)
		require.Equal(t, slices.Repeat([]object{want}, 4), poppedHeaders(t, b, q, 4), header)
	}
	parentBytes := len("traceparent" + sampleTraceparent)
	for _, c := range []struct{ own, added object }{
		{nil, both}, {object{"a": "b"}, both},
		{object{"traceparent": "its own"}, nil}, {object{"Traceparent": "its own"}, nil}, {object{"tracestate": "own=1"}, parent},
		{many(62), both}, {many(63), parent}, {many(64), nil},
		{filled(8192 - parentBytes), parent}, {filled(8193 - parentBytes), nil},
	} {
		requireAdded(c.own, c.added, traced...)
	}
	for _, malformed := range []string{
		"", "nonsense", strings.ToUpper(sampleTraceparent), sampleTraceparent + "-more", "ff" + sampleTraceparent[2:], sampleTraceparent[:54],
		"00-" + strings.Repeat("0", 32) + sampleTraceparent[35:], sampleTraceparent[:36] + strings.Repeat("0", 16) + "-01",
	} {
		requireAdded(nil, nil, "traceparent", malformed, "tracestate", sampleTracestate)
	}
	laterVersion := "01" + sampleTraceparent[2:] + "-more"
	requireAdded(nil, object{"traceparent": laterVersion}, "traceparent", laterVersion)
	first := "a=" + strings.Repeat("x", 254)
	longest := first + ",b=" + strings.Repeat("x", 253) // 512 characters
	for sent, want := range map[string]string{longest: longest, longest + "x": first, longest + ",c=1": longest} {
		requireAdded(nil, object{"traceparent": sampleTraceparent, "tracestate": want}, "traceparent", sampleTraceparent, "tracestate", sent)
	}
	requireAdded(nil, parent, "traceparent", sampleTraceparent, "tracestate", "not a list")
}

func traceIsPropagatedOnTheFastPath(t *testing.T, b *harness.Broker, q string) {
	var want []object
	other := harness.NewClient(b.URL) // asks without disturbing the connection
	onFastPath := regexp.MustCompile(`(?m)^queen_http_fast_path_connections(\{.*\})? [1-9]`)
	// On a busy machine net/http's client may replace a connection, and the new one starts over.
	harness.Eventually(t, timeout, "the connection moves to the fast path, which caches heads", func() bool {
		for i := range 40 {
			parent := fmt.Sprintf("%s%x-01", sampleTraceparent[:51], i%3)
			sendWith(t, b, "/api/v1/push", object{"items": itemsWith(q, nil)}, "traceparent", parent)
			sendWith(t, b, "/api/v1/push", object{"items": itemsWith(q, nil)})
			want = append(want, object{"traceparent": parent}, nil)
		}
		return onFastPath.Match(other.Get(t, "/metrics/prometheus").Body)
	})
	require.Equal(t, want, poppedHeaders(t, b, q, len(want)))
}

// The payloads are tiny, so only the headers can reach the bounds of a pop and of a page of timers.
// The test runs alone: beside tests with a load, a full page can exceed the statement timeout for timers.
func TestHeadersCountTowardsBounds(t *testing.T) {
	b, q := harness.StartOne(t), "bounds"
	const count = 400 // of 48 KB each, because JSON escapes the characters
	large := object{"k": strings.Repeat("\x01", 8000)}
	for range count / 50 { // in segments that are much smaller than a response
		sendWith(t, b, "/api/v1/push", object{"items": itemsWith(q, slices.Repeat([]object{large}, 50)...)})
	}
	first := b.ForLoad().PopPartition(t, q, "p", "batch=1000&autoAck=true")
	require.Less(t, len(first.Messages), count)
	require.LessOrEqual(t, len(first.Body), 16<<20)

	var ops []object
	for i := range count / 2 {
		op := schedule(q, fmt.Sprint("k", i), "p", later)
		op["headers"] = large
		ops = append(ops, op)
	}
	sendWith(t, b, timersPath, object{"operations": ops})
	var page, rest struct {
		Rows      []struct{}
		Truncated bool
		NextAfter string
	}
	b.ForLoad().Get(t, timersPath+"/"+q+"?limit=1000").Into(t, &page)
	require.True(t, page.Truncated)
	b.ForLoad().Get(t, timersPath+"/"+q+"?limit=1000&after="+page.NextAfter).Into(t, &rest)
	require.Equal(t, len(ops), len(page.Rows)+len(rest.Rows))
}
