// Package doctor finds what is wrong with an installation, and says what to do. It only reads.
package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// The severities. An error means that messages do not flow. A warning needs attention.
const (
	OK      = "ok"
	Warning = "warning"
	Error   = "error"
)

// The checks that others depend on.
const (
	CheckConfiguration = "configuration"
	CheckToken         = "token"
)

// maxPerCheck limits the findings that one check lists. One more counts the others.
const maxPerCheck = 10

// Finding is one thing that is wrong.
type Finding struct {
	Check    string `json:"check"`
	Severity string `json:"severity"`
	Problem  string `json:"problem"`
	Advice   string `json:"advice"`
}

// Report is the result of all checks.
type Report struct {
	// Status is the worst severity, or OK.
	Status   string    `json:"status"`
	Findings []Finding `json:"findings"`
	// Notes describe settings that may be intended, and do not affect Status.
	Notes  []string `json:"notes"`
	Passed []string `json:"passed"`
	// Skipped lists the checks that the token may not run.
	Skipped []string `json:"skipped"`
}

// Limits say from when a state is a finding.
type Limits struct {
	// Lag is the age of a group's oldest pending message.
	Lag time.Duration
	// Overdue is how late timers, schedules and staged messages are, how old the statistics are, and
	// how long a PostgreSQL session has been idle in a transaction or blocked.
	Overdue time.Duration
	// Retained is the number of messages in a queue without retention.
	Retained int64
}

// Misconfigured returns the report for a configuration from which no client can be made.
func Misconfigured(err error) Report {
	e := newExam(nil, Limits{})
	e.check = CheckConfiguration
	e.add(Error, "Correct the flag, the QUEEN_* variable or the file. `queenctl config view` shows the file.", "%v", err)
	return e.finish()
}

// exam is the state of one run.
type exam struct {
	client *client.Client
	limits Limits
	report Report
	check  string // the one that is running
	// now is the database's time, so that a wrong local clock makes nothing look late.
	now time.Time
}

func newExam(c *client.Client, limits Limits) *exam {
	return &exam{client: c, limits: limits, now: time.Now(), report: Report{OK, []Finding{}, []string{}, []string{}, []string{}}}
}

// Run runs the checks. It stops early if the broker, its database or the token is unusable.
func Run(ctx context.Context, c *client.Client, limits Limits) Report {
	e := newExam(c, limits)
	for _, check := range []struct {
		name     string
		run      func(context.Context) error
		required bool
	}{
		{"connection", e.connection, true}, {CheckToken, e.token, true}, {"spool", e.spool, false}, {"database", e.database, true},
		{"maintenance", e.maintenance, false}, {"switches", e.switches, false}, {"maintainer", e.maintainer, false},
		{"staging", e.staging, false}, {"timers", e.timers, false}, {"schedules", e.schedules, false},
		{"groups", e.groups, false}, {"max-size", e.maxSize, false}, {"dead-letters", e.deadLetters, false}, {"retention", e.retention, false},
		{"postgres", e.postgres, false}, {"metrics", e.metrics, false},
	} {
		e.check = check.name
		before := len(e.report.Findings)
		err := check.run(ctx)
		if errors.Is(err, client.ErrForbidden) {
			e.report.Skipped = append(e.report.Skipped, check.name)
			continue
		} else if err != nil {
			e.add(Error, "Run doctor again. If the check still fails, read the broker's log.", "The check failed: %v", err)
		}
		found := e.report.Findings[before:]
		slices.SortStableFunc(found, worstFirst)
		if len(found) == 0 {
			e.report.Passed = append(e.report.Passed, check.name)
		} else if check.required && found[0].Severity == Error || ctx.Err() != nil {
			break
		}
		if more := len(found) - maxPerCheck; more > 0 {
			severity := found[maxPerCheck].Severity
			e.report.Findings = e.report.Findings[:before+maxPerCheck]
			e.add(severity, "Solve those above, and run doctor again.", "This check has %s.", output.Counted(more, "more finding"))
		}
	}
	return e.finish()
}

// worstFirst relies on Error sorting before Warning.
func worstFirst(a, b Finding) int { return cmp.Compare(a.Severity, b.Severity) }

func (e *exam) finish() Report {
	slices.SortStableFunc(e.report.Findings, worstFirst)
	if len(e.report.Findings) > 0 {
		e.report.Status = e.report.Findings[0].Severity
	}
	return e.report
}

func (e *exam) add(severity, advice, format string, args ...any) {
	e.report.Findings = append(e.report.Findings, Finding{e.check, severity, fmt.Sprintf(format, args...), advice})
}

func (e *exam) get(ctx context.Context, path string, out any) error {
	return e.client.Do(ctx, client.Request{Path: path}, out)
}

// queuesOf returns the member "queues" of every page of a list.
func queuesOf[T any](ctx context.Context, c *client.Client, path string) ([]T, error) {
	var all []T
	for query := (url.Values{"limit": {"1000"}}); ; {
		var page struct {
			Queues []T
			Next   string
		}
		err := c.Do(ctx, client.Request{Path: path, Query: query}, &page)
		if all = append(all, page.Queues...); err != nil || page.Next == "" {
			return all, err
		}
		query.Set("after", page.Next)
	}
}

var plainWord = regexp.MustCompile(`^\w[\w.:/-]*$`)

// arg quotes a name for a shell, because people paste the advice into one.
func arg(name string) string {
	if plainWord.MatchString(name) {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}
