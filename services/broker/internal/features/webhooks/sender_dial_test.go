package webhooks

import (
	"context"
	"crypto/tls"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/testing/certtest"
)

// silentListener accepts no connection by itself.
func silentListener(t *testing.T) *net.TCPListener {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func requireNoConnection(t *testing.T, l *net.TCPListener) {
	t.Helper()
	require.NoError(t, l.SetDeadline(time.Now().Add(50*time.Millisecond)))
	_, err := l.Accept()
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}

func TestSenderChecksItsVariables(t *testing.T) {
	t.Parallel()
	for allow, enabled := range map[string]bool{"": false, " , ": false, "public": true, "::1": true} {
		assert.Equal(t, enabled, senderFor(t, allow, "").Enabled(), allow)
	}
	ca, missing := certtest.NewCA(t), t.TempDir()+"/missing"
	for cfg, variable := range map[config.Webhooks]string{
		{Allow: "yes"}:       "QUEEN_WEBHOOK_ALLOW",
		{CACert: missing}:    "QUEEN_WEBHOOK_CA_CERT",
		{CACert: ca.KeyFile}: "QUEEN_WEBHOOK_CA_CERT",
		{ClientCert: missing, ClientKey: ca.KeyFile}:              "QUEEN_WEBHOOK_CLIENT_CERT",
		{ClientCert: ca.CertFile, ClientKey: ca.Issue(t).KeyFile}: "QUEEN_WEBHOOK_CLIENT_KEY",
		{Proxy: "socks5://u:private@proxy"}:                       "QUEEN_WEBHOOK_PROXY",
		{Proxy: "http://u:private@proxy/path"}:                    "QUEEN_WEBHOOK_PROXY",
		{Proxy: "http://u:private/@proxy"}:                        "QUEEN_WEBHOOK_PROXY",
		{Proxy: "u:private@proxy:65536"}:                          "QUEEN_WEBHOOK_PROXY",
	} {
		_, err := NewSender(cfg, 1, slog.New(slog.DiscardHandler))
		require.ErrorContains(t, err, variable)
		require.NotContains(t, err.Error(), ":private")
	}
}

// serveTLS requires a client certificate of clientCA, unless that is nil.
func serveTLS(t *testing.T, cert, clientCA *certtest.Cert, handler http.HandlerFunc) (url string) {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{cert.Certificate}, NextProtos: []string{"h2", "http/1.1"}}
	if clientCA != nil {
		server.TLS.ClientAuth, server.TLS.ClientCAs = tls.RequireAndVerifyClientCert, clientCA.Trust(nil).RootCAs
	}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL
}

func TestSenderUsesTheCertificatesThatItsFilesHoldNow(t *testing.T) {
	t.Parallel()
	oldCA, ca := certtest.NewCA(t), certtest.NewCA(t)
	own, renewed := oldCA.Issue(t), ca.Issue(t)
	s := senderWith(t, config.Webhooks{Allow: "127.0.0.1", CACert: oldCA.CertFile, ClientCert: own.CertFile, ClientKey: own.KeyFile})
	e := endpointAt(t, serveTLS(t, ca.Issue(t, "127.0.0.1"), ca, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }))
	sendAfter := func(path string, contents []byte) result {
		require.NoError(t, os.WriteFile(path, contents, 0o600))
		return s.send(t.Context(), e, smallDelivery)
	}
	require.Contains(t, sendAfter(oldCA.CertFile, oldCA.CertPEM).failure, "unknown authority")
	require.Equal(t, outcomeConnection, sendAfter(oldCA.CertFile, ca.CertPEM).outcome, "the endpoint rejects the client certificate")
	require.Equal(t, outcomeConnection, sendAfter(own.CertFile, renewed.CertPEM).outcome, "its key is missing")
	require.Equal(t, outcomeSuccess, sendAfter(own.KeyFile, renewed.KeyPEM).outcome)
	require.Equal(t, outcomeSuccess, sendAfter(oldCA.CertFile, ca.CertPEM[:100]).outcome, "a damaged file is not used")
}

func TestSenderChecksTheResolvedAddress(t *testing.T) {
	t.Parallel()
	l := silentListener(t)
	port := strings.TrimPrefix(l.Addr().String(), "127.0.0.1")
	for _, origin := range []string{"http://127.0.0.1", "http://localhost", "https://localhost", "http://[::ffff:127.0.0.1]"} {
		r := senderFor(t, "127.0.0.2", "").send(t.Context(), endpointAt(t, origin+port), smallDelivery)
		assert.Equal(t, outcomeBlocked, r.outcome, origin)
		assert.Contains(t, r.failure, "QUEEN_WEBHOOK_ALLOW")
	}
	requireNoConnection(t, l)

	url := strings.Replace(serveHandler(t, func(http.ResponseWriter, *http.Request) {}), "127.0.0.1", "localhost", 1)
	require.Equal(t, outcomeSuccess, loopbackSender(t).send(t.Context(), endpointAt(t, url), smallDelivery).outcome)
}

func TestSenderNamesTheCauseOfAFailedConnection(t *testing.T) {
	t.Parallel()
	for want, cause := range map[string]error{
		"DNS: no such host":                         &net.DNSError{IsNotFound: true},
		"DNS: the lookup of the host failed":        &net.DNSError{IsTimeout: true},
		"the connection failed: connection refused": os.NewSyscallError("connect", syscall.ECONNREFUSED),
		"timeout: the connection timed out":         os.ErrDeadlineExceeded,
	} {
		assert.Equal(t, want, errorResult(&net.OpError{Op: "dial", Err: cause}).failure)
	}
}

func TestSenderVerifiesCertificates(t *testing.T) {
	t.Parallel()
	ca := certtest.NewCA(t)
	serve := func(cert *certtest.Cert) string {
		return serveTLS(t, cert, nil, func(http.ResponseWriter, *http.Request) {})
	}
	const certificate = "TLS: the endpoint's certificate "
	s := senderFor(t, "127.0.0.1", ca.CertFile)
	valid := serve(ca.Issue(t, "127.0.0.1", "localhost"))
	for _, tc := range []struct{ url, want string }{
		{valid, ""},
		{strings.Replace(valid, "127.0.0.1", "localhost", 1), ""},
		{serve(ca.Issue(t, "localhost")), certificate + "is for another host"},
		{serve(ca.IssueUntil(t, time.Now().Add(-time.Minute), "127.0.0.1")), certificate + "has expired or is not yet valid"},
		{strings.Replace(serveBytes(t, ""), "http", "https", 1), "TLS: the endpoint did not respond with TLS"},
	} {
		assert.Equal(t, tc.want, s.send(t.Context(), endpointAt(t, tc.url), smallDelivery).failure)
	}
	assert.Contains(t, loopbackSender(t).send(t.Context(), endpointAt(t, valid), smallDelivery).failure, "unknown authority")
}

func TestSenderLimitsHandshakesThatHang(t *testing.T) {
	t.Parallel()
	l := silentListener(t)
	s, e := loopbackSender(t), endpointAt(t, "https://"+l.Addr().String())
	ctx, cancel := context.WithCancel(t.Context())
	results := make(chan result, e.Concurrency+1)
	for range cap(results) {
		go func() { results <- s.send(ctx, e, smallDelivery) }()
	}
	for range e.Concurrency {
		conn, err := l.Accept()
		require.NoError(t, err)
		defer conn.Close()
	}
	requireNoConnection(t, l)
	cancel()
	for range cap(results) {
		require.Equal(t, outcomeCancelled, (<-results).outcome)
	}
	noDials := func() bool { return len(e.dials) == 0 }
	require.Eventually(t, noDials, connectTimeout/2, time.Millisecond, "the handshakes end with their requests")

	e.TimeoutMs = 50
	require.Equal(t, outcomeTimeout, s.send(t.Context(), e, smallDelivery).outcome)
	require.Eventually(t, noDials, connectTimeout/2, time.Millisecond, "the handshake ends with the timeout")
}
