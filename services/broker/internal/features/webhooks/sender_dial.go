package webhooks

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"syscall"
	"time"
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
	rule addressRule
	tls  *tls.Config // nil for http
}

func (d dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	limits := ctx.Value(dialLimitsKey{}).(*dialLimits)
	select {
	case limits.slots <- struct{}{}:
		defer func() { <-limits.slots }()
	case <-limits.request.Done():
		return nil, context.Canceled
	}
	deadline, _ := limits.request.Deadline()
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	defer context.AfterFunc(limits.request, func() {
		if !limits.responded.Load() {
			cancel()
		}
	})()
	return d.connect(ctx, network, address)
}

func (d dialer) connect(ctx context.Context, network, address string) (net.Conn, error) {
	var anyAllowed atomic.Bool // IPv4 and IPv6 are tried concurrently.
	tcp := &net.Dialer{Timeout: connectTimeout, Control: func(_, resolved string, _ syscall.RawConn) error {
		to, _ := netip.ParseAddrPort(resolved) // The rule rejects the zero address.
		if err := d.rule.check(to.Addr()); err != nil {
			host, _, _ := net.SplitHostPort(address)
			return &blockedError{host: host, reason: err}
		}
		anyAllowed.Store(true)
		return nil
	}}
	connect := tcp.DialContext
	if d.tls != nil {
		connect = (&tls.Dialer{NetDialer: tcp, Config: d.tls}).DialContext
	}
	conn, err := connect(ctx, network, address)
	// Package net reports only the error of a host's first address.
	if wraps[*blockedError](err) && anyAllowed.Load() {
		return nil, errAllowedAddressesFailed
	}
	return conn, err
}

// newTLSConfig trusts the public authorities, and those in the file caCert if it is named.
func newTLSConfig(caCert string) (*tls.Config, error) {
	if caCert == "" {
		return &tls.Config{}, nil
	}
	text, err := os.ReadFile(caCert)
	if err != nil {
		return nil, fmt.Errorf("QUEEN_WEBHOOK_CA_CERT must be the path of a PEM file: %w", err)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		return nil, fmt.Errorf("add QUEEN_WEBHOOK_CA_CERT to the system's certificates: %w", err)
	}
	if !roots.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("QUEEN_WEBHOOK_CA_CERT: %s holds no PEM certificate", caCert)
	}
	return &tls.Config{RootCAs: roots}, nil
}
