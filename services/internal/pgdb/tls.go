package pgdb

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/queenmq/queen/services/internal/config"
)

const (
	rootsVariable     = "PG_SSL_ROOT_CERT"
	rootsFileVariable = "PG_SSL_ROOT_CERT_FILE"
	certVariable      = "PG_SSL_CERT_FILE"
	keyVariable       = "PG_SSL_KEY_FILE"
)

// urlConfig returns the configuration for all hosts of the URL. pgx interprets sslmode, and
// configured root certificates replace the system's.
func (c Config) urlConfig() (*pgxpool.Config, error) {
	t, err := c.parseURL()
	if err != nil {
		return nil, err
	}
	roots, rootsErr := c.roots()
	own, ownErr := c.clientCertificates()
	if err := errors.Join(rootsErr, ownErr); err != nil {
		return nil, err
	}
	for _, h := range hostsOf(&t.ConnConfig.Config) {
		tc := h.TLSConfig
		if tc == nil {
			continue
		}
		if roots != nil {
			tc.RootCAs = roots
		}
		if own != nil {
			tc.Certificates = own
		}
	}
	return t.Config, nil
}

// roots parses the configured root certificates. Every PEM block must be a certificate, because
// skipping one silently would surface much later as a failed connection.
func (c Config) roots() (*x509.CertPool, error) {
	if !c.hasRoots() {
		return nil, nil
	}
	text := c.SSLRootCert
	if c.SSLRootCertFile != "" {
		var err error
		if text, err = readText(rootsFileVariable, c.SSLRootCertFile); err != nil {
			return nil, err
		}
	}
	const begin = "-----BEGIN "
	// Environment files often hold line breaks as the two characters \n.
	blocks := strings.Split(strings.ReplaceAll(text, `\n`, "\n"), begin)[1:]
	if len(blocks) == 0 && c.SSLRootCertFile != "" {
		return nil, c.rootsProblem("only a file of PEM certificates")
	}
	if len(blocks) == 0 {
		return nil, c.rootsProblem("the content of PEM certificates, not a path,")
	}
	pool := x509.NewCertPool()
	for _, block := range blocks {
		if !pool.AppendCertsFromPEM([]byte(begin + block)) {
			return nil, c.rootsProblem("only complete PEM blocks that hold certificates")
		}
	}
	return pool, nil
}

// rootsProblem omits the value, which may be a private key pasted by mistake.
func (c Config) rootsProblem(allowed string) error {
	if c.SSLRootCertFile != "" {
		return &config.ValueError{Name: rootsFileVariable, Value: c.SSLRootCertFile, Allowed: allowed}
	}
	return &config.ValueError{Name: rootsVariable, Value: "...", Allowed: allowed}
}

func (c Config) hasRoots() bool { return c.SSLRootCert != "" || c.SSLRootCertFile != "" }

// clientCertificates reads the client certificate and its key. It returns nil if none is configured.
func (c Config) clientCertificates() ([]tls.Certificate, error) {
	if c.SSLCertFile == "" && c.SSLKeyFile == "" {
		return nil, nil
	}
	if c.SSLCertFile == "" || c.SSLKeyFile == "" {
		return nil, fmt.Errorf("only one of %s and %s is set: both or neither is allowed", certVariable, keyVariable)
	}
	cert, certErr := readText(certVariable, c.SSLCertFile)
	key, keyErr := readText(keyVariable, c.SSLKeyFile)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair([]byte(cert), []byte(key))
	if err != nil {
		return nil, &config.ValueError{
			Name: certVariable, Value: c.SSLCertFile, Allowed: fmt.Sprintf("only a PEM certificate whose unencrypted key is in %s (%s)", keyVariable, err),
		}
	}
	return []tls.Certificate{pair}, nil
}
