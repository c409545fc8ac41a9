package check

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
)

// brokerCertVariable names the certificate of a broker that shares the environment of the check.
const brokerCertVariable = "QUEEN_TLS_CERT"

// tlsSettings holds the TLS flags. All but serverName are paths of PEM files.
type tlsSettings struct {
	caCert, clientCert, clientKey, serverName string
	brokerCert                                string // set only if the check has no URL
}

// tlsFlags defines the TLS flags, which default to their variables.
func tlsFlags(flags *flag.FlagSet, getenv func(string) string) *tlsSettings {
	s := &tlsSettings{}
	flags.StringVar(&s.caCert, "ca-cert", getenv("QUEEN_CA_CERT"), "")
	flags.StringVar(&s.clientCert, "client-cert", getenv("QUEEN_CLIENT_CERT"), "")
	flags.StringVar(&s.clientKey, "client-key", getenv("QUEEN_CLIENT_KEY"), "")
	flags.StringVar(&s.serverName, "server-name", getenv("QUEEN_SERVER_NAME"), "")
	return s
}

// config reads the files. It returns nil if nothing is set.
func (s *tlsSettings) config(url string) (*tls.Config, error) {
	switch {
	case *s == tlsSettings{}:
		return nil, nil //nolint:nilnil // net/http takes nil for its defaults
	case !strings.HasPrefix(url, "https://"):
		return nil, errors.New("a CA, a client certificate or a server name is set, so the URL must begin with https://")
	case (s.clientCert == "") != (s.clientKey == ""):
		return nil, errors.New("--client-cert (QUEEN_CLIENT_CERT) and --client-key (QUEEN_CLIENT_KEY) must be set together")
	case strings.Contains(s.caCert+s.clientCert+s.clientKey+s.brokerCert, "-----BEGIN"): // errors quote paths
		return nil, errors.New("certificates and keys must be given as paths of PEM files, not as their contents")
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: s.serverName}
	if s.brokerCert != "" {
		if err := trustBroker(config, s.brokerCert); err != nil {
			return nil, fmt.Errorf("%s: %w", brokerCertVariable, err)
		}
	}
	if s.caCert != "" {
		text, err := os.ReadFile(s.caCert)
		if err != nil {
			return nil, fmt.Errorf("--ca-cert (QUEEN_CA_CERT): %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("--ca-cert (QUEEN_CA_CERT): %s has no PEM certificate", s.caCert)
		}
	}
	if s.clientCert != "" {
		pair, err := tls.LoadX509KeyPair(s.clientCert, s.clientKey)
		if err != nil {
			return nil, fmt.Errorf("--client-cert (QUEEN_CLIENT_CERT) and --client-key (QUEEN_CLIENT_KEY): %w", err)
		}
		// With Certificates, Go would send none to a server that lists other CAs, and the error would
		// say that it is missing.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return config, nil
}

// trustBroker makes config accept the certificate in the broker's own file, which seldom names
// localhost and may come from a private CA.
func trustBroker(config *tls.Config, path string) error {
	text, err := os.ReadFile(path) //nolint:gosec // the operator names the file
	if err != nil {
		return err
	}
	block, rest := pem.Decode(text)
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	if block == nil {
		return fmt.Errorf("%s has no PEM certificate", path)
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return err
	}
	config.RootCAs = x509.NewCertPool()
	config.RootCAs.AddCert(leaf)
	switch {
	case config.ServerName != "":
	case len(leaf.DNSNames) > 0:
		config.ServerName = strings.Replace(leaf.DNSNames[0], "*", "check", 1)
	case len(leaf.IPAddresses) > 0:
		config.ServerName = leaf.IPAddresses[0].String()
	}
	return nil
}

// withTLSAdvice adds the likely remedy to the error of a failed handshake.
func withTLSAdvice(err error) error {
	var network *net.OpError
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w; this port has no TLS, so use a URL that begins with http://", err)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w; name the CA with --ca-cert or QUEEN_CA_CERT", err)
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf("%w; pass a name in the certificate with --server-name or QUEEN_SERVER_NAME", err)
	case errors.As(err, &network) && network.Op == "remote error": // a TLS alert from the server
		return fmt.Errorf("%w; pass a client certificate that the server trusts with --client-cert and --client-key", err)
	}
	return err
}
