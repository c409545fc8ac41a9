package listener

import (
	"crypto/tls"
	"math"
	"net/http"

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
	meters.Gauge(s.cfg.Meter, "queen.tls.certificate_expiry_timestamp", "s", "Unix time at which the certificate of the client listener expires.",
		func() int64 { return files.certificate.Load().Leaf.NotAfter.Unix() })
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
			Certificates: []tls.Certificate{*t.files.certificate.Load()},
		}
		if cas := t.files.clientCAs.Load(); cas != nil {
			config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, cas
		}
		return config, nil
	}}
}
