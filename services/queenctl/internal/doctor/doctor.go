// Package doctor checks what only a client can know: its configuration, its connection and its token.
// All other findings come from the broker.
package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/queenmq/queen/pkg/client"
)

// The severities. An error means that messages do not flow. A warning needs attention, and Info is a suggestion.
const (
	OK      = "ok"
	Info    = "info"
	Warning = "warning"
	Error   = "error"
)

// The checks that have exit codes of their own.
const (
	CheckConfiguration = "configuration"
	CheckToken         = "token"
)

// Report is the result of all checks. Its lists are those of the broker's report.
type Report struct {
	// Status is Error, Warning or OK.
	Status   string           `json:"status"`
	Findings []client.Finding `json:"findings"`
	Notes    []string         `json:"notes"`
	Passed   []string         `json:"passed"`
	Skipped  []string         `json:"skipped"`
	Failed   []string         `json:"failed"`
}

// Misconfigured returns the report for a configuration from which no client can be made.
func Misconfigured(err error) Report {
	e := newExam(nil)
	e.check = CheckConfiguration
	e.add(Error, "Correct the flag, the QUEEN_* variable or the file. `queenctl config view` shows the file.", "%v", err)
	return e.finish()
}

// exam is the state of one run.
type exam struct {
	client *client.Client
	report Report
	check  string // the one that is running
}

func newExam(c *client.Client) *exam {
	return &exam{client: c, report: Report{
		Status: OK, Findings: []client.Finding{}, Notes: []string{}, Passed: []string{}, Skipped: []string{}, Failed: []string{},
	}}
}

// Run runs the checks. It stops early if the broker or the token is unusable.
func Run(ctx context.Context, c *client.Client, options client.FindingsOptions) Report {
	e := newExam(c)
	if e.run(ctx, "connection", e.connection) && e.run(ctx, CheckToken, e.token) {
		e.askBroker(ctx, options)
	}
	return e.finish()
}

// run runs a check, which adds one finding at most, and reports whether the next can follow.
func (e *exam) run(ctx context.Context, name string, check func(context.Context)) bool {
	e.check = name
	before := len(e.report.Findings)
	check(ctx)
	if len(e.report.Findings) > before {
		return e.report.Findings[before].Severity != Error
	}
	e.report.Passed = append(e.report.Passed, name)
	return true
}

func (e *exam) finish() Report {
	order := []string{Error, Warning, Info}
	slices.SortStableFunc(e.report.Findings, func(a, b client.Finding) int {
		return cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity))
	})
	if len(e.report.Findings) > 0 && e.report.Findings[0].Severity != Info {
		e.report.Status = e.report.Findings[0].Severity
	}
	return e.report
}

func (e *exam) add(severity, advice, format string, args ...any) {
	e.report.Findings = append(e.report.Findings, client.Finding{Check: e.check, Severity: severity, Problem: fmt.Sprintf(format, args...), Advice: advice})
}

func (e *exam) fail(err error) {
	e.report.Failed = append(e.report.Failed, e.check)
	e.add(Error, "Run doctor again. If the check still fails, read the broker's log.", "The check failed: %v", err)
}
