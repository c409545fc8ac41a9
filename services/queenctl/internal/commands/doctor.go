package commands

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/doctor"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

func newDoctor(a *app) *cobra.Command {
	limits := client.FindingsOptions{MaxLag: new(time.Duration), MaxOverdue: new(time.Duration), MaxRetained: new(int64)}
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Say what is wrong, and what to do about it",
		Long: `Check the configuration, the connection, the token, the services, PostgreSQL, and
all queues and groups. doctor changes nothing, and skips the checks that the
token may not run. A missing sweeper shows only once its work is overdue.

--production also checks the settings that suit only a trial: no authentication,
no retry delay or retention, one broker, no sweeper, no shutdown delay, and
unsafe PostgreSQL settings. It needs an admin token of the default tenant.

Exit codes: 0 no findings, 1 only warnings or a wrong configuration, 2 errors,
3 the token is not accepted. Suggestions (info) do not count.`,
		Example: `  queenctl doctor
  queenctl doctor --production
  queenctl doctor --max-lag 1m -o json | jq '.findings[].problem'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if *limits.MaxRetained < 0 {
				return usagef("--max-retained must not be negative")
			}
			if limits.Production && !cmd.Flags().Changed("max-retained") {
				limits.MaxRetained = nil
			}
			var report doctor.Report
			if err := a.connect(); err != nil {
				report = doctor.Misconfigured(err)
			} else {
				report = doctor.Run(cmd.Context(), a.client, limits)
			}
			if err := cmd.Context().Err(); err != nil {
				return err
			}
			// The findings decide the exit code even if the reader of the output has gone.
			if err := a.printReport(report); report.Status == doctor.OK {
				return err
			}
			faults := slices.DeleteFunc(report.Findings, func(f client.Finding) bool { return f.Severity == doctor.Info })
			return withExit(doctorExit(faults[0]), errors.New("doctor has "+output.Counted(len(faults), "finding")))
		},
	}
	f := cmd.Flags()
	timeflag.DurationVar(f, limits.MaxLag, "max-lag", 5*time.Minute, "report groups that are further behind")
	timeflag.DurationVar(f, limits.MaxOverdue, "max-overdue", time.Minute, "report late work of sweepers and maintainers, and stalled PostgreSQL sessions, after this time")
	f.Int64Var(limits.MaxRetained, "max-retained", 100_000, "report queues without retention that hold more `messages`; --production reports all unless this is given")
	f.BoolVar(&limits.Production, "production", false, "also check that the installation is ready for production")
	// A broken configuration is a finding, so doctor connects by itself.
	return offline(cmd)
}

func doctorExit(worst client.Finding) int {
	switch {
	case worst.Severity == doctor.Warning || worst.Check == doctor.CheckConfiguration:
		return exitUsage
	case worst.Check == doctor.CheckToken:
		return exitAuth
	}
	return exitServer
}

func (a *app) printReport(report doctor.Report) error {
	if !a.out.Tabular() {
		return a.out.Rows(report, "findings")
	}
	var text strings.Builder
	line := func(label, content string) {
		if content != "" {
			fmt.Fprintf(&text, "%s %s\n", a.out.Paint(output.StateColor(label), fmt.Sprintf("%-8s", label)), output.Escape(content))
		}
	}
	for _, finding := range report.Findings {
		line(finding.Severity, finding.Check+": "+finding.Problem)
		line("", finding.Detail)
		line("", finding.Advice)
	}
	for _, note := range report.Notes {
		line("note", note)
	}
	line(doctor.OK, strings.Join(report.Passed, ", "))
	line("failed", strings.Join(report.Failed, ", "))
	if len(report.Skipped) > 0 {
		line("skipped", strings.Join(report.Skipped, ", ")+" (these need an admin token for all queues of the default tenant)")
	}
	if report.Status == doctor.OK {
		text.WriteString("Nothing is wrong.\n")
	}
	_, err := io.WriteString(a.stdout, text.String())
	return err
}
