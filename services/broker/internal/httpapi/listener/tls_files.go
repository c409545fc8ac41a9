package listener

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/lifecycle"
	"github.com/queenmq/queen/pkg/logging"
)

// tlsPollInterval is how often the files are read. Reading them by path also notices a swapped
// symbolic link, which is how Kubernetes updates a mounted Secret.
const tlsPollInterval = time.Second

const (
	certVariable     = "QUEEN_TLS_CERT"
	keyVariable      = "QUEEN_TLS_KEY"
	clientCAVariable = "QUEEN_TLS_CLIENT_CA"
)

// tlsFiles holds the latest valid contents of the TLS files. The key pair and the client CAs are
// loaded separately, so that a broken certificate does not delay the removal of a CA.
type tlsFiles struct {
	cfg         TLSConfig
	log         *slog.Logger
	certificate atomic.Pointer[tls.Certificate]
	clientCAs   atomic.Pointer[x509.CertPool] // nil if clients need no certificate

	// What the previous poll read, valid or not. Each state is therefore parsed and logged once.
	cert, key, clientCA pemFile
}

// pemFile is the result of reading a file.
type pemFile struct {
	text []byte
	err  error
}

// reread reads the file and reports whether the result has changed.
func (f *pemFile) reread(path string) bool {
	before := *f
	f.text, f.err = os.ReadFile(path) //nolint:gosec // the operator names the file
	return !bytes.Equal(f.text, before.text) || (f.err == nil) != (before.err == nil)
}

func loadTLSFiles(cfg TLSConfig, log *slog.Logger) (*tlsFiles, error) {
	f := &tlsFiles{cfg: cfg, log: log}
	f.cert.reread(cfg.Cert)
	f.key.reread(cfg.Key)
	err := f.loadPair()
	if cfg.ClientCA != "" {
		f.clientCA.reread(cfg.ClientCA)
		err = errors.Join(err, f.loadClientCAs())
	}
	return f, err
}

// watch reloads changed files until ctx ends.
func (f *tlsFiles) watch(ctx context.Context) {
	f.warnIfOutOfDate(ctx)
	for lifecycle.Sleep(ctx, tlsPollInterval) {
		f.poll(ctx)
	}
}

func (f *tlsFiles) poll(ctx context.Context) {
	if cert, key := f.cert.reread(f.cfg.Cert), f.key.reread(f.cfg.Key); cert || key {
		if f.reload(ctx, f.cfg.Cert, f.loadPair) {
			f.warnIfOutOfDate(ctx)
		}
	}
	if f.cfg.ClientCA != "" && f.clientCA.reread(f.cfg.ClientCA) {
		f.reload(ctx, f.cfg.ClientCA, f.loadClientCAs)
	}
}

// reload calls load, logs the result and reports whether it succeeded.
func (f *tlsFiles) reload(ctx context.Context, path string, load func() error) bool {
	if err := load(); err != nil {
		f.log.WarnContext(ctx, "changed TLS file is invalid, so the previous one stays in use", logging.Err(err))
		return false
	}
	f.log.InfoContext(ctx, "reloaded TLS file", slog.String(logging.KeyFile, path))
	return true
}

// warnIfOutOfDate only warns, because a broker that keeps running picks up the renewal.
func (f *tlsFiles) warnIfOutOfDate(ctx context.Context) {
	if leaf, now := f.certificate.Load().Leaf, time.Now(); now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		f.log.WarnContext(ctx, "TLS certificate has expired or is not valid yet", slog.String(logging.KeyVariable, certVariable),
			slog.Time(logging.KeyFrom, leaf.NotBefore), slog.Time(logging.KeyTo, leaf.NotAfter))
	}
}

func (f *tlsFiles) loadPair() error {
	chain, err := f.cert.certificates()
	if err != nil {
		return fmt.Errorf("%s=%q: %w", certVariable, f.cfg.Cert, err)
	}
	if f.key.err != nil {
		return fmt.Errorf("%s=%q: %w", keyVariable, f.cfg.Key, f.key.err)
	}
	pair, err := tls.X509KeyPair(f.cert.text, f.key.text)
	if err != nil {
		return fmt.Errorf("%s=%q: only the unencrypted PEM private key of the first certificate in %s is allowed: %w",
			keyVariable, f.cfg.Key, certVariable, err)
	}
	pair.Leaf = chain[0]
	f.certificate.Store(&pair)
	return nil
}

func (f *tlsFiles) loadClientCAs() error {
	cas, err := f.clientCA.certificates()
	if err != nil {
		return fmt.Errorf("%s=%q: %w", clientCAVariable, f.cfg.ClientCA, err)
	}
	pool := x509.NewCertPool()
	for _, ca := range cas {
		pool.AddCert(ca)
	}
	f.clientCAs.Store(pool)
	return nil
}

// certificates parses the certificates in the file. Unlike crypto/tls it rejects a damaged block,
// because a half-written file would otherwise pass for a shorter chain.
func (f *pemFile) certificates() ([]*x509.Certificate, error) {
	if f.err != nil {
		return nil, f.err
	}
	var certs []*x509.Certificate
	blocks := 0
	for block, rest := pem.Decode(f.text); block != nil; block, rest = pem.Decode(rest) {
		if blocks++; block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("parse certificate %d: %w", len(certs)+1, err)
		}
		certs = append(certs, cert)
	}
	switch {
	case blocks != bytes.Count(f.text, []byte("-----BEGIN")):
		return nil, errors.New("the file has an incomplete PEM block")
	case len(certs) == 0:
		return nil, errors.New("the file has no PEM certificate")
	}
	return certs, nil
}
