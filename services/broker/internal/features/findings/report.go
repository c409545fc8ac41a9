package findings

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The statuses of a report. Error and Warning are also the severities of a finding.
const (
	// Error means that messages do not flow.
	Error = "error"
	// Unknown means that a check failed, and the others found no error.
	Unknown = "unknown"
	// Warning means that something needs attention.
	Warning = "warning"
	// OK means that no check found anything, apart from suggestions.
	OK = "ok"
)

// Info is the severity of a suggestion, which does not affect the status.
const Info = "info"

// The kinds of findings that any check can have.
const (
	kindFailed = "check-failed"
	kindMore   = "more"
)

// kindProduction is the kind of all findings of productionChecks.
const kindProduction = "production"

// maxPerCheck limits the findings that one check lists. One more finding counts the others.
const maxPerCheck = 10

// Finding is one thing that is wrong. The OpenAPI description documents its members.
type Finding struct {
	Check     string `json:"check"`
	Kind      string `json:"kind"`
	Severity  string `json:"severity"`
	Problem   string `json:"problem"`
	Detail    string `json:"detail,omitempty"`
	Advice    string `json:"advice"`
	Queue     string `json:"queue,omitempty"`
	Group     string `json:"consumerGroup,omitempty"`
	Partition string `json:"partition,omitempty"`
}

// Report is the result of all checks. The OpenAPI description documents its members.
type Report struct {
	Status    string    `json:"status"`
	CheckedAt string    `json:"checkedAt"`
	Findings  []Finding `json:"findings"`
	Notes     []string  `json:"notes"`
	Passed    []string  `json:"passed"`
	Skipped   []string  `json:"skipped"`
	Failed    []string  `json:"failed"`
}

func newReport() Report {
	return Report{Findings: []Finding{}, Notes: []string{}, Passed: []string{}, Skipped: []string{}, Failed: []string{}}
}

// record adds the result of one check.
func (r *Report) record(check string, found []Finding, failed bool) {
	if failed {
		r.Failed = append(r.Failed, check)
	} else if len(found) == 0 {
		r.Passed = append(r.Passed, check)
	}
	slices.SortStableFunc(found, worstFirst)
	if more := len(found) - maxPerCheck; more > 0 {
		found = append(found[:maxPerCheck], Finding{
			Kind: kindMore, Severity: found[maxPerCheck].Severity,
			Problem: "This check has " + counted(more, "more finding") + ".",
			Advice:  "Solve the listed ones, and check again.",
		})
	}
	for _, f := range found {
		f.Check = check
		r.Findings = append(r.Findings, f)
	}
}

// finish sorts the findings and sets the status.
func (r *Report) finish(checkedAt time.Time) {
	r.CheckedAt = checkedAt.UTC().Format("2006-01-02T15:04:05.000Z")
	slices.SortStableFunc(r.Findings, worstFirst)
	switch {
	case slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Severity == Error && f.Kind != kindFailed }):
		r.Status = Error
	case len(r.Failed) > 0:
		r.Status = Unknown
	case len(r.Findings) > 0 && r.Findings[0].Severity != Info:
		r.Status = Warning
	default:
		r.Status = OK
	}
}

func worstFirst(a, b Finding) int {
	order := []string{Error, Warning, Info}
	return cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity))
}

// maxErrorBytes limits a consumer's error in a finding, which can be a whole stack trace.
const maxErrorBytes = 300

func shortened(text string) string {
	if len(text) <= maxErrorBytes {
		return text
	}
	return strings.ToValidUTF8(text[:maxErrorBytes], "") + "…"
}

func counted[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// seconds converts an age from the database. One that exceeds a Duration becomes the longest.
func seconds(n int64) time.Duration { return time.Unix(n, 0).Sub(time.Unix(0, 0)) }

// duration formats d in at most two units.
func duration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < time.Hour:
		return d.Truncate(time.Second).String()
	case d < day:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
}

var plainWord = regexp.MustCompile(`^\w[\w.:/-]*$`)

// arg quotes a name for a shell, because people paste the advice into one.
func arg(name string) string {
	if plainWord.MatchString(name) {
		return name
	}
	return "'" + strings.ReplaceAll(name, "'", `'\''`) + "'"
}
