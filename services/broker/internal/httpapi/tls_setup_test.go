package httpapi_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/internal/testing/certtest"
)

const tlsPush = `{"items":[{"queue":"q","payload":1}]}`

// secure is an API over fakes and the real pop service that listens with TLS.
type secure struct {
	*parking
	ca *certtest.Cert
}

func setupServerTLS(t *testing.T, adjust ...func(*parts)) *secure {
	t.Helper()
	ca := certtest.NewCA(t)
	cert := ca.Issue(t, "127.0.0.1")
	return &secure{ca: ca, parking: setupParking(t, append(adjust, func(p *parts) {
		p.tls, p.http.PopDefaults.Timeout = &listener.TLSConfig{Cert: cert.CertFile, Key: cert.KeyFile, MaxParked: 300}, time.Minute
	})...)}
}

// tlsClient speaks one version of HTTP and counts its connections.
type tlsClient struct {
	*http.Client
	base  string
	dials atomic.Int32
}

func (s *secure) connect(major int, config *tls.Config) *tlsClient {
	c := &tlsClient{base: "https://" + s.server.Addr()}
	var protocols http.Protocols
	protocols.SetHTTP1(major == 1)
	protocols.SetHTTP2(major == 2)
	c.Client = &http.Client{Transport: &http.Transport{
		TLSClientConfig: config, Protocols: &protocols,
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c.dials.Add(1)
			return new(net.Dialer).DialContext(ctx, network, addr)
		},
	}}
	s.t.Cleanup(c.CloseIdleConnections)
	return c
}

// tlsResult is a response with its body, or an error.
type tlsResult struct {
	*http.Response
	body string
	err  error
}

// send makes a GET request, or a POST if it has a body.
func (c *tlsClient) send(ctx context.Context, path string, body io.Reader) tlsResult {
	method := http.MethodGet
	if body != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, body)
	if err != nil {
		return tlsResult{err: err}
	}
	res, err := c.Do(req)
	if err != nil {
		return tlsResult{err: err}
	}
	defer func() { _ = res.Body.Close() }()
	text, err := io.ReadAll(res.Body)
	return tlsResult{res, string(text), err}
}

// begin is like send in the background.
func (c *tlsClient) begin(ctx context.Context, path string, body io.Reader) <-chan tlsResult {
	result := make(chan tlsResult, 1)
	go func() { result <- c.send(ctx, path, body) }()
	return result
}

func (c *tlsClient) push(t *testing.T) tlsResult {
	t.Helper()
	return c.send(t.Context(), "/api/v1/push", strings.NewReader(tlsPush)).want(t, http.StatusCreated)
}

func (r tlsResult) want(t *testing.T, status int) tlsResult {
	t.Helper()
	require.NoError(t, r.err)
	require.Equal(t, status, r.StatusCode, r.body)
	return r
}

func (s *secure) awaitWaiting(pops int) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return s.svc.Waiting() == pops }, 30*time.Second, time.Millisecond)
}
