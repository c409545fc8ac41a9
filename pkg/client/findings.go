package client

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"time"
)

// FindingsOptions say from when a state is a finding. A nil limit has the broker's default.
type FindingsOptions struct {
	// MaxLag is how long a message may be pending, or be kept past its retention (5 minutes).
	MaxLag *time.Duration
	// MaxOverdue is how late the work of sweepers and maintainers may be, how long a PostgreSQL
	// session may stall, and how long ago a failing webhook may have last succeeded (1 minute).
	MaxOverdue *time.Duration
	// MaxRetained is how many messages a queue without retention may hold (100,000).
	MaxRetained *int64
	// Fresh makes the broker read everything again. Otherwise it reuses slow reads for up to 30 seconds.
	Fresh bool
	// Production adds the checklist for production, and turns suggestions into warnings. MaxRetained is then 0
	// by default.
	Production bool
}

// Finding is one thing that is wrong.
type Finding struct {
	// Check and Kind identify the rule, such as "groups" and "halted".
	Check string `json:"check"`
	Kind  string `json:"kind,omitempty"`
	// Severity is "error" if messages do not flow or the check failed, "info" in a suggestion,
	// and otherwise "warning".
	Severity string `json:"severity"`
	// Problem, Detail and Advice are for people, and their wording may change.
	Problem string `json:"problem"`
	Detail  string `json:"detail,omitempty"`
	Advice  string `json:"advice"`
	// Queue, Group and Partition are set if the finding concerns one.
	Queue     string `json:"queue,omitempty"`
	Group     string `json:"consumerGroup,omitempty"`
	Partition string `json:"partition,omitempty"`
}

// FindingsReport is the result of a broker's checks.
type FindingsReport struct {
	Original
	// Status is "ok", "warning" or "error", or "unknown" if a check failed and the others found no error.
	Status string `json:"status"`
	// CheckedAt is when the oldest part of the report was read.
	CheckedAt time.Time `json:"checkedAt"`
	// Findings has the errors, and then the warnings.
	Findings []Finding `json:"findings"`
	// Suggestions are about settings that can hurt later. Like Notes, they do not affect Status.
	Suggestions []Finding `json:"suggestions"`
	Notes       []string  `json:"notes"`
	// Passed, Skipped and Failed name the checks that found nothing, that the token may not run, and
	// that did not finish.
	Passed  []string `json:"passed"`
	Skipped []string `json:"skipped"`
	Failed  []string `json:"failed"`
}

// Findings asks the broker what is wrong. A database that is down is a finding and not an error.
func (c *Client) Findings(ctx context.Context, options FindingsOptions) (FindingsReport, error) {
	query := url.Values{}
	if options.MaxLag != nil {
		query.Set("maxLagMs", strconv.FormatInt(options.MaxLag.Milliseconds(), 10))
	}
	if options.MaxOverdue != nil {
		query.Set("maxOverdueMs", strconv.FormatInt(options.MaxOverdue.Milliseconds(), 10))
	}
	if options.MaxRetained != nil {
		query.Set("maxRetained", strconv.FormatInt(*options.MaxRetained, 10))
	}
	if options.Fresh {
		query.Set("fresh", "true")
	}
	if options.Production {
		query.Set("production", "true")
	}
	report, err := callFor[FindingsReport](ctx, c, Request{Path: "/api/v1/findings", Query: query})
	if err == nil && report.Findings == nil {
		return FindingsReport{}, errors.New("the response to GET /api/v1/findings is not that of a Queen broker")
	}
	// The broker lists suggestions last, and programs take each element of Findings for a fault.
	if i := slices.IndexFunc(report.Findings, func(f Finding) bool { return f.Severity == "info" }); i >= 0 {
		report.Findings, report.Suggestions = report.Findings[:i:i], report.Findings[i:]
	}
	return report, err
}
