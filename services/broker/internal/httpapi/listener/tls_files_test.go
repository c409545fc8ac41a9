package listener

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/internal/testing/certtest"
	"github.com/queenmq/queen/services/internal/testing/logtest"
)

func writeFile(t *testing.T, path string, parts ...[]byte) string {
	t.Helper()
	require.NoError(t, os.WriteFile(path, slices.Concat(parts...), 0o600))
	return path
}

// secure is a Server with TLS that responds with 404. It reads its files again only in poll.
type secure struct {
	*Server
	t   *testing.T
	log *logtest.Recorder
}

func newSecure(t *testing.T) *secure {
	log, lines := logtest.NewRecorder()
	return &secure{t: t, log: lines, Server: New(Config{
		Addr: "127.0.0.1:0", Handler: http.NotFoundHandler(), TakesFastPath: func(*http.Request) bool { return false }, Log: log, Meter: noop.Meter{},
	})}
}

func setupTLS(t *testing.T, cfg TLSConfig) *secure {
	t.Helper()
	s := newSecure(t)
	require.NoError(t, s.UseTLS(cfg))
	require.NoError(t, s.Start(t.Context()))
	served := make(chan error, 1)
	go func() { served <- s.fast.ServeTLS(s.ln, s.tls.config(), s.tls.http2) }()
	t.Cleanup(func() {
		require.NoError(t, s.Stop(context.WithoutCancel(t.Context())))
		require.ErrorIs(t, <-served, http.ErrServerClosed)
	})
	return s
}

func (s *secure) poll() { s.tls.files.poll(s.t.Context()) }

// outcome is the state of the connection that served a request, or an error.
type outcome struct {
	state *tls.ConnectionState
	err   error
}

func (o outcome) ok(t *testing.T) *tls.ConnectionState {
	t.Helper()
	require.NoError(t, o.err)
	return o.state
}

func (s *secure) request(over *http.Transport) outcome {
	s.t.Cleanup(over.CloseIdleConnections)
	res, err := (&http.Client{Transport: over}).Head("https://" + s.Addr())
	if err != nil {
		return outcome{err: err}
	}
	return outcome{res.TLS, res.Body.Close()}
}

// handshake makes a request on a new connection.
func (s *secure) handshake(config *tls.Config) outcome {
	return s.request(&http.Transport{TLSClientConfig: config})
}

func TestInvalidTLSFilesNameTheirVariable(t *testing.T) {
	t.Parallel()
	ca, dir := certtest.NewCA(t), t.TempDir()
	own, other := ca.Issue(t, "a"), ca.Issue(t, "b")
	missing, empty := filepath.Join(dir, "missing"), writeFile(t, filepath.Join(dir, "empty"))
	cut := writeFile(t, filepath.Join(dir, "cut"), own.CertPEM, ca.CertPEM[:100])
	for want, cfg := range map[string]TLSConfig{
		`^QUEEN_TLS_CERT=.*no such file`:              {Cert: missing, Key: own.KeyFile},
		`^QUEEN_TLS_CERT=.*no PEM certificate`:        {Cert: own.KeyFile, Key: own.CertFile},
		`^QUEEN_TLS_CERT=.*incomplete PEM block`:      {Cert: cut, Key: own.KeyFile},
		`^QUEEN_TLS_KEY=.*is a directory`:             {Cert: own.CertFile, Key: dir},
		`^QUEEN_TLS_KEY=.*PEM data`:                   {Cert: own.CertFile, Key: empty},
		`^QUEEN_TLS_KEY=.*does not match`:             {Cert: own.CertFile, Key: other.KeyFile},
		`^QUEEN_TLS_CLIENT_CA=.*no such file`:         {Cert: own.CertFile, Key: own.KeyFile, ClientCA: missing},
		`^QUEEN_TLS_CLIENT_CA=.*no PEM certificate`:   {Cert: own.CertFile, Key: own.KeyFile, ClientCA: empty},
		`^QUEEN_TLS_CLIENT_CA=.*incomplete PEM block`: {Cert: own.CertFile, Key: own.KeyFile, ClientCA: cut},
	} {
		require.Regexp(t, want, newSecure(t).UseTLS(cfg))
	}
	both := writeFile(t, filepath.Join(dir, "both"), own.KeyPEM, own.CertPEM, ca.CertPEM)
	require.NoError(t, newSecure(t).UseTLS(TLSConfig{Cert: both, Key: both}))
}

func TestReloadKeepsThePreviousPairUntilTheNewOneIsComplete(t *testing.T) {
	t.Parallel()
	ca := certtest.NewCA(t)
	first, second := ca.Issue(t, "127.0.0.1"), ca.Issue(t, "127.0.0.1")
	s := setupTLS(t, TLSConfig{Cert: first.CertFile, Key: first.KeyFile})
	kept := &http.Transport{TLSClientConfig: ca.Trust(nil), ForceAttemptHTTP2: true}
	s.request(kept).ok(t)
	serves := func(want *certtest.Cert, warnings int) {
		t.Helper()
		for range 3 {
			s.poll()
		}
		require.Equal(t, want.Leaf.Raw, s.handshake(ca.Trust(nil)).ok(t).PeerCertificates[0].Raw)
		require.Equal(t, warnings, strings.Count(s.log.String(), "changed TLS file is invalid"), s.log.String())
	}
	serves(first, 0)
	require.NoError(t, os.Remove(first.KeyFile))
	serves(first, 1)
	writeFile(t, first.KeyFile, second.KeyPEM)
	serves(first, 2)
	writeFile(t, first.CertFile, second.CertPEM, ca.CertPEM[:100])
	serves(first, 3)
	writeFile(t, first.CertFile, second.CertPEM, ca.CertPEM)
	serves(second, 3)
	require.Equal(t, 1, strings.Count(s.log.String(), "reloaded TLS file"))
	require.Equal(t, first.Leaf.Raw, s.request(kept).ok(t).PeerCertificates[0].Raw, "an open connection stays")

	expired := ca.IssueUntil(t, time.Now().Add(-time.Minute), "127.0.0.1")
	writeFile(t, first.CertFile, expired.CertPEM)
	writeFile(t, first.KeyFile, expired.KeyPEM)
	s.poll()
	require.Contains(t, s.log.String(), "TLS certificate has expired")
}

func TestClientCertificatesFollowTheCAFile(t *testing.T) {
	t.Parallel()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		ca, old, next := certtest.NewCA(t), certtest.NewCA(t), certtest.NewCA(t)
		own := ca.Issue(t, "127.0.0.1")
		s := setupTLS(t, TLSConfig{Cert: own.CertFile, Key: own.KeyFile, ClientCA: old.CertFile})
		client := func(cert *certtest.Cert) *tls.Config {
			config := ca.Trust(cert)
			config.MaxVersion, config.ClientSessionCache = version, tls.NewLRUClientSessionCache(1)
			return config
		}
		leaving, coming := client(old.Issue(t)), client(next.Issue(t))
		require.Error(t, s.handshake(client(nil)).err)
		require.Error(t, s.handshake(client(old.IssueUntil(t, time.Now().Add(-time.Minute)))).err)
		require.Error(t, s.handshake(coming).err)
		s.handshake(leaving).ok(t)

		writeFile(t, old.CertFile) // an empty file must not switch the check off
		s.poll()
		require.Error(t, s.handshake(client(nil)).err)
		require.True(t, s.handshake(leaving).ok(t).DidResume)

		writeFile(t, old.CertFile, next.CertPEM)
		writeFile(t, own.KeyFile) // a broken pair must not delay the new CA
		s.poll()
		require.Error(t, s.handshake(leaving).err, "the session of a removed CA")
		s.handshake(coming).ok(t)
	}
}

func TestFailedHandshakesLogOneLine(t *testing.T) {
	t.Parallel()
	ca := certtest.NewCA(t)
	own := ca.Issue(t, "127.0.0.1")
	s := setupTLS(t, TLSConfig{Cert: own.CertFile, Key: own.KeyFile})
	// exchange returns when the server has closed the connection, which it does after it has logged.
	exchange := func(sent string) string {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", s.Addr())
		require.NoError(t, err)
		defer func() { _ = conn.Close() }()
		_, err = io.WriteString(conn, sent)
		require.NoError(t, err)
		require.NoError(t, conn.(*net.TCPConn).CloseWrite())
		received, _ := io.ReadAll(conn)
		return string(received)
	}
	for range 20 {
		exchange("")
	}
	require.NotContains(t, s.log.String(), "level=WARN", "TCP probes")
	old := ca.Trust(nil)
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	require.ErrorContains(t, s.handshake(old).err, "protocol version")
	for range 20 {
		exchange("nonsense")
		require.Contains(t, exchange("GET / HTTP/1.1\r\nHost: x\r\n\r\n"), "HTTP request to an HTTPS server")
	}
	require.Equal(t, 1, strings.Count(s.log.String(), "level=WARN"), s.log.String())
	require.Contains(t, s.log.String(), "TLS handshake error from 127.0.0.1")
}
