package check

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/internal/freeport"
)

func noEnv(string) string { return "" }

// serve starts a test server and returns its URL.
func serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(handler)
	t.Cleanup(s.Close)
	return s.URL
}

func runCheck(args ...string) (code int, stdout, stderr string) {
	var out, err bytes.Buffer
	code = Command(args, noEnv, &out, &err)
	return code, out.String(), err.String()
}

func TestArguments(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"flag provided but not defined: -quick":  {"--quick"},
		"one URL is allowed, not 2":              {"http://a", "http://b"},
		"begin with http:// or https://":         {"localhost:6632"},
		"must begin with":                        {"postgres://u:sesame@h/d"},
		"name a host":                            {"http://"},
		"must not have a query or a fragment":    {"http://a/?b=c"},
		"the URL cannot be read":                 {"http://u:sesame%zz@a"},
		"--timeout 99ms":                         {"--timeout", "99ms"},
		"--timeout 1h0m1s":                       {"http://a", "--timeout", "1h1s"},
		`invalid value "soon" for flag -timeout`: {"--timeout=soon"},
		"the token must be one line":             {"--token", "a\nb"},
		"flag needs an argument: -token":         {"http://a", "--token"},
	} {
		code, stdout, stderr := runCheck(args...)
		require.Equal(t, exitUsage, code, args)
		require.Empty(t, stdout, args)
		require.Contains(t, stderr, want, args)
		require.Contains(t, stderr, usage, args)
		require.NotContains(t, stderr, "sesame", args)
	}
	code, stdout, stderr := runCheck("--help")
	require.Equal(t, exitOK, code)
	require.Equal(t, usage, stdout)
	require.Empty(t, stderr)
}

func TestURLPrecedence(t *testing.T) {
	t.Parallel()
	env := map[string]string{}
	getenv := func(name string) string { return env[name] }
	parsed := func(args ...string) Options {
		o, err := parse(args, getenv)
		require.NoError(t, err)
		return o
	}
	require.Equal(t, Options{URL: "http://localhost:6632", Timeout: defaultTimeout}, parsed())
	env["PORT"] = "7000"
	require.Equal(t, "http://localhost:7000", parsed().URL)
	env["QUEEN_URL"], env["QUEEN_TOKEN"] = "https://queen.example.com/base/", "pass"
	require.Equal(t, "https://queen.example.com/base", parsed().URL)
	require.Equal(t, Options{URL: "http://a", Timeout: minTimeout, Token: "other", JSON: true},
		parsed("--json", "http://a", "--timeout", "100ms", "--token", "other"))
	require.Equal(t, Options{URL: "http://a", Timeout: maxTimeout, Token: "pass"}, parsed("--timeout=1h", "http://a/"))
}

func TestOtherServersAreRecognised(t *testing.T) {
	t.Parallel()
	for want, handler := range map[string]http.HandlerFunc{
		"unexpected response 200 with text/html: is this a Queen broker?": func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, "<!doctype html><title>Welcome</title>")
		},
		"unexpected response 404 with text/plain: is this a Queen broker?": http.NotFound,
		"unexpected response 200 with an empty body":                       func(http.ResponseWriter, *http.Request) {},
		"response 200 has no health report: is this a Queen broker?": func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, `{"status":"UP"}`)
		},
		"redirected (302, to https://elsewhere.example/): give the URL of the broker itself": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "https://elsewhere.example/", http.StatusFound)
		},
		"access denied (401): Authentication required; pass a valid token with --token or QUEEN_TOKEN": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusUnauthorized)
			fmt.Fprint(w, `{"error":"Authentication required"}`)
		},
		"access denied (403): Insufficient permissions; the check needs a token with the admin role": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, `{"error":"Insufficient permissions"}`)
		},
		"status 502: upstream": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusBadGateway)
			fmt.Fprint(w, `{"error":"upstream"}`)
		},
	} {
		code, stdout, _ := runCheck(serve(t, handler))
		require.Equal(t, exitFailed, code, want)
		require.Contains(t, stdout, want)
		require.NotContains(t, stdout, "cleanup", "nothing was created")
	}
}

func TestUnreachableServerFails(t *testing.T) {
	t.Parallel()
	code, stdout, _ := runCheck("http://" + freeport.Address(freeport.For(t)))
	require.Equal(t, exitFailed, code)
	require.Contains(t, stdout, "connection refused")

	slow := serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	code, stdout, _ = runCheck(slow, "--timeout", "100ms")
	require.Equal(t, exitFailed, code)
	require.Contains(t, stdout, "no response within 100ms")
}

// broken is a fake broker that rejects pushes and records its requests.
type broken struct {
	mu       sync.Mutex // protects the fields below
	requests []string
	busy     int // number of 429 responses before the first push is handled
}

func (b *broken) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	deletesKey := r.URL.Path == "/api/v1/kv" && bytes.Contains(body, []byte(`"op":"delete"`))
	if deletesKey {
		r.Method = http.MethodDelete // so that the tests find all deletions under one method
	}
	b.requests = append(b.requests, r.Method+" "+r.URL.Path+" "+r.Header.Get("Authorization"))
	switch {
	case r.URL.Path == "/health":
		fmt.Fprint(w, `{"status":"healthy","database":"connected","version":"9.9"}`)
	case r.URL.Path == "/api/v1/push" && b.busy > 0:
		b.busy--
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprint(w, `{"error":"too busy"}`)
	case deletesKey:
		fmt.Fprint(w, `{"results":[{"applied":true}]}`)
	case r.Method == http.MethodDelete:
		fmt.Fprint(w, `{"status":"cancelled","deleted":true,"existed":true}`)
	case r.URL.Path == "/api/v1/configure":
		fmt.Fprint(w, `{}`)
	default:
		w.WriteHeader(http.StatusInternalServerError)
		fmt.Fprint(w, `[{"status":"failed","error":"the disk is full"}]`)
	}
}

func TestAFailedStepLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	b := &broken{busy: 1}
	code, stdout, _ := runCheck("--token", "pass", serve(t, b.ServeHTTP))
	require.Equal(t, exitFailed, code)
	require.Contains(t, stdout, "version 9.9\n")
	require.Contains(t, stdout, "status 500: the disk is full\n")
	require.Contains(t, stdout, "3 of 8 steps failed")
	requests := strings.Join(b.requests, "\n")
	require.Equal(t, 2, strings.Count(requests, "POST /api/v1/push"), "the push is retried after the 429")
	for _, path := range []string{"/api/v1/kv ", "/api/v1/timers/queen-check-", "/api/v1/resources/queues/queen-check-"} {
		require.Contains(t, requests, "DELETE "+path)
	}
	require.Equal(t, len(b.requests), strings.Count(requests, " Bearer pass"))
}

func TestTheCleanupDoesNotOvertakeAnInterruptedWrite(t *testing.T) {
	t.Parallel()
	ctx, interrupt := context.WithCancel(t.Context())
	b := &broken{}
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v1/configure" {
			interrupt()
			time.Sleep(100 * time.Millisecond)
		}
		b.ServeHTTP(w, r)
	})
	passed, err := Run(ctx, Options{URL: url, Timeout: time.Minute}, &textReporter{out: io.Discard})
	require.NoError(t, err)
	require.False(t, passed)
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Regexp(t, `^GET /health ,GET /auth/me ,POST /api/v1/configure (,DELETE [^,]+){3}$`, strings.Join(b.requests, ","))
}

func TestWriteOutlivesAnInterruptButNotItsDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lasts := func(ctx context.Context) time.Duration {
			began := time.Now()
			write, done := withWriteGrace(ctx)
			defer done()
			<-write.Done()
			require.Equal(t, context.Cause(ctx), context.Cause(write))
			return time.Since(began)
		}
		interrupted, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, interrupt)
		require.Equal(t, time.Second+writeGrace, lasts(interrupted))
		late, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Equal(t, time.Second, lasts(late))
	})
}

func TestJSONIsComparedByValue(t *testing.T) {
	t.Parallel()
	require.True(t, sameJSON([]byte(`{"a":1, "b":[2]}`), []byte(`{"b":[2],"a":1}`)))
	require.False(t, sameJSON([]byte(`{"a":1}`), []byte(`{"a":2}`)))
	require.False(t, sameJSON([]byte(``), []byte(``)))
}

func TestRetryAfterIsCapped(t *testing.T) {
	t.Parallel()
	for asked, want := range map[time.Duration]time.Duration{0: time.Second, 2 * time.Second: 2 * time.Second, time.Hour: maxRetryAfter} {
		require.Equal(t, want, retryAfter(&client.Error{RetryAfter: asked}), asked)
	}
}

func TestAPasswordInTheURLIsSentButNotShown(t *testing.T) {
	t.Parallel()
	b := &broken{}
	url := strings.Replace(serve(t, b.ServeHTTP), "://", "://user:sesame@", 1)
	_, stdout, _ := runCheck(url)
	require.NotContains(t, stdout, "sesame")
	b.mu.Lock()
	defer b.mu.Unlock()
	require.Equal(t, "GET /health Basic dXNlcjpzZXNhbWU=", b.requests[0])
}

func TestVariablesLoseTheirCarriageReturn(t *testing.T) {
	t.Parallel()
	tokens := make(chan string, 1)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case tokens <- r.Header.Get("Authorization"):
		default:
		}
		w.WriteHeader(http.StatusNotFound)
	}))
	defer s.Close()
	env := map[string]string{"QUEEN_URL": s.URL + "\r", "QUEEN_TOKEN": "sesame\r"}
	var stdout, stderr bytes.Buffer
	require.Equal(t, exitFailed, Command(nil, func(name string) string { return env[name] }, &stdout, &stderr))
	require.Equal(t, "Bearer sesame", <-tokens)
	require.Equal(t, "broker check: warning: QUEEN_TOKEN ends in a carriage return (CR), which is not sent\n", stderr.String())
}
