package check

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	maxResponse = 1 << 20 // bytes read from a response
	maxShown    = 200     // characters of an error that are shown
	// maxRetryAfter caps the delay that a Retry-After header can request.
	maxRetryAfter = 5 * time.Second
	// writeGrace is how long a write may still run after an interrupt.
	writeGrace = 5 * time.Second
)

// client calls one installation.
type client struct {
	base, token string
	http        *http.Client
}

func newClient(o Options) *client {
	return &client{base: o.URL, token: o.Token, http: &http.Client{
		Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: o.TLS},
		// A broker never redirects, so a redirect means that the URL is wrong.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// response is an HTTP response with its body read.
type response struct {
	status int
	header http.Header
	body   []byte
}

// call sends a request and decodes the response, which must have one of the wanted statuses. It
// retries on 429 until ctx ends.
func (c *client) call(ctx context.Context, method, path string, body, into any, want ...int) (int, error) {
	var text []byte
	if body != nil {
		var err error
		if text, err = json.Marshal(body); err != nil {
			return 0, err
		}
	}
	for {
		a, err := c.send(ctx, method, path, text)
		if err != nil {
			return 0, err
		}
		if a.status != http.StatusTooManyRequests {
			return a.status, a.decode(into, want)
		}
		if err := pause(ctx, a.retryAfter()); err != nil {
			return a.status, errors.Join(a.decode(into, want), err)
		}
	}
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

func (c *client) send(ctx context.Context, method, path string, body []byte) (response, error) {
	if method != http.MethodGet && ctx.Err() == nil {
		var done func()
		ctx, done = withWriteGrace(ctx)
		defer done()
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, bytes.NewReader(body))
	if err != nil {
		return response{}, err
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("User-Agent", "queen-check")
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		if ctx.Err() != nil {
			return response{}, context.Cause(ctx)
		}
		return response{}, withTLSAdvice(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return response{resp.StatusCode, resp.Header, text}, err
}

func (a response) retryAfter() time.Duration {
	seconds, err := strconv.Atoi(a.header.Get("Retry-After"))
	if err != nil || seconds < 1 {
		return time.Second
	}
	return min(time.Duration(seconds)*time.Second, maxRetryAfter)
}

// decode checks that the status is a wanted one and decodes the JSON body.
func (a response) decode(into any, want []int) error {
	for _, status := range want {
		if a.status != status {
			continue
		}
		if into == nil || status == http.StatusNoContent {
			return nil
		}
		if err := json.Unmarshal(a.body, into); err != nil {
			return fmt.Errorf("unexpected response %d with %s: is this a Queen broker?", a.status, a.kind())
		}
		return nil
	}
	return a.rejection()
}

// rejection returns an error that describes an unexpected response.
func (a response) rejection() error {
	if a.status >= 300 && a.status < 400 {
		return fmt.Errorf("redirected (%d, to %s): give the URL of the broker itself", a.status, a.header.Get("Location"))
	}
	text := a.errorText()
	switch {
	case a.status == http.StatusUnauthorized:
		return fmt.Errorf("access denied (401): %s; pass a valid token with --token or QUEEN_TOKEN", cmp.Or(text, a.kind()))
	case a.status == http.StatusForbidden:
		return fmt.Errorf("access denied (403): %s; the check needs a token with the admin role (--token or QUEEN_TOKEN)", cmp.Or(text, a.kind()))
	case a.status == http.StatusBadRequest && text == "" && bytes.Contains(a.body, []byte("HTTPS")):
		// Go's server and nginx say so in the body.
		return errors.New("this port expects TLS: use a URL that begins with https://")
	case text == "":
		return fmt.Errorf("unexpected response %d with %s: is this a Queen broker?", a.status, a.kind())
	}
	return fmt.Errorf("status %d: %s", a.status, text)
}

// errorText returns the error message of a response, from the top-level object or from the first
// failed item.
func (a response) errorText() string {
	type rejection struct {
		Error string `json:"error"`
	}
	var one rejection
	if json.Unmarshal(a.body, &one) == nil && one.Error != "" {
		return shorten(one.Error)
	}
	var many []rejection
	if json.Unmarshal(a.body, &many) == nil {
		for _, item := range many {
			if item.Error != "" {
				return shorten(item.Error)
			}
		}
	}
	return ""
}

// kind describes the type of the body for an error message.
func (a response) kind() string {
	if len(a.body) == 0 {
		return "an empty body"
	}
	if media, _, err := mime.ParseMediaType(a.header.Get("Content-Type")); err == nil {
		return media
	}
	return "an unknown content type"
}

func shorten(s string) string {
	s = strings.Join(strings.Fields(s), " ")
	if r := []rune(s); len(r) > maxShown {
		return string(r[:maxShown]) + "..."
	}
	return s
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
