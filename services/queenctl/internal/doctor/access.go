package doctor

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// A certificate or a token that expires within these times is a finding.
const (
	certificateNotice = 7 * 24 * time.Hour
	tokenNotice       = 5 * time.Minute
)

func (e *exam) connection(ctx context.Context) {
	var certificate atomic.Pointer[x509.Certificate]
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{TLSHandshakeDone: func(state tls.ConnectionState, _ error) {
		if len(state.PeerCertificates) > 0 {
			certificate.Store(state.PeerCertificates[0])
		}
	}})
	health, err := e.client.Health(ctx)
	if errors.Is(err, client.ErrUnauthenticated) {
		return // a proxy wants a token, which the next check reports
	}
	if err != nil && health.Database == "" {
		e.add(Error, connectionAdvice(err), "No broker responds at %s: %v", e.client.URL(), err)
	} else if c := certificate.Load(); c != nil && time.Until(c.NotAfter) < certificateNotice {
		e.add(Warning, "Renew the certificate in QUEEN_TLS_CERT, or that of the proxy.",
			"The server's certificate is valid only until %s.", c.NotAfter.UTC().Format(time.RFC3339))
	}
}

func is[T error](err error) bool {
	_, ok := errors.AsType[T](err)
	return ok
}

func connectionAdvice(err error) string {
	operation, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		return "The server does not use TLS. Use http:// in the URL."
	case is[x509.UnknownAuthorityError](err):
		return "The certificate's issuer is not trusted. Name its certificate with --ca-cert."
	case is[x509.HostnameError](err):
		return "Use a host name that the certificate lists, or issue one for this name."
	case is[*tls.CertificateVerificationError](err):
		return "Renew the server's certificate, and check this machine's clock."
	case is[*net.DNSError](err):
		return "The host name is unknown. Check --server, QUEEN_SERVER or the current context."
	case operation != nil && operation.Op == "remote error":
		return "The server rejected the TLS handshake. It may need a client certificate."
	case is[*client.ConnectionError](err):
		return "Start a broker, for example with `queen dev`, or name the right one with --server or QUEEN_SERVER."
	case errors.Is(err, client.ErrInvalid):
		return "The server may use TLS. Try https:// in the URL."
	}
	return "Check that the URL leads to a broker's API, on port 6632 by default, and that a proxy in between reaches it."
}

// LacksTenant reports whether a broker has rejected a request because it names no tenant. The broker's text has
// the default tenant's id.
func LacksTenant(err error) bool {
	response, ok := errors.AsType[*client.Error](err)
	return ok && response.Code == "tenant_header_missing"
}

func (e *exam) token(ctx context.Context) {
	const newToken = "Get a token from your issuer or from `queen-broker token --role admin` where a broker runs (Helm's notes have that command), and pass it to `queenctl login`, --token or QUEEN_TOKEN."
	var me struct {
		Roles     []string
		Queues    []string // nil for all
		ExpiresAt time.Time
	}
	err := e.client.Do(ctx, client.Request{Path: "/auth/me"}, &me)
	switch {
	case LacksTenant(err):
		e.check = CheckConfiguration
		e.add(Error, "Name one with --tenant, QUEEN_TENANT or `queenctl config set-context`. Operators use the default tenant, "+client.DefaultTenant+".",
			"The broker needs a tenant in every request.")
	case errors.Is(err, client.ErrUnauthenticated), errors.Is(err, client.ErrForbidden), errors.Is(err, client.ErrToken), errors.Is(err, client.ErrInvalid):
		e.add(Error, newToken, "The token is missing or not accepted: %v", err)
	case err != nil:
		e.fail(err)
	case !slices.ContainsFunc(me.Roles, func(role string) bool { return role != "write-only" }):
		e.add(Error, newToken, "The token's roles [%s] may read nothing, and the checks need at least read-only.", strings.Join(me.Roles, ", "))
	case me.Queues != nil && len(me.Queues) == 0:
		e.add(Error, newToken, "The token's list of queues is empty, so it may read nothing.")
	case !me.ExpiresAt.IsZero() && time.Until(me.ExpiresAt) < tokenNotice:
		e.add(Warning, newToken, "The token expires in %s.", output.Duration(max(time.Until(me.ExpiresAt), 0)))
	}
	if len(me.Queues) > 0 {
		e.report.Notes = append(e.report.Notes, "The checks cover only the token's queues: "+strings.Join(me.Queues, ", ")+".")
	}
}
