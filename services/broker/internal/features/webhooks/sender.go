package webhooks

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"time"
)

const (
	// Together with the read buffer, these two stay below 64 KiB.
	maxResponseHeaderBytes = 32 << 10
	maxResponseBodyBytes   = 24 << 10
	// responseBodyWait is short, because a body is read only to keep its connection.
	responseBodyWait = 250 * time.Millisecond

	// maxIdleConnections covers a webhook at the highest concurrency. No memory budget counts them.
	maxIdleConnections = 1024
	// Many servers close an idle connection after 5 s, and a request that begins at that moment fails.
	idleConnectionTimeout = 4 * time.Second

	// Payloads above largePayloadBytes are signed one at a time, because the library copies them
	// several times outside the memory budget.
	largePayloadBytes = 256 << 10
)

// Sender makes the HTTP requests of all webhooks of a broker.
type Sender struct {
	rule         addressRule
	transport    *http.Transport
	signingLarge chan struct{} // is full while a large payload is signed
}

// NewSender returns a sender for the values of QUEEN_WEBHOOK_ALLOW and QUEEN_WEBHOOK_CA_CERT.
func NewSender(allow, caCert string) (*Sender, error) {
	rule, err := parseAddressRule(allow)
	if err != nil {
		return nil, err
	}
	tlsConfig, err := newTLSConfig(caCert)
	if err != nil {
		return nil, err
	}
	// A transport that is used without a client follows no redirects. With its own dialers, it uses HTTP/1.1.
	return &Sender{rule: rule, signingLarge: make(chan struct{}, 1), transport: &http.Transport{
		DialContext:            dialer{rule: rule}.dial,
		DialTLSContext:         dialer{rule: rule, tls: tlsConfig}.dial,
		DisableCompression:     true,
		MaxIdleConns:           maxIdleConnections,
		MaxIdleConnsPerHost:    maxIdleConnections,
		IdleConnTimeout:        idleConnectionTimeout,
		MaxResponseHeaderBytes: maxResponseHeaderBytes,
	}}, nil
}

// Enabled reports whether QUEEN_WEBHOOK_ALLOW has an entry.
func (s *Sender) Enabled() bool { return s.rule.public || len(s.rule.listed) > 0 }

// Close closes the connections that no request uses.
func (s *Sender) Close() { s.transport.CloseIdleConnections() }

// checkURL applies the address rule if the host is an IP address. A name is checked at each connection.
func (s *Sender) checkURL(u *url.URL) error {
	if addr, err := netip.ParseAddr(u.Hostname()); err == nil {
		if err := s.rule.check(addr); err != nil {
			return &blockedError{host: u.Hostname(), reason: err}
		}
	}
	return nil
}

// send makes one request.
func (s *Sender) send(ctx context.Context, e *endpoint, d *delivery) result {
	header, err := s.sign(ctx, e, d)
	if err != nil {
		return cancelledResult
	}
	began := time.Now()
	r := s.post(ctx, e, header, d.payload)
	r.elapsed = time.Since(began)
	return r
}

// sign returns the headers of a request. It fails only if ctx ends.
func (s *Sender) sign(ctx context.Context, e *endpoint, d *delivery) (http.Header, error) {
	if len(d.payload) > largePayloadBytes {
		select {
		case s.signingLarge <- struct{}{}:
			defer func() { <-s.signingLarge }()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return e.signedHeader(d), nil
}

func (s *Sender) post(ctx context.Context, e *endpoint, header http.Header, payload []byte) result {
	deadline := time.Now().Add(time.Duration(e.TimeoutMs) * time.Millisecond)
	requestCtx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	limits := &dialLimits{slots: e.dials, request: requestCtx}
	resp, err := s.transport.RoundTrip(e.newRequest(context.WithValue(requestCtx, dialLimitsKey{}, limits), header, payload))
	switch {
	case err == nil:
		defer resp.Body.Close()
		limits.responded.Store(true)
		discardBody(resp, cancel)
		return responseResult(resp, time.Duration(e.RetryMaxDelay)*time.Millisecond)
	case ctx.Err() != nil:
		return cancelledResult
	case !time.Now().Before(deadline):
		return result{outcome: outcomeTimeout, failure: fmt.Sprintf("timeout: no response within %d ms", e.TimeoutMs)}
	}
	return errorResult(err)
}

// discardBody reads a short body, so that the connection can be used again.
func discardBody(resp *http.Response, cancelRequest func()) {
	// The body of a 101 is the connection itself, and cancelling would not end a read of it.
	if resp.Body == http.NoBody || resp.ContentLength > maxResponseBodyBytes || resp.StatusCode == http.StatusSwitchingProtocols {
		return
	}
	timer := time.AfterFunc(responseBodyWait, cancelRequest)
	defer timer.Stop()
	_, _ = io.CopyN(io.Discard, resp.Body, maxResponseBodyBytes) // The status has decided the outcome.
}
