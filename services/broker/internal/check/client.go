package check

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

const (
	maxResponse = 1 << 20 // bytes read from a response
	// maxRetryAfter caps the delay that a Retry-After header can request.
	maxRetryAfter = 5 * time.Second
	// writeGrace is how long a write may still run after an interrupt.
	writeGrace = 5 * time.Second
)

// newClient returns a client that makes one attempt of each call, because its retries would hide
// the failures that a check must report.
func newClient(o Options, transport http.RoundTripper) (*client.Client, error) {
	u, err := url.Parse(o.URL)
	if err != nil {
		return nil, err
	}
	header := http.Header{"Accept": {"application/json"}, "User-Agent": {"queen-check"}}
	if o.Tenant != "" {
		header.Set("X-Queen-Tenant", o.Tenant)
	}
	// A proxy may ask for a password, which the SDK does not take in a URL. A token replaces it.
	if u.User != nil {
		password, _ := u.User.Password()
		header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
		u.User = nil
	}
	return client.New(client.Config{
		URLs: []string{u.String()}, Token: client.StaticToken(o.Token), Header: header,
		MaxAttempts: 1, Timeout: maxTimeout, Logger: slog.New(slog.DiscardHandler),
		HTTPClient: &http.Client{
			Transport: transport,
			// A broker never redirects, so a redirect means that the URL is wrong.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	})
}

// recorder keeps the last request and response, so that an error can describe a server that is not
// a broker. A check sends one request at a time.
type recorder struct {
	transport *http.Transport
	request   *http.Request
	response  *http.Response // nil if none arrived
}

func (r *recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := r.transport.RoundTrip(request)
	r.request, r.response = request, response
	if err == nil {
		response.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(response.Body, maxResponse), response.Body}
	}
	return response, err
}

// read makes a call of the SDK and explains its error. It retries on 429 until ctx ends.
func (c *check) read(ctx context.Context, call func(context.Context) error) error {
	for {
		err := call(ctx)
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		busy, ok := errors.AsType[*client.Error](err)
		if !ok || busy.StatusCode != http.StatusTooManyRequests {
			return c.last.explain(err)
		}
		if ended := pause(ctx, retryAfter(busy)); ended != nil {
			return errors.Join(c.last.explain(err), ended)
		}
	}
}

// write is read for a call that must not be abandoned at an interrupt.
func (c *check) write(ctx context.Context, call func(context.Context) error) error {
	return c.read(ctx, func(ctx context.Context) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		ctx, done := withWriteGrace(ctx)
		defer done()
		return call(ctx)
	})
}

// withWriteGrace returns a context that ends writeGrace after ctx is cancelled, or at the deadline
// of ctx. A broker finishes a write even if its client gives up, and that write could otherwise
// commit after the cleanup.
func withWriteGrace(ctx context.Context) (_ context.Context, done func()) {
	own, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			_ = pause(own, writeGrace)
		}
		cancel(context.Cause(ctx))
	})
	return own, func() { stop(); cancel(nil) }
}

func retryAfter(e *client.Error) time.Duration {
	return min(max(e.RetryAfter, time.Second), maxRetryAfter)
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.C:
		return nil
	}
}
