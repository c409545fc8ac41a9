package webhooks

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/queenmq/queen/services/broker/internal/config"
)

const (
	// Together with the read buffer, these two stay below 64 KiB.
	maxResponseHeaderBytes = 32 << 10
	maxResponseBodyBytes   = 24 << 10
	// maxShownResponseBytes is how much of a body QUEEN_WEBHOOK_SHOW_RESPONSES records.
	maxShownResponseBytes = 512
	// responseBodyWait is short, because the status has decided the outcome.
	responseBodyWait = 250 * time.Millisecond
)

// Sender makes the HTTP requests of all webhooks of a broker.
type Sender struct {
	rule          addressRule
	connections   *connections
	showResponses bool
}

// NewSender returns a sender that keeps up to maxIdle connections for later requests.
func NewSender(cfg config.Webhooks, maxIdle int, log *slog.Logger) (*Sender, error) {
	d, err := newDialer(cfg, log)
	if err != nil {
		return nil, err
	}
	return &Sender{rule: d.rule, connections: newConnections(d, maxIdle), showResponses: cfg.ShowResponses}, nil
}

// Enabled reports whether QUEEN_WEBHOOK_ALLOW has an entry.
func (s *Sender) Enabled() bool { return s.rule.public || len(s.rule.listed) > 0 }

// Close closes the connections that no request uses.
func (s *Sender) Close() { s.connections.pooled(time.Now()).CloseIdleConnections() }

// checkURL applies the address rule if the host is an IP address. A name is checked at each connection.
func (s *Sender) checkURL(u *url.URL) error {
	if addr, err := netip.ParseAddr(u.Hostname()); err == nil {
		if err := s.rule.check(addr); err != nil {
			return &blockedError{host: u.Hostname(), reason: err}
		}
	}
	return nil
}

// send makes one attempt.
func (s *Sender) send(ctx context.Context, e *endpoint, d *delivery) result {
	header, began := e.signedHeader(d), time.Now()
	deadline := began.Add(time.Duration(e.TimeoutMs) * time.Millisecond)
	r, stale := s.post(ctx, s.connections.pooled(began), deadline, e, header, d.payload)
	if stale {
		// The server may have closed other kept connections too. On a new one, a failure is the endpoint's.
		r, _ = s.post(ctx, s.connections.unpooled, deadline, e, header, d.payload)
		r.repeated = true
	}
	r.elapsed = time.Since(began)
	return r
}

// post makes one request. stale reports that a kept connection ended without a byte of the response, as it
// does if the server closed it while the request was on its way.
func (s *Sender) post(ctx context.Context, via *http.Transport, deadline time.Time, e *endpoint, header http.Header, payload []byte) (r result, stale bool) {
	requestCtx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	limits := &dialLimits{slots: e.dials, request: requestCtx}
	var awaitedOnKept atomic.Bool
	traced := httptrace.WithClientTrace(context.WithValue(requestCtx, dialLimitsKey{}, limits), &httptrace.ClientTrace{
		GotConn:              func(c httptrace.GotConnInfo) { awaitedOnKept.Store(c.Reused || c.WasIdle) },
		GotFirstResponseByte: func() { awaitedOnKept.Store(false) },
	})
	resp, err := via.RoundTrip(e.newRequest(traced, header, payload))
	switch {
	case err == nil:
		defer resp.Body.Close()
		limits.responded.Store(true)
		r = responseResult(resp, time.Duration(e.RetryMaxDelay)*time.Millisecond)
		r.response = readBody(resp, cancel, s.showResponses && r.outcome != outcomeSuccess)
		return r, false
	case ctx.Err() != nil:
		return cancelledResult, false
	case !time.Now().Before(deadline):
		return result{outcome: outcomeTimeout, failure: fmt.Sprintf("timeout: no response within %d ms", e.TimeoutMs)}, false
	}
	return errorResult(err), awaitedOnKept.Load()
}

// readBody reads a short body, so that the connection can be used again. With show, it returns its start.
func readBody(resp *http.Response, cancelRequest func(), show bool) (start string) {
	// The body of a 101 is the connection itself, and cancelling would not end a read of it.
	if resp.Body == http.NoBody || resp.StatusCode == http.StatusSwitchingProtocols {
		return ""
	}
	timer := time.AfterFunc(responseBodyWait, cancelRequest)
	defer timer.Stop()
	body := io.LimitReader(resp.Body, maxResponseBodyBytes)
	if show {
		read, _ := io.ReadAll(io.LimitReader(body, maxShownResponseBytes))
		start = printable(read)
	}
	if resp.ContentLength <= maxResponseBodyBytes {
		_, _ = io.Copy(io.Discard, body)
	}
	return start
}

// printable replaces whatever is not text or could control a terminal.
func printable(body []byte) string {
	return strings.TrimSpace(strings.Map(func(r rune) rune {
		switch {
		case r == '\r':
			return -1
		case r == '\n', r == '\t', unicode.IsGraphic(r):
			return r
		}
		return unicode.ReplacementChar
	}, string(body)))
}
