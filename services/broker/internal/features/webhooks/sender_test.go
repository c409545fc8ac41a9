package webhooks

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/testing/longtest"
)

var smallDelivery = &delivery{payload: []byte(`{}`)}

func senderFor(t *testing.T, allow, caCert string) *Sender {
	t.Helper()
	return senderWith(t, config.Webhooks{Allow: allow, CACert: caCert})
}

func senderWith(t *testing.T, cfg config.Webhooks) *Sender {
	t.Helper()
	s, err := NewSender(cfg, maxConcurrency, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	// Counts of connections must not depend on the machine's speed.
	s.connections.pool.IdleConnTimeout, s.connections.replaceAt = 0, time.Now().Add(time.Hour)
	t.Cleanup(s.Close)
	return s
}

func loopbackSender(t *testing.T) *Sender {
	t.Helper()
	return senderFor(t, "127.0.0.1", "")
}

func serveHandler(t *testing.T, handler http.HandlerFunc) (url string) {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// serveBytes responds with the given text, and keeps the connection open until the sender closes it.
func serveBytes(t *testing.T, response string) (url string) {
	t.Helper()
	return serveHandler(t, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if assert.NoError(t, err) {
			defer conn.Close()
			_, _ = io.WriteString(conn, strings.ReplaceAll(response, "\n", "\r\n"))
			_, _ = io.Copy(io.Discard, conn)
		}
	})
}

// None of these responses has a complete body, so each also shows that send does not wait for one.
func TestSenderOutcomes(t *testing.T) {
	t.Parallel()
	ok := result{outcome: outcomeSuccess, status: 200}
	invalid := result{outcome: outcomeConnection, failure: "the connection gave no valid HTTP response with at most 32 KiB of headers"}
	failed := func(status int, text string) result {
		return result{outcome: outcomeStatus, status: status, failure: text}
	}
	for name, tc := range map[string]struct {
		head string
		want result
	}{
		"stalled body":    {"200 OK\nContent-Length: 100", ok},
		"broken body":     {"200 OK\nTransfer-Encoding: chunked\nContent-Encoding: gzip", ok},
		"early hints":     {"103 Early Hints\n\nHTTP/1.1 200 OK", ok},
		"long header":     {"200 OK\nA: " + strings.Repeat("a", maxResponseHeaderBytes-100), ok},
		"too long header": {"200 OK\nA: " + strings.Repeat("a", maxResponseHeaderBytes), invalid},
		"not HTTP":        {"private", invalid},
		"101":             {"101 private\nConnection: Upgrade\nUpgrade: x", failed(101, "HTTP 101 Switching Protocols")},
		"204":             {"204 private", result{outcome: outcomeSuccess, status: 204}},
		"299":             {"299 private", result{outcome: outcomeSuccess, status: 299}},
		"307":             {"307 private\nLocation: /private", failed(307, "HTTP 307 Temporary Redirect (redirects are not followed)")},
		"410":             {"410 private", result{outcome: outcomeGone, status: 410, failure: "HTTP 410 Gone"}},
		"429":             {"429 private", failed(429, "HTTP 429 Too Many Requests")},
		"503":             {"503 private\nRetry-After: 60", result{outcome: outcomeRetryAfter, status: 503, failure: "HTTP 503 Service Unavailable", retryAfter: time.Minute}},
		"599":             {"599 private\nRetry-After: 60", failed(599, "HTTP 599")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url := serveBytes(t, "HTTP/1.1 "+tc.head+"\n\nprivate\n")
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			got := loopbackSender(t).send(ctx, endpointAt(t, url+"?private"), smallDelivery)
			got.elapsed = 0
			require.Equal(t, tc.want, got)
			require.NoError(t, ctx.Err())
		})
	}
}

func TestSenderReadsRetryAfter(t *testing.T) {
	t.Parallel()
	delay := func(value, date string, maxDelay time.Duration) time.Duration {
		header := http.Header{"Retry-After": {value}, "Date": {date}}
		return responseResult(&http.Response{StatusCode: http.StatusTooManyRequests, Header: header}, maxDelay).retryAfter
	}
	for value, seconds := range map[string]time.Duration{
		"0": 1, "2": 2, "3599": 3599, "3601": 3600, "99999999999999999999999": 3600, "": 0, "-1": 0, "soon": 0,
		"Sun, 06 Nov 1994 08:00:30 GMT": 30, "Sunday, 06-Nov-94 08:00:30 GMT": 30, "Sun Nov  6 08:00:30 1994": 30,
		"Sun, 06 Nov 1994 07:00:00 GMT": 1, "Fri, 31 Dec 9999 23:59:59 GMT": 3600,
	} {
		assert.Equal(t, seconds*time.Second, delay(value, "Sun, 06 Nov 1994 08:00:00 GMT", time.Hour), value)
	}
	assert.InDelta(t, 30, delay(time.Now().UTC().Add(30*time.Minute).Format(http.TimeFormat), "", time.Hour).Minutes(), 1)
	assert.Equal(t, time.Second, delay("5", "", 0))
}

func TestSenderReadsOnlyTheStartOfABody(t *testing.T) {
	t.Parallel()
	body := strings.NewReader(strings.Repeat("a", maxResponseBodyBytes+1))
	require.Len(t, readBody(&http.Response{ContentLength: -1, Body: io.NopCloser(body)}, func() {}, true), maxShownResponseBytes)
	require.Equal(t, 1, body.Len())
}

func TestSenderTellsATimeoutFromACancellation(t *testing.T) {
	t.Parallel()
	s, e := loopbackSender(t), endpointAt(t, serveBytes(t, ""))
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.Equal(t, outcomeCancelled, s.send(ctx, e, smallDelivery).outcome)
	e.TimeoutMs = 50
	r := s.send(t.Context(), e, smallDelivery)
	require.Equal(t, outcomeTimeout, r.outcome)
	require.Equal(t, "timeout: no response within 50 ms", r.failure)
}

func TestSenderKeepsTheConnectionsOfConcurrentRequests(t *testing.T) {
	t.Parallel()
	concurrency := longtest.Pick(200, 1000)
	const rounds = 4
	var arrived [rounds]sync.WaitGroup
	var requests, connections atomic.Int64
	var seen sync.Map
	for i := range arrived {
		arrived[i].Add(concurrency)
	}
	s, e := loopbackSender(t), endpointAt(t, serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
		if _, known := seen.LoadOrStore(r.RemoteAddr, true); !known {
			connections.Add(1)
		}
		round := &arrived[int(requests.Add(1)-1)/concurrency]
		round.Done()
		round.Wait()
		_, _ = io.WriteString(w, "ok")
	}))
	for range rounds {
		var sends sync.WaitGroup
		for range concurrency {
			sends.Go(func() { assert.Equal(t, outcomeSuccess, s.send(t.Context(), e, smallDelivery).outcome) })
		}
		sends.Wait()
	}
	// A stall of the machine can cost the connections of one round.
	require.LessOrEqual(t, int(connections.Load()), 2*concurrency)
}

func TestSenderRepeatsARequestOnceIfAKeptConnectionWasClosed(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	url := serveHandler(t, func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "k", r.Header.Get("Idempotency-Key"))
		switch requests.Add(1) {
		case 2, 5, 6, 7:
			panic(http.ErrAbortHandler)
		case 9:
			conn, _, _ := http.NewResponseController(w).Hijack()
			_, _ = io.WriteString(conn, "HTTP/1.1 20")
			_ = conn.Close()
		}
	})
	s := loopbackSender(t)
	e := storedEndpoint(t, url, secrets{Secret: secretOfZeros, Headers: map[string]string{"Idempotency-Key": "k"}}, 0)
	for _, want := range []struct {
		outcome  outcome
		requests int32
	}{
		{outcomeSuccess, 1}, {outcomeSuccess, 3}, // the new connection works
		{outcomeSuccess, 4}, {outcomeConnection, 6}, // it fails too
		{outcomeConnection, 7},                      // no connection was kept
		{outcomeSuccess, 8}, {outcomeConnection, 9}, // the response had begun
	} {
		require.Equal(t, want.outcome, s.send(t.Context(), e, smallDelivery).outcome, want)
		require.Equal(t, want.requests, requests.Load())
	}
}

func TestSenderBeginsNoRequestOnAnOldConnection(t *testing.T) {
	t.Parallel()
	from := make(chan string, 3)
	s, e := loopbackSender(t), endpointAt(t, serveHandler(t, func(_ http.ResponseWriter, r *http.Request) { from <- r.RemoteAddr }))
	send := func() string {
		require.Equal(t, outcomeSuccess, s.send(t.Context(), e, smallDelivery).outcome)
		return <-from
	}
	first := send()
	require.Equal(t, first, send())
	s.connections.pooled(s.connections.replaceAt)
	require.NotEqual(t, first, send())
	require.Eventually(t, func() bool { return s.connections.open.Load() == 1 }, time.Minute, time.Millisecond)
}

func TestSenderShowsTheStartOfAFailureAsText(t *testing.T) {
	t.Parallel()
	s := senderWith(t, config.Webhooks{Allow: "127.0.0.1", ShowResponses: true})
	for _, tc := range []struct {
		status     int
		body, want string
	}{
		{200, "fine", ""},
		{422, " <b>é</b>\r\n\tno\n", "<b>é</b>\n\tno"},
		{500, "a\x00\x1b[2J\xff\u202eb", "a\ufffd\ufffd[2J\ufffd\ufffdb"},
		{503, strings.Repeat("a", 1<<20), strings.Repeat("a", maxShownResponseBytes)},
	} {
		e := endpointAt(t, serveHandler(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", strconv.Itoa(len(tc.body)))
			w.WriteHeader(tc.status)
			_, _ = io.WriteString(w, tc.body)
		}))
		// A stall of the machine can outlast the wait for a body.
		assert.Eventually(t, func() bool { return s.send(t.Context(), e, smallDelivery).response == tc.want }, time.Minute, time.Millisecond, tc.want)
		assert.Empty(t, loopbackSender(t).send(t.Context(), e, smallDelivery).response)
	}
}
