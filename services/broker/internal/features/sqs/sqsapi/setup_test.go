package sqsapi

import (
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

// fixture is an API in front of a fakeEngine.
type fixture struct {
	*API
	t         testing.TB
	engine    *fakeEngine
	responses *limits.Budget
	logged    *logtest.Recorder
}

func setup(t testing.TB, adjust ...func(*Config, *Deps)) *fixture {
	t.Helper()
	log, logged := logtest.NewRecorder()
	f := &fixture{t: t, engine: &fakeEngine{}, responses: limits.NewBudget(64 << 20), logged: logged}
	cfg, deps := Config{Addr: "127.0.0.1:0"}, Deps{Engine: f.engine, Log: log, Meter: noop.Meter{}, Gate: &entry.Gate{
		Memory:    limits.NewMemory(limits.MemoryConfig{MaxBodyBytes: 64 << 20, MaxInflightBytes: 256 << 20, MaxWaiting: 4096}, f.responses),
		Connected: func() bool { return true }, Audit: log,
	}}
	for _, change := range adjust {
		change(&cfg, &deps)
	}
	f.API = New(cfg, deps)
	return f
}

// listen opens the port until the test ends.
func (f *fixture) listen() {
	require.NoError(f.t, f.Server.Start(f.t.Context()))
	done := make(chan error)
	go func() { done <- f.Server.Run(f.t.Context()) }()
	f.t.Cleanup(func() {
		require.NoError(f.t, f.Server.Stop(context.Background()))
		require.NoError(f.t, <-done)
	})
}

func (f *fixture) heldBytes() int64 {
	limits := f.Gate.Memory
	return limits.Prefixes.Used() + limits.Bodies.Used() + limits.Items.Used() + f.responses.Used()
}

func jsonRequest(action, body string) *http.Request {
	r := formRequest("/", body)
	r.Header.Set("Content-Type", "application/x-amz-json-1.0")
	r.Header.Set("X-Amz-Target", "AmazonSQS."+action)
	return r
}

func formRequest(path, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "http://localhost:9324"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Content-Length", fmt.Sprint(len(body)))
	return r
}

func getRequest(target string) *http.Request {
	return httptest.NewRequest(http.MethodGet, "http://localhost:9324"+target, nil)
}

type response struct {
	status int
	header http.Header
	body   string
}

// do serves a request, and checks that it has an id and returns all its memory.
func (f *fixture) do(r *http.Request) response {
	f.t.Helper()
	f.engine.called = nil
	w := httptest.NewRecorder()
	f.ServeHTTP(w, r)
	res := response{status: w.Code, header: http.Header{}, body: w.Body.String()}
	for name, values := range w.Header() {
		res.header.Set(name, values[0])
	}
	require.Len(f.t, res.id(), 36)
	require.Zero(f.t, f.heldBytes())
	return res
}

func (r response) id() string { return r.header.Get("X-Amzn-Requestid") }

var xmlCode = regexp.MustCompile(`<Error>.*<Code>(.*)</Code>`)

// outcome returns the status and, for an error, its code in the Query protocol.
func (r response) outcome() string {
	code, _, _ := strings.Cut(r.header.Get("X-Amzn-Query-Error"), ";")
	if found := xmlCode.FindStringSubmatch(r.body); found != nil {
		code = found[1]
	}
	return strings.TrimSpace(fmt.Sprint(r.status, " ", code))
}

func xmlDocument(root, inner string) string {
	return xml.Header + "<" + root + ` xmlns="http://queue.amazonaws.com/doc/2012-11-05/">` + inner + "</" + root + ">"
}

func keysFile(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keys.json")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
