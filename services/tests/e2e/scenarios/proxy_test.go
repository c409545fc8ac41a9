package scenarios

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/require"
)

const (
	popRoute     = "/api/v1/pop"
	pushRoute    = "/api/v1/push"
	ackRoute     = "/api/v1/ack"
	isolateRoute = "/api/v1/leases/isolate"
	page         = "<html><body>Welcome</body></html>"
)

// forwarder returns a handler that passes requests to the first broker. It drops the responses for which lose says so.
func (r *run) forwarder(lose func(*http.Response) bool) http.Handler {
	target, err := url.Parse(r.urls[0])
	require.NoError(r.t, err)
	return &httputil.ReverseProxy{
		Rewrite: func(request *httputil.ProxyRequest) { request.SetURL(target) },
		ModifyResponse: func(response *http.Response) error {
			if lose != nil && lose(response) {
				return http.ErrAbortHandler
			}
			return nil
		},
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}
}

// intercept puts a proxy between the next adapters and their first broker. It drops the responses for which lose says so.
func (r *run) intercept(lose func(*http.Response) bool) {
	server := httptest.NewServer(r.forwarder(lose))
	r.t.Cleanup(server.Close)
	r.urls[0] = server.URL
}

// request is a request to a proxy, whose body the scenario may read and replace.
type request struct {
	*http.Request
	body   string
	broker http.Handler
}

func (q *request) to(route string) bool { return strings.HasPrefix(q.URL.Path, route) }

func (q *request) forward(w http.ResponseWriter) {
	q.Body, q.ContentLength = io.NopCloser(strings.NewReader(q.body)), int64(len(q.body))
	q.broker.ServeHTTP(w, q.Request)
}

// reply is a response of the proxy itself. With the status 0, it closes the connection instead.
type reply struct {
	status int
	body   string
}

// proxy makes a proxy the only URL of the next adapters. It forwards the requests for which decide returns nil.
// The returned function ends the connections that it has accepted.
func (r *run) proxy(decide func(*request) *reply) (disconnect func()) {
	broker := r.forwarder(nil)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, received *http.Request) {
		var body bytes.Buffer
		_, _ = body.ReadFrom(received.Body) // The broker rejects a part of a body.
		q := &request{received, body.String(), broker}
		own := decide(q)
		switch {
		case own == nil:
			q.forward(w)
			return
		case own.status == 0:
			panic(http.ErrAbortHandler)
		case own.status == http.StatusFound:
			w.Header().Set("Location", "/login")
		case strings.HasPrefix(own.body, "{"):
			w.Header().Set("Content-Type", "application/json")
		}
		w.WriteHeader(own.status)
		_, _ = io.WriteString(w, own.body)
	}))
	var connections sync.Map
	server.Config.ConnState = func(c net.Conn, _ http.ConnState) { connections.Store(c, nil) }
	server.Start()
	r.t.Cleanup(server.Close)
	r.urls = []string{server.URL}
	return func() {
		// Close alone sends nothing while an adapter that is being started has a copy of the socket.
		for c := range connections.Range {
			_ = c.(*net.TCPConn).CloseWrite() // It may be closed already.
		}
		server.CloseClientConnections()
	}
}

// outage is a proxy that responds to all requests itself while it is on.
type outage struct {
	run *run
	on  atomic.Bool

	mu    sync.Mutex // protects paths
	paths []string   // of those requests
}

func (r *run) newOutage(response reply) *outage {
	o := &outage{run: r}
	r.proxy(func(q *request) *reply {
		if !o.on.Load() {
			return nil
		}
		o.mu.Lock()
		defer o.mu.Unlock()
		o.paths = append(o.paths, q.URL.Path)
		return &response
	})
	return o
}

// awaitRepeat waits for two requests to the route since the last call.
func (o *outage) awaitRepeat(route string) {
	o.run.t.Helper()
	seen := 0
	o.run.await("a repeated request to "+route, func() bool {
		o.mu.Lock()
		defer o.mu.Unlock()
		seen, o.paths = seen+strings.Count(strings.Join(o.paths, " "), route), nil
		return seen >= 2
	})
}
