package check

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"strings"

	"github.com/queenmq/queen/pkg/client"
)

// maxShown is the number of characters of an error that are shown.
const maxShown = 200

// explain turns the SDK's error for the last request into one that says what to do.
func (r *recorder) explain(err error) error {
	if e, ok := errors.AsType[*client.ConnectionError](err); ok {
		method := r.request.Method
		return withTLSAdvice(&url.Error{Op: method[:1] + strings.ToLower(method[1:]), URL: r.request.URL.String(), Err: e.Err})
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		return r.rejection(e)
	}
	if undecodable(err) {
		return r.notABroker()
	}
	return err
}

func undecodable(err error) bool {
	return errors.As(err, new(*json.SyntaxError)) || errors.As(err, new(*json.UnmarshalTypeError))
}

func (r *recorder) rejection(e *client.Error) error {
	var text string
	// Without this member, Message is only the name of the status.
	if bytes.Contains(e.Body, []byte(`"error"`)) {
		text = shorten(e.Message)
	}
	switch {
	case e.StatusCode < http.StatusBadRequest:
		return fmt.Errorf("redirected (%d, to %s): give the URL of the broker itself", e.StatusCode, r.response.Header.Get("Location"))
	case e.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("access denied (401): %s; pass a valid token with --token or QUEEN_TOKEN", cmp.Or(text, r.kind()))
	case e.StatusCode == http.StatusForbidden:
		return fmt.Errorf("access denied (403): %s; the check needs a token with the admin role (--token or QUEEN_TOKEN)", cmp.Or(text, r.kind()))
	case e.StatusCode == http.StatusBadRequest && text == "" && bytes.Contains(e.Body, []byte("HTTPS")):
		// Go's server and nginx say so in the body.
		return errors.New("this port expects TLS: use a URL that begins with https://")
	case errors.Is(e, client.ErrTenantSuspended):
		return fmt.Errorf("%w (503): resume it, or check as an active tenant with --token or --tenant", client.ErrTenantSuspended)
	case text == "":
		return r.notABroker()
	}
	return fmt.Errorf("status %d: %s", e.StatusCode, text)
}

func (r *recorder) notABroker() error {
	return fmt.Errorf("unexpected response %d with %s: is this a Queen broker?", r.response.StatusCode, r.kind())
}

// kind describes the type of the response's body.
func (r *recorder) kind() string {
	if r.response.ContentLength == 0 {
		return "an empty body"
	}
	if media, _, err := mime.ParseMediaType(r.response.Header.Get("Content-Type")); err == nil {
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
