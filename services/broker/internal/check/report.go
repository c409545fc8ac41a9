package check

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// Status is the result of a step.
type Status string

// The possible results of a step.
const (
	Passed  Status = "ok"
	Failed  Status = "failed"
	Skipped Status = "skipped" // a step that it needs did not pass, or the tenant is suspended
)

// Step is the outcome of one step.
type Step struct {
	Name      string  `json:"name"`
	Status    Status  `json:"status"`
	ElapsedMs float64 `json:"elapsedMs"`
	Detail    string  `json:"detail,omitempty"` // what was seen, or why it failed
}

// Report is the outcome of a check.
type Report struct {
	URL       string  `json:"url"`
	Queue     string  `json:"queue"`
	Version   string  `json:"version"` // of the broker that responded; empty if unknown
	OK        bool    `json:"ok"`
	ElapsedMs float64 `json:"elapsedMs"`
	Steps     []Step  `json:"steps"`
}

// reporter outputs the progress and the result of a check.
type reporter interface {
	begin(r *Report)
	step(s Step)
	end(r *Report)
}

// textReporter writes a line for each step as it ends.
type textReporter struct{ out io.Writer }

func (t *textReporter) begin(r *Report) {
	fmt.Fprintf(t.out, "checking %s with the queue %s\n", r.URL, r.Queue)
}

func (t *textReporter) step(s Step) {
	status, took := string(s.Status), fmt.Sprintf("%.1f ms", s.ElapsedMs)
	switch s.Status {
	case Failed:
		status = strings.ToUpper(status)
	case Skipped:
		took = "-"
	}
	fmt.Fprintln(t.out, strings.TrimRight(fmt.Sprintf("%-8s %-10s %12s  %s", status, s.Name, took, s.Detail), " "))
}

func (t *textReporter) end(r *Report) {
	var failed []string
	for _, s := range r.Steps {
		if s.Status == Failed {
			failed = append(failed, s.Name)
		}
	}
	took := (time.Duration(r.ElapsedMs * float64(time.Millisecond))).Round(time.Millisecond)
	if r.OK && slices.ContainsFunc(r.Steps, func(s Step) bool { return s.Status == Skipped }) {
		fmt.Fprintf(t.out, "no step failed in %s, but no message was sent: for all steps, check as a tenant of this cell with --token or --tenant\n", took)
		return
	}
	if r.OK {
		fmt.Fprintf(t.out, "all %d steps passed in %s\n", len(r.Steps), took)
		return
	}
	fmt.Fprintf(t.out, "%d of %d steps failed in %s: %s\n", len(failed), len(r.Steps), took, strings.Join(failed, ", "))
}

// jsonReporter writes the whole report at the end.
type jsonReporter struct{ out io.Writer }

func (*jsonReporter) begin(*Report) {}

func (*jsonReporter) step(Step) {}

func (j *jsonReporter) end(r *Report) {
	encoder := json.NewEncoder(j.out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(r)
}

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
		return fmt.Errorf("access denied (403): %s; the check needs a token with the admin role, for all queues (--token or QUEEN_TOKEN)", cmp.Or(text, r.kind()))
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
