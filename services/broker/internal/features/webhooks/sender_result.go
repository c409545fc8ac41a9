package webhooks

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// outcome says how an attempt ended. It is a label of the metrics.
type outcome string

const (
	outcomeSuccess    outcome = "success"     // 2xx
	outcomeGone       outcome = "gone"        // 410
	outcomeRetryAfter outcome = "retry_after" // 429 or 503 with a valid Retry-After
	outcomeStatus     outcome = "status"      // any other status
	outcomeTimeout    outcome = "timeout"
	outcomeConnection outcome = "connection"
	outcomeBlocked    outcome = "blocked"   // by the address rule
	outcomeCancelled  outcome = "cancelled" // the caller's context ended
)

// result describes a finished attempt.
type result struct {
	outcome outcome
	status  int // 0 without a response
	// failure is empty after a success. It holds no text from the endpoint, and of the URL only the host.
	failure string
	// response is the start of a failure's body, if QUEEN_WEBHOOK_SHOW_RESPONSES is on.
	response string
	// retryAfter is set with outcomeRetryAfter, and is between 1 s and retryMaxDelay.
	retryAfter, elapsed time.Duration
	// repeated is set if the attempt took a second request.
	repeated bool
}

// endpointDown reports whether a failure suggests that the endpoint as a whole is down or overloaded. Any other
// response shows that it works, and may concern only the message.
func (r *result) endpointDown() bool {
	switch r.status {
	case 0, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return false
}

func statusLine(status int) string {
	return strings.TrimSpace(fmt.Sprintf("HTTP %d %s", status, http.StatusText(status)))
}

var cancelledResult = result{outcome: outcomeCancelled, failure: "the request was cancelled"}

func responseResult(resp *http.Response, maxDelay time.Duration) result {
	status := resp.StatusCode
	if status/100 == 2 {
		return result{outcome: outcomeSuccess, status: status}
	}
	r := result{outcome: outcomeStatus, status: status, failure: statusLine(status)}
	switch {
	case status/100 == 3:
		r.failure += " (redirects are not followed)"
	case status == http.StatusGone:
		r.outcome = outcomeGone
	case status == http.StatusTooManyRequests, status == http.StatusServiceUnavailable:
		if delay, ok := parseRetryAfter(resp.Header); ok {
			r.outcome, r.retryAfter = outcomeRetryAfter, max(min(delay, maxDelay), time.Second)
		}
	}
	return r
}

// parseRetryAfter reads Retry-After as seconds or as a date.
func parseRetryAfter(h http.Header) (time.Duration, bool) {
	text := h.Get("Retry-After")
	// With ErrRange, seconds is the largest number of 32 bits, which fits into a Duration.
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(seconds) * time.Second, true
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0, false
	}
	// The endpoint's clock may differ from the broker's.
	if now, err := http.ParseTime(h.Get("Date")); err == nil {
		return at.Sub(now), true
	}
	return time.Until(at), true
}

func errorResult(err error) result {
	if blocked, ok := errors.AsType[*blockedError](err); ok {
		return result{outcome: outcomeBlocked, failure: blocked.Error()}
	}
	if proxy, ok := errors.AsType[proxyError](err); ok {
		return result{outcome: outcomeConnection, failure: proxy.Error()}
	}
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() && !wraps[*net.DNSError](err) {
		return result{outcome: outcomeTimeout, failure: "timeout: the connection timed out"}
	}
	return result{outcome: outcomeConnection, failure: connectionFailure(err)}
}

// connectionFailure names the cause of err. The text of err itself may quote a response or a certificate.
func connectionFailure(err error) string {
	if dns, ok := errors.AsType[*net.DNSError](err); ok {
		if dns.IsNotFound {
			return "DNS: no such host"
		}
		return "DNS: the lookup of the host failed"
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return "the connection failed: " + errno.Error()
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return "TLS: the endpoint sent an alert: " + strings.TrimPrefix(op.Err.Error(), "tls: ")
	}
	switch {
	case wraps[*tls.CertificateVerificationError](err):
		return "TLS: the endpoint's certificate " + certificateProblem(err)
	case wraps[tls.RecordHeaderError](err):
		return "TLS: the endpoint did not respond with TLS"
	case errors.Is(err, errAllowedAddressesFailed):
		return errAllowedAddressesFailed.Error()
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return "the connection was closed before a response arrived"
	}
	return fmt.Sprintf("the connection gave no valid HTTP response with at most %d KiB of headers", maxResponseHeaderBytes>>10)
}

func certificateProblem(err error) string {
	switch invalid, ok := errors.AsType[x509.CertificateInvalidError](err); {
	case ok && invalid.Reason == x509.Expired:
		return "has expired or is not yet valid"
	case wraps[x509.HostnameError](err):
		return "is for another host"
	case wraps[x509.UnknownAuthorityError](err):
		return "is signed by an unknown authority; QUEEN_WEBHOOK_CA_CERT adds one"
	}
	return "is not valid"
}

// wraps reports whether err is or wraps an E.
func wraps[E error](err error) bool { return errors.As(err, new(E)) }
