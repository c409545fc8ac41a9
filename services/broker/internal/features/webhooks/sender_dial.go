package webhooks

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"net/url"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/certfiles"
)

// connectTimeout limits the name lookup, the connection and the TLS handshake together.
const connectTimeout = 30 * time.Second

var errAllowedAddressesFailed = errors.New("connection refused or failed at every allowed address of the host")

// blockedError reports a host that the address rule rejects. It leaves out what a name resolves to,
// which would show tenants the broker's network.
type blockedError struct {
	host   string
	reason error
}

func (e *blockedError) Error() string {
	return fmt.Sprintf("a connection to %s is not allowed: %v", e.host, e.reason)
}

// dialLimits reach the dialer as a value of the request's context. net/http lets a dial outlive its
// request, so without them dials would pile up at an endpoint that accepts no new connections.
type dialLimits struct {
	slots   chan struct{}
	request context.Context
	// responded lets the dial finish for later requests, after its own has used another connection.
	responded atomic.Bool
}

type dialLimitsKey struct{}

// dialer opens connections under the address rule.
type dialer struct {
	rule  addressRule
	proxy *url.URL // nil for direct connections
	// These are nil unless they are configured.
	authorities *certfiles.Loaded[x509.CertPool]
	certificate *certfiles.Loaded[tls.Certificate]
}

func newDialer(cfg config.Webhooks, log *slog.Logger) (*dialer, error) {
	d := new(dialer)
	var errs [4]error
	d.rule, errs[0] = parseAddressRule(cfg.Allow)
	d.proxy, errs[1] = parseProxy(cfg.Proxy)
	d.certificate, errs[2] = certfiles.LoadPair(
		certfiles.File{Variable: "QUEEN_WEBHOOK_CLIENT_CERT", Path: cfg.ClientCert}, certfiles.File{Variable: "QUEEN_WEBHOOK_CLIENT_KEY", Path: cfg.ClientKey}, log)
	if cfg.CACert != "" {
		public, err := x509.SystemCertPool()
		if err != nil {
			return nil, fmt.Errorf("add QUEEN_WEBHOOK_CA_CERT to the system's certificates: %w", err)
		}
		d.authorities, errs[3] = certfiles.LoadAuthorities(certfiles.File{Variable: "QUEEN_WEBHOOK_CA_CERT", Path: cfg.CACert}, public, log)
	}
	return d, errors.Join(errs[:]...)
}

func (d *dialer) dial(ctx context.Context, address string, secure bool) (net.Conn, error) {
	limits := ctx.Value(dialLimitsKey{}).(*dialLimits)
	select {
	case limits.slots <- struct{}{}:
		defer func() { <-limits.slots }()
	case <-limits.request.Done():
		return nil, context.Canceled
	}
	deadline, _ := limits.request.Deadline()
	ctx, cancel := context.WithTimeout(ctx, min(time.Until(deadline), connectTimeout))
	defer cancel()
	defer context.AfterFunc(limits.request, func() {
		if !limits.responded.Load() {
			cancel()
		}
	})()
	host, port, _ := net.SplitHostPort(address)
	connect := d.connect
	if d.proxy != nil {
		connect = d.connectThroughProxy
	}
	conn, err := connect(ctx, host, port)
	if err != nil || !secure {
		return conn, err
	}
	return d.handshake(ctx, conn, host)
}

func (d *dialer) connect(ctx context.Context, host, port string) (net.Conn, error) {
	var anyAllowed atomic.Bool // IPv4 and IPv6 are tried concurrently.
	tcp := net.Dialer{Control: func(_, resolved string, _ syscall.RawConn) error {
		to, _ := netip.ParseAddrPort(resolved) // The rule rejects the zero address.
		if err := d.rule.check(to.Addr()); err != nil {
			return &blockedError{host: host, reason: err}
		}
		anyAllowed.Store(true)
		return nil
	}}
	conn, err := tcp.DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	// Package net reports only the error of a host's first address.
	if wraps[*blockedError](err) && anyAllowed.Load() {
		return nil, errAllowedAddressesFailed
	}
	return conn, err
}

// handshake starts TLS with the certificates that the files hold now. It closes conn if it fails.
func (d *dialer) handshake(ctx context.Context, conn net.Conn, host string) (net.Conn, error) {
	d.authorities.Reload(ctx)
	d.certificate.Reload(ctx)
	config := &tls.Config{ServerName: host, RootCAs: d.authorities.Get()}
	if own := d.certificate.Get(); own != nil {
		// Certificates would send none to a server that does not name its issuer, and hide why that server refuses.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	}
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secured, nil
}
