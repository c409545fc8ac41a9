package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// respondWith starts a server that responds with the statuses in turn, repeating the last, and counts
// its requests. Status 0 drops the connection.
func respondWith(t *testing.T, statuses ...int) (url string, requests *atomic.Int64) {
	t.Helper()
	requests = new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		status := statuses[min(int(requests.Add(1)), len(statuses))-1]
		if status == 0 {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, `{"error":"no"}`)
	}))
	t.Cleanup(server.Close)
	return server.URL, requests
}

func mustNew(t *testing.T, config Config) *Client {
	t.Helper()
	c, err := New(config)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestFormsOfBrokerURLs(t *testing.T) {
	t.Parallel()
	require.Equal(t, DefaultURL, mustNew(t, Config{}).URL())
	for raw, want := range map[string]string{
		"queen:6632": "http://queen:6632", " HTTPS://queen/ ": "https://queen", "http://[::1]:1/mq/": "http://[::1]:1/mq",
	} {
		require.Equal(t, want, mustNew(t, Config{URLs: []string{raw}}).URL())
	}
	for _, raw := range []string{"", "ftp://queen", "http://", "http://queen?x=1", "http://me:secret@queen"} {
		_, err := New(Config{URLs: []string{raw}})
		require.ErrorContains(t, err, "broker URL", raw)
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestWhichRequestsAreRepeated(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		status     int
		idempotent bool
		requests   int64
	}{
		{429, false, 2}, {408, false, 2}, {503, false, 1}, {0, false, 1},
		{503, true, 2}, {500, true, 2}, {0, true, 2}, {400, true, 1}, {401, true, 1}, {302, true, 1},
	} {
		url, requests := respondWith(t, test.status, 200)
		err := mustNew(t, Config{URLs: []string{url}}).Do(t.Context(), Request{Method: http.MethodPost, Path: "/x", Idempotent: test.idempotent}, nil)
		require.Equal(t, test.requests, requests.Load(), "%+v", test)
		require.Equal(t, test.requests == 1, err != nil, "%+v: %v", test, err)
	}
}

func TestMaxAttempts(t *testing.T) {
	t.Parallel()
	for attempts, succeeds := range map[int]bool{2: false, 3: true} {
		url, requests := respondWith(t, 503, 503, 200)
		err := mustNew(t, Config{URLs: []string{url}, MaxAttempts: attempts}).Do(t.Context(), Request{Path: "/x"}, nil)
		require.Equal(t, succeeds, err == nil)
		require.EqualValues(t, attempts, requests.Load())
	}
}

func TestTheClientKeepsToTheBrokerThatResponds(t *testing.T) {
	t.Parallel()
	first, toFirst := respondWith(t, 200, 503, 200)
	second, toSecond := respondWith(t, 200)
	c := mustNew(t, Config{URLs: []string{first, second}})
	for range 4 {
		require.NoError(t, c.Do(t.Context(), Request{Path: "/x"}, nil))
	}
	require.Equal(t, []int64{2, 3}, []int64{toFirst.Load(), toSecond.Load()})
}

func TestTheTimeoutEndsAnAttempt(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(server.Close)
	began := time.Now()
	err := mustNew(t, Config{URLs: []string{server.URL}, Timeout: time.Millisecond, MaxAttempts: 1}).
		Do(t.Context(), Request{Path: "/x", Wait: 50 * time.Millisecond}, nil)
	require.ErrorAs(t, err, new(*ConnectionError))
	require.GreaterOrEqual(t, time.Since(began), 50*time.Millisecond, "the wait of a pop extends the timeout")
}

func TestEveryAttemptGetsATokenOverTLS(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(r.Header.Get("Authorization"))
	}))
	server.StartTLS()
	t.Cleanup(server.Close)
	err := mustNew(t, Config{URLs: []string{server.URL}}).Do(t.Context(), Request{Path: "/x"}, nil)
	require.ErrorAs(t, err, new(*tls.CertificateVerificationError))
	require.False(t, Temporary(err))

	roots, calls := x509.NewCertPool(), 0
	roots.AddCert(server.Certificate())
	c := mustNew(t, Config{URLs: []string{server.URL}, TLS: &tls.Config{RootCAs: roots}, Token: func(context.Context) (string, error) {
		if calls++; calls == 1 {
			return "", errors.New("the issuer is down")
		}
		return fmt.Sprintf("token-%d\n", calls), nil
	}})
	for _, want := range []string{"Bearer token-2", "Bearer token-3"} {
		var got string
		require.NoError(t, c.Do(t.Context(), Request{Path: "/x"}, &got))
		require.Equal(t, want, got)
	}
}

func TestAnEmptyNameNeverReachesAnotherRoute(t *testing.T) {
	t.Parallel()
	url, requests := respondWith(t, 200)
	c := mustNew(t, Config{URLs: []string{url}})
	for _, path := range []string{Path("/queues/%s", ""), Path("/queues/%s/depth", "")} {
		require.ErrorIs(t, c.Do(t.Context(), Request{Path: path}, nil), ErrInvalid)
	}
	_, err := c.Seek(t.Context(), Scope{Queue: "q"}, ToEnd())
	require.ErrorContains(t, err, QueueModeGroup)
	require.Zero(t, requests.Load())
}

func TestOnSendCannotSplitAnEphemeralPush(t *testing.T) {
	t.Parallel()
	url, requests := respondWith(t, 201)
	c := mustNew(t, Config{URLs: []string{url}, OnSend: func(_ context.Context, m *Outgoing) error {
		m.Partition = fmt.Sprint(m.Payload)
		return nil
	}})
	one, two := EphemeralOutgoing{Payload: 1}, EphemeralOutgoing{Payload: 2}
	require.NoError(t, c.Ephemeral("q").Push(t.Context(), "", one, one))
	require.ErrorIs(t, c.Ephemeral("q").Push(t.Context(), "", one, two), ErrInvalid)
	require.EqualValues(t, 1, requests.Load())
}

func TestBackoff(t *testing.T) {
	t.Parallel()
	require.LessOrEqual(t, backoff(1, nil), minBackoff)
	require.InDelta(t, maxBackoff*3/4, backoff(1000, nil), float64(maxBackoff/4))
	for after, least := range map[string]time.Duration{"59": 59 * time.Second, "3600": maxRetryAfter} {
		err := newError("/x", &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{"Retry-After": {after}}}, nil)
		require.InDelta(t, least+least/8, backoff(1, err), float64(least/8))
	}
}

func TestTextOfErrors(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		`{"error":"a","detail":"b"}`:        "a: b (HTTP 503)",
		`[{"status":"failed","error":"a"}]`: "a (HTTP 503)",
		`<html>`:                            "Service Unavailable (HTTP 503)",
	} {
		require.EqualError(t, newError("/x", &http.Response{StatusCode: http.StatusServiceUnavailable}, []byte(body)), want)
	}
}

func TestOnlyABrokersResponseSaysNotFound(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		path, body string
		broker     bool
	}{
		{"/api/v1/schedules/q/k", `{"error":"schedule not found"}`, true},
		{"/api/v1/schedules/q/k", `{"error":"Not Found","status":404}`, false},
		{"/api/v1/schedules/q/k", `{"error":{"code":404}}`, false},
		{"/api/v1/schedules/q/k", `404 page not found`, false},
		{"/api/v1/ack/batch", `{"error":"no route"}`, false},
		{"/api/v1/ack/batch", `{"error":"Not Found","code":"no_such_route"}`, true},
	} {
		err := newError(tc.path, &http.Response{StatusCode: http.StatusNotFound}, []byte(tc.body))
		require.Equal(t, []bool{tc.broker, !tc.broker, !tc.broker}, []bool{errors.Is(err, ErrNotFound), errors.Is(err, ErrNotBroker), Temporary(err)}, tc)
	}
}

func TestLimitsOfAWorkersName(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("é", MaxWorkerNameBytes/2)
	require.Equal(t, longest, mustNew(t, Config{WorkerName: longest}).WorkerName())
	for _, name := range []string{longest + "x", "a\nb", "\xff"} {
		require.ErrorIs(t, errorOf(New(Config{WorkerName: name})), ErrInvalid)
	}
}

// heldBroker counts requests, and responds to those for keys and timers only when it is released.
type heldBroker struct {
	requests atomic.Int64
	released chan struct{}
}

func (b *heldBroker) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != "/api/v1/push" {
		b.requests.Add(1)
		<-b.released
	}
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
}

func TestCallsForKeysAndTimersTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &heldBroker{released: make(chan struct{})}
		c := mustNew(t, Config{HTTPClient: &http.Client{Transport: b}, MaxAttempts: 1})
		post := func(path string) error { return c.Do(t.Context(), Request{Method: http.MethodPost, Path: path}, nil) }
		paths := []string{"/api/v1/kv", "/api/v1/timers", "/api/v1/schedules/q/k"}
		results := make(chan error)
		start := func(n int) {
			for i := range n {
				go func() { results <- post(paths[i%len(paths)]) }()
			}
			synctest.Wait()
		}
		start(maxKeyRequests + 1)
		require.EqualValues(t, maxKeyRequests, b.requests.Load())
		require.NoError(t, post("/api/v1/push"))
		late := <-results
		require.True(t, Temporary(late) && withoutEffect(late), late)

		start(200)
		close(b.released)
		for range maxKeyRequests + 200 {
			require.NoError(t, <-results)
		}
		require.EqualValues(t, maxKeyRequests+200, b.requests.Load())
	})
}
