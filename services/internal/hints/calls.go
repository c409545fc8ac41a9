package hints

import (
	"context"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"math/big"
	"net"
	"sync"
	"time"

	"github.com/queenmq/queen/services/internal/socket"
)

// tlsHandshake is the first byte of a TLS connection. A stream of memberlist begins with 244, the
// mark of its label.
const tlsHandshake = 0x16

// certificateName is the name in the certificate of every member.
const certificateName = "queen-mesh"

// TLS returns the configuration for both ends of a call between members. It admits only processes
// with the same secret and installation. Call it after Start.
func (p *Pool) TLS() *tls.Config { return p.tls.Clone() }

// Listener returns the connections to the mesh port that begin a TLS handshake. Call it after Start.
func (p *Pool) Listener() net.Listener { return p.calls }

// memberTLS derives a key that all members share, and a certificate that is its own authority.
func memberTLS(secret, label string) (*tls.Config, error) {
	seed, err := hkdf.Key(sha256.New, []byte(secret), []byte(label), "queen mesh calls v1", ed25519.SeedSize)
	if err != nil {
		return nil, fmt.Errorf("derive the key for calls: %w", err)
	}
	key := ed25519.NewKeyFromSeed(seed)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: certificateName}, DNSNames: []string{certificateName},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the certificate for calls: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read the certificate for calls: %w", err)
	}
	trusted := x509.NewCertPool()
	trusted.AddCert(leaf)
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: certificateName, NextProtos: []string{"h2"},
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}},
		RootCAs:      trusted, ClientCAs: trusted, ClientAuth: tls.RequireAndVerifyClientCert,
	}, nil
}

// route passes a connection to memberlist or to the listener for calls, by its first byte. It closes
// a connection that stays silent or that nobody accepts.
func (t *transport) route(conn net.Conn) {
	first := make([]byte, 1)
	_ = conn.SetReadDeadline(time.Now().Add(streamTimeout))
	keep := context.AfterFunc(t.closing, func() { _ = conn.Close() })
	_, err := io.ReadFull(conn, first)
	if !keep() || err != nil {
		_ = conn.Close()
		return
	}
	_ = conn.SetReadDeadline(time.Time{})
	to := t.streams
	if first[0] == tlsHandshake {
		to, conn = t.calls.conns, socket.Direct(conn)
	}
	select {
	case to <- &peekedConn{conn, first}:
		return
	case <-t.closing.Done():
	case <-time.After(streamTimeout):
	}
	_ = conn.Close()
}

// peekedConn is a connection whose first byte has been read.
type peekedConn struct {
	net.Conn
	first []byte
}

func (c *peekedConn) Read(p []byte) (int, error) {
	if len(c.first) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.first)
	c.first = c.first[n:]
	return n, nil
}

// callListener is the net.Listener for calls. Closing it leaves the port open for memberlist.
type callListener struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	close  sync.Once
}

func (l *callListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *callListener) Close() error {
	l.close.Do(func() { close(l.closed) })
	return nil
}

func (l *callListener) Addr() net.Addr { return l.addr }
