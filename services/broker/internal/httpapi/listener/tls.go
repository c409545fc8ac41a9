package listener

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log"
	"log/slog"
	"math"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/internal/certfiles"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
)

const (
	// spareStreams is how many requests an HTTP/2 connection can carry beside the largest number of
	// waiting pops, so that those never hold up its pushes and acks.
	spareStreams = 1000
	// streamWindow is how much of a body an HTTP/2 client may send before the broker reads it. A
	// request that waits for the memory budget holds that much outside of the budget.
	streamWindow = 64 << 10
	// maxFrameBytes is the protocol's default. Each connection keeps a buffer for its largest frame.
	maxFrameBytes = 16 << 10
)

// TLSConfig configures TLS for a Server.
type TLSConfig struct {
	// Cert and Key are the paths of the PEM files with the certificate chain and its private key.
	Cert, Key string
	// ClientCA is the path of a PEM file with the CAs of client certificates. If it is empty, clients
	// need none.
	ClientCA string
	// MaxParked is the largest number of pops that can wait at once.
	MaxParked int
}

// serverTLS is the TLS state of a Server.
type serverTLS struct {
	files  *tlsFiles
	http2  *http.HTTP2Config
	shared bool // another Server reloads the files
}

// UseTLS reads the files and makes the server accept only TLS, with HTTP/1.1 and HTTP/2. Call it
// before Run.
func (s *Server) UseTLS(cfg TLSConfig) error {
	files, err := loadTLSFiles(cfg, s.cfg.Log)
	if err != nil {
		return err
	}
	files.observeExpiry(s.cfg.Meter)
	s.tls = &serverTLS{files: files, http2: &http.HTTP2Config{
		MaxConcurrentStreams:      cfg.MaxParked + spareStreams,
		MaxReceiveBufferPerStream: streamWindow,
		// With a smaller window for the connection, the unread bodies of waiting pushes would use it
		// up, and no other request could send its body.
		MaxReceiveBufferPerConnection: math.MaxInt32 / 2,
		MaxReadFrameSize:              maxFrameBytes,
		// The deadline of a stream does not interrupt a write to a client that has stopped reading.
		WriteByteTimeout: responseTimeout,
	}}
	return nil
}

// ShareTLS makes the server use TLS if owner does, with the files that owner has loaded last. Call it
// before Run.
func (s *Server) ShareTLS(owner *Server) {
	if owner.tls != nil {
		s.tls = &serverTLS{files: owner.tls.files, http2: owner.tls.http2, shared: true}
	}
}

// config returns a configuration that gives each handshake the latest valid files. crypto/tls checks
// a resumed session against the CAs of that handshake, so a session ends with the removal of its CA.
func (t *serverTLS) config() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		config := &tls.Config{
			MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"},
			Certificates: []tls.Certificate{*t.files.certificate.Get()},
		}
		if cas := t.files.clientCAs.Get(); cas != nil {
			config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, cas
		}
		return config, nil
	}}
}

// tlsPollInterval is how often the files are read.
const tlsPollInterval = time.Second

const (
	certVariable     = "QUEEN_TLS_CERT"
	keyVariable      = "QUEEN_TLS_KEY"
	clientCAVariable = "QUEEN_TLS_CLIENT_CA"
)

// tlsFiles holds the latest valid contents of the TLS files. The key pair and the client CAs are
// loaded separately, so that a broken certificate does not delay the removal of a CA.
type tlsFiles struct {
	log         *slog.Logger
	certificate *certfiles.Loaded[tls.Certificate]
	clientCAs   *certfiles.Loaded[x509.CertPool] // nil if clients need no certificate
}

func loadTLSFiles(cfg TLSConfig, log *slog.Logger) (*tlsFiles, error) {
	pair, pairErr := certfiles.LoadPair(certfiles.File{Variable: certVariable, Path: cfg.Cert}, certfiles.File{Variable: keyVariable, Path: cfg.Key}, log)
	cas, err := certfiles.LoadAuthorities(certfiles.File{Variable: clientCAVariable, Path: cfg.ClientCA}, x509.NewCertPool(), log)
	return &tlsFiles{log: log, certificate: pair, clientCAs: cas}, errors.Join(pairErr, err)
}

// watch reloads changed files until ctx ends.
func (f *tlsFiles) watch(ctx context.Context) {
	f.warnIfOutOfDate(ctx)
	for lifecycle.Sleep(ctx, tlsPollInterval) {
		f.poll(ctx)
	}
}

func (f *tlsFiles) poll(ctx context.Context) {
	if f.certificate.Reload(ctx) {
		f.warnIfOutOfDate(ctx)
	}
	f.clientCAs.Reload(ctx)
}

// warnIfOutOfDate only warns, because a broker that keeps running picks up the renewal.
func (f *tlsFiles) warnIfOutOfDate(ctx context.Context) {
	if leaf, now := f.certificate.Get().Leaf, time.Now(); now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		f.log.WarnContext(ctx, "TLS certificate has expired or is not valid yet", slog.String(logging.KeyVariable, certVariable),
			slog.Time(logging.KeyFrom, leaf.NotBefore), slog.Time(logging.KeyTo, leaf.NotAfter))
	}
}

// clientErrorInterval limits the lines about failed connections, which any client can cause.
const clientErrorInterval = time.Minute

// errorLog receives the error lines of net/http, which reports failed handshakes and HTTP/2
// connections only as text.
type errorLog struct {
	log       *slog.Logger
	limit     rate.Sometimes
	notLogged atomic.Int64
}

func newErrorLog(to *slog.Logger) *log.Logger {
	return log.New(&errorLog{log: to, limit: rate.Sometimes{First: 1, Interval: clientErrorInterval}}, "", 0)
}

// Write logs one line.
func (l *errorLog) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	cause := slog.String(logging.KeyError, line)
	switch {
	case !causedByClient(line):
		l.log.Warn("HTTP server error", cause)
	case strings.HasSuffix(line, ": EOF"), strings.HasSuffix(line, "connection reset by peer"): // TCP probes do this
		l.log.Debug("client closed its connection early", cause)
	default:
		l.notLogged.Add(1)
		l.limit.Do(func() {
			l.log.Warn("client connection failed", cause, slog.Int64(logging.KeyNotLogged, l.notLogged.Swap(0)-1))
		})
	}
	return len(p), nil
}

func causedByClient(line string) bool {
	return strings.HasPrefix(line, "http: TLS handshake error") || strings.HasPrefix(line, "timeout waiting for") ||
		strings.HasPrefix(line, "http2: ") && !strings.HasPrefix(line, "http2: panic")
}

func (f *tlsFiles) observeExpiry(meter metric.Meter) {
	meters.Gauge(meter, "queen.tls.certificate_expiry_timestamp", "s", "Unix time at which the certificate of the client listener expires.",
		func() int64 { return f.certificate.Get().Leaf.NotAfter.Unix() })
}
