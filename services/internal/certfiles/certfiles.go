// Package certfiles loads certificates from PEM files that may change while a service runs. It reads them by
// path, which also notices a swapped symbolic link. That is how Kubernetes updates a mounted Secret.
package certfiles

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
	"sync"
	"sync/atomic"

	"github.com/queenmq/queen/services/internal/logging"
)

// File is a path and the variable that names it.
type File struct{ Variable, Path string }

// Loaded holds the latest valid contents of some files. It is safe for concurrent use. A nil Loaded stands for
// files that are not configured.
type Loaded[T any] struct {
	log     *slog.Logger
	parse   func([]contents) (*T, error)
	current atomic.Pointer[T]

	mu sync.Mutex // protects files
	// files is what the previous call read, valid or not. Each state is therefore parsed and logged once.
	files []contents
}

// LoadPair loads a certificate chain and its private key.
func LoadPair(cert, key File, log *slog.Logger) (*Loaded[tls.Certificate], error) {
	return load(log, parsePair, cert, key)
}

// LoadAuthorities loads the certificates of CAs into a copy of base.
func LoadAuthorities(file File, base *x509.CertPool, log *slog.Logger) (*Loaded[x509.CertPool], error) {
	return load(log, func(files []contents) (*x509.CertPool, error) {
		cas, err := files[0].certificates()
		if err != nil {
			return nil, files[0].explain(err)
		}
		pool := base.Clone()
		for _, ca := range cas {
			pool.AddCert(ca)
		}
		return pool, nil
	}, file)
}

func load[T any](log *slog.Logger, parse func([]contents) (*T, error), files ...File) (*Loaded[T], error) {
	if files[0].Path == "" {
		return nil, nil
	}
	l := &Loaded[T]{log: log, parse: parse, files: make([]contents, len(files))}
	for i, file := range files {
		l.files[i].File = file
		l.files[i].reread()
	}
	value, err := parse(l.files)
	l.current.Store(value)
	return l, err
}

// Get returns the contents as of the last successful load.
func (l *Loaded[T]) Get() *T {
	if l == nil {
		return nil
	}
	return l.current.Load()
}

// Reload reads the files again, and reports whether it has found new and valid contents.
func (l *Loaded[T]) Reload(ctx context.Context) bool {
	if l == nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	changed := false
	for i := range l.files {
		changed = l.files[i].reread() || changed
	}
	if !changed {
		return false
	}
	value, err := l.parse(l.files)
	if err != nil {
		l.log.WarnContext(ctx, "changed TLS file is invalid, so the previous one stays in use", logging.Err(err))
		return false
	}
	l.current.Store(value)
	l.log.InfoContext(ctx, "reloaded TLS file", slog.String(logging.KeyFile, l.files[0].Path))
	return true
}

// contents is the result of reading a file.
type contents struct {
	File
	text []byte
	err  error
}

// reread reads the file and reports whether the result has changed.
func (c *contents) reread() bool {
	before := *c
	c.text, c.err = os.ReadFile(c.Path)
	return !bytes.Equal(c.text, before.text) || (c.err == nil) != (before.err == nil)
}

func (c *contents) explain(err error) error { return fmt.Errorf("%s=%q: %w", c.Variable, c.Path, err) }

func parsePair(files []contents) (*tls.Certificate, error) {
	cert, key := &files[0], &files[1]
	chain, err := cert.certificates()
	if err != nil {
		return nil, cert.explain(err)
	}
	if key.err != nil {
		return nil, key.explain(key.err)
	}
	pair, err := tls.X509KeyPair(cert.text, key.text)
	if err != nil {
		return nil, key.explain(fmt.Errorf("only the unencrypted PEM private key of the first certificate in %s is allowed: %w", cert.Variable, err))
	}
	pair.Leaf = chain[0]
	return &pair, nil
}

// certificates parses the certificates in the file. Unlike crypto/tls it rejects a damaged block,
// because a half-written file would otherwise pass for a shorter chain.
func (c *contents) certificates() ([]*x509.Certificate, error) {
	if c.err != nil {
		return nil, c.err
	}
	var certs []*x509.Certificate
	blocks := 0
	for block, rest := pem.Decode(c.text); block != nil; block, rest = pem.Decode(rest) {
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
	case blocks != bytes.Count(c.text, []byte("-----BEGIN")):
		return nil, errors.New("the file has an incomplete PEM block")
	case len(certs) == 0:
		return nil, errors.New("the file has no PEM certificate")
	}
	return certs, nil
}
