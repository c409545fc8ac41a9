package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// Request is one call of the API, for routes that have no method of their own.
type Request struct {
	// Method defaults to GET.
	Method string
	// Path is the escaped path. Use [Path] to put names into it.
	Path   string
	Query  url.Values
	Header http.Header
	// Body is encoded as JSON. A json.RawMessage is sent as it is.
	Body any
	// Wait is how long the broker may hold the request, and extends [Config.Timeout].
	Wait time.Duration
	// Idempotent allows another attempt after one that may have taken effect. It is implied by GET,
	// except in a pop with autoAck. Other requests are repeated only if they cannot have taken effect.
	Idempotent bool
	// MaxAttempts overrides [Config.MaxAttempts].
	MaxAttempts int

	// once says that GET does not imply Idempotent.
	once bool
	// raw says that the response need not be JSON. expect is a text that every broker's response with a body has.
	raw    bool
	expect string
}

// Path replaces each %s of the format by an escaped name.
func Path(format string, names ...string) string {
	escaped := make([]any, len(names))
	for i, name := range names {
		escaped[i] = url.PathEscape(name)
	}
	return fmt.Sprintf(format, escaped...)
}

// Do sends the request and decodes the response into out. A *[]byte receives the body as it is, and
// nil discards it. A 204 leaves out unchanged. Any status other than 2xx is an [*Error].
// A pop with autoAck is sent as by [Client.DoOnce].
func (c *Client) Do(ctx context.Context, r Request, out any) error {
	if r.autoAck() && !r.Idempotent {
		return c.DoOnce(ctx, r, out)
	}
	return c.do(ctx, r, out)
}

func (c *Client) do(ctx context.Context, r Request, out any) error {
	if r.Method == "" {
		r.Method = http.MethodGet
	}
	// An empty name would select another route, for example all queues instead of one.
	if !strings.HasPrefix(r.Path, "/") || strings.HasSuffix(r.Path, "/") || strings.Contains(r.Path, "//") {
		if strings.Contains(r.Path, "/consumer-groups//") {
			return invalid("the group is empty; the default group is named %s", QueueModeGroup)
		}
		return invalid("a name in the path %q is empty", r.Path)
	}
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = encodeJSON(r.Body); err != nil {
			return invalid("encode the request: %w", err)
		}
	}
	var response []byte
	_, r.raw = out.(*[]byte)
	err := c.retry(ctx, r, func() (err error) {
		ended := observe(ctx, r)
		for err = errStale; errors.Is(err, errStale); {
			response, err = c.attempt(ctx, r, body)
		}
		ended(err)
		return err
	})
	if err != nil || out == nil || response == nil {
		return err
	}
	if raw, ok := out.(*[]byte); ok {
		*raw = response
		return nil
	}
	if err := decodeJSON(response, out); err != nil {
		return fmt.Errorf("decode the response to %s %s: %w", r.Method, r.Path, err)
	}
	return nil
}

// maxKeyRequests limits a client's concurrent requests to keyRoutes. A broker serves those with a few connections, and
// rejects what waits too long for one, so thousands of calls at once would use up their attempts.
const maxKeyRequests = 64

var keyRoutes = regexp.MustCompile(`^/api/v1/(kv|timers|schedules)(/|$)`)

// takeKeyTurn waits until a request to keyRoutes may be sent. The wait has a timeout of its own, because a request
// that got only the rest of one could end with an unknown outcome.
func (c *Client) takeKeyTurn(ctx context.Context) error {
	select {
	case c.keyRequests <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(c.config.Timeout):
		return &ConnectionError{URL: c.URL(), Err: errors.New("earlier calls for keys and timers are still waiting"), unsent: true}
	}
}

// attempt sends the request once. It returns a nil body for a 204, and moves to the next broker if
// this one fails.
func (c *Client) attempt(ctx context.Context, r Request, body []byte) ([]byte, error) {
	if keyRoutes.MatchString(r.Path) {
		if err := c.takeKeyTurn(ctx); err != nil {
			return nil, err
		}
		defer func() { <-c.keyRequests }()
	}
	broker := c.current.Load()
	attemptCtx, cancel := context.WithTimeout(ctx, c.config.Timeout+r.Wait)
	defer cancel()
	request, err := c.newRequest(attemptCtx, c.brokers[broker].url, r, body)
	if err != nil {
		return nil, err
	}
	response, data, err := c.exchange(c.brokers[broker], r, request) //nolint:bodyclose // exchange closes it
	if err != nil && ctx.Err() != nil {
		if r.once && withoutEffect(err) {
			return nil, fmt.Errorf("%w: %w", errNotSent, ctx.Err())
		}
		return nil, ctx.Err()
	}
	if err == nil {
		for _, warning := range response.Header.Values("Queen-Warning") {
			c.log.WarnContext(ctx, "queen: the broker warns about a request", "path", r.Path, "warning", warning)
		}
		data, err = r.result(response, data)
	}
	switch {
	case err == nil:
		if r.Path != healthPath { // It needs no token.
			c.accepted.Store(true)
		}
	case errors.Is(err, errStale):
	case response == nil || response.StatusCode >= http.StatusInternalServerError || errors.Is(err, ErrNotBroker):
		c.current.CompareAndSwap(broker, (broker+1)%int64(len(c.brokers)))
	}
	return data, err
}

// result returns the body of a broker's successful response.
func (r Request) result(response *http.Response, data []byte) ([]byte, error) {
	start := bytes.TrimLeft(data, " \t\r\n")
	page := !r.raw && strings.HasPrefix(r.Path, "/api/") && len(start) > 0 && start[0] != '{' && start[0] != '['
	switch {
	case response.StatusCode >= http.StatusMultipleChoices:
		return nil, newError(r.Path, response, data)
	case response.StatusCode == http.StatusNoContent:
		return nil, nil
	case page || !bytes.Contains(data, []byte(r.expect)):
		return nil, fmt.Errorf("HTTP %d for %s %s: %w", response.StatusCode, r.Method, r.Path, ErrNotBroker)
	}
	return data, nil
}

// userAgent has the version of this module in the program.
var userAgent = sync.OnceValue(func() string {
	version := "0.0.0-devel"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if module.Path == reflect.TypeFor[Client]().PkgPath() && strings.HasPrefix(module.Version, "v") {
				version = module.Version[1:]
			}
		}
	}
	return "queenmq-go/" + version
})

func (c *Client) newRequest(ctx context.Context, base string, r Request, body []byte) (*http.Request, error) {
	target := base + r.Path
	if len(r.Query) > 0 {
		target += "?" + r.Query.Encode()
	}
	request, err := http.NewRequestWithContext(ctx, r.Method, target, bytes.NewReader(body))
	if err != nil {
		return nil, invalid("build the request: %w", err)
	}
	request.Header = http.Header{"User-Agent": {userAgent()}, "Accept": {"application/json"}}
	if r.raw {
		request.Header.Set("Accept", "application/json, */*")
	}
	for _, header := range []http.Header{c.config.Header, r.Header} {
		for name, values := range header {
			request.Header[http.CanonicalHeaderKey(name)] = values
		}
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	if c.config.Token != nil {
		token, err := c.config.Token(ctx)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrToken, err)
		}
		// A token that was read from a file often ends in a line break.
		if token = strings.TrimSpace(token); strings.ContainsFunc(token, func(r rune) bool { return r < ' ' || r > '~' }) {
			return nil, invalid("the token has a character that is not printable ASCII")
		} else if token != "" {
			request.Header.Set("Authorization", "Bearer "+token)
		}
	}
	return request, nil
}

// convertEach converts the inputs of a call. Its error names the input by its kind and position.
func convertEach[In, Out any](kind string, inputs []In, convert func(In) (Out, error)) ([]Out, error) {
	outputs := make([]Out, len(inputs))
	for i, input := range inputs {
		var err error
		if outputs[i], err = convert(input); err != nil {
			return nil, fmt.Errorf("%s %d: %w", kind, i, err)
		}
	}
	return outputs, nil
}
