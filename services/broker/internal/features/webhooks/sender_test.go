package webhooks

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/longtest"
)

var smallDelivery = &delivery{payload: []byte(`{}`)}

func senderFor(t *testing.T, allow, caCert string) *Sender {
	t.Helper()
	s, err := NewSender(allow, caCert)
	require.NoError(t, err)
	s.transport.IdleConnTimeout = 0 // Counts of connections must not depend on the machine's speed.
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
	discardBody(&http.Response{ContentLength: -1, Body: io.NopCloser(body)}, func() {})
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

func TestSenderDoesNotRepeatARequest(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	url := serveHandler(t, func(_ http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "k", r.Header.Get("Idempotency-Key"))
		if requests.Add(1) == 2 {
			panic(http.ErrAbortHandler)
		}
	})
	s := loopbackSender(t)
	e := storedEndpoint(t, url, secrets{Secret: secretOfZeros, Headers: map[string]string{"Idempotency-Key": "k"}}, 0)
	require.Equal(t, outcomeSuccess, s.send(t.Context(), e, smallDelivery).outcome)
	require.Equal(t, "the connection was closed before a response arrived", s.send(t.Context(), e, smallDelivery).failure)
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
