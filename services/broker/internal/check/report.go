package check

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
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
