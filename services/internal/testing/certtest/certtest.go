// Package certtest issues certificates for tests of TLS.
package certtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Cert is a certificate with its key.
type Cert struct {
	tls.Certificate
	CertPEM, KeyPEM   []byte
	CertFile, KeyFile string // in a temporary directory of the test
}

// NewCA returns a self-signed CA.
func NewCA(t testing.TB) *Cert {
	t.Helper()
	return create(t, nil, &x509.Certificate{
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign, NotAfter: time.Now().Add(24 * time.Hour),
	})
}

// Issue returns a certificate for servers and clients with the given host names and IP addresses.
func (ca *Cert) Issue(t testing.TB, hosts ...string) *Cert {
	t.Helper()
	return ca.IssueUntil(t, time.Now().Add(24*time.Hour), hosts...)
}

// IssueUntil is like Issue with a chosen time of expiry.
func (ca *Cert) IssueUntil(t testing.TB, expiry time.Time, hosts ...string) *Cert {
	t.Helper()
	template := &x509.Certificate{
		NotAfter: expiry, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return create(t, ca, template)
}

// Trust returns the configuration of a client that trusts only this CA. If own is not nil, the
// client presents it.
func (ca *Cert) Trust(own *Cert) *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(ca.Leaf)
	if own != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own.Certificate, nil }
	}
	return config
}

// create signs template with the key of ca, or with its own key if ca is nil.
func create(t testing.TB, ca *Cert, template *x509.Certificate) *Cert {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	template.Subject, template.NotBefore = pkix.Name{CommonName: rand.Text()}, time.Now().Add(-24*time.Hour)
	parent, signer := template, any(key)
	if ca != nil {
		parent, signer = ca.Leaf, ca.PrivateKey
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	must(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	must(t, err)
	dir := t.TempDir()
	c := &Cert{
		CertPEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), CertFile: filepath.Join(dir, "tls.crt"),
		KeyPEM: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), KeyFile: filepath.Join(dir, "tls.key"),
	}
	c.Certificate, err = tls.X509KeyPair(c.CertPEM, c.KeyPEM)
	must(t, err)
	must(t, os.WriteFile(c.CertFile, c.CertPEM, 0o600))
	must(t, os.WriteFile(c.KeyFile, c.KeyPEM, 0o600))
	return c
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("create a certificate: %v", err)
	}
}
