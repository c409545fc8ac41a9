// Package command implements the sweeper's command line. The sweeper and queen binaries both use
// it.
package command

import (
	"context"
	"errors"
	"flag"
	"io"

	"github.com/queenmq/queen/services/internal/worker"
	"github.com/queenmq/queen/services/sweeper/internal/app"
	"github.com/queenmq/queen/services/sweeper/internal/config"
)

const usage = `usage: sweeper [run-once [--json] | version]

  (no argument)  work until SIGINT or SIGTERM
  run-once       sweep once and print what was done: fire the timers and
                 schedules that are due, move staged messages, prune expired
                 keys, measure what tenants use
    --json       print one JSON object instead of a table
  version        print the version

--help (or -h) and --version work with every command.

Exit codes: 0 done, also when nothing was due; 1 failed; 2 wrong arguments.

Settings are environment variables; see docs/reference/variables.md.
`

// Run executes the command in args and returns the exit code.
func Run(args []string, stdout, stderr io.Writer) int {
	return worker.Program[*config.Config, *app.App]{Name: "sweeper", Usage: usage, Load: config.Load, New: app.New, Once: once}.Run(args, stdout, stderr)
}

// once declares the flags of run-once and returns its action, which prints the report even after a
// failure.
func once(flags *flag.FlagSet) func(context.Context, *app.App, io.Writer) error {
	asJSON := flags.Bool("json", false, "")
	return func(ctx context.Context, a *app.App, stdout io.Writer) error {
		r, err := a.RunOnce(ctx)
		if r.Began.IsZero() { // the sweep never started
			return err
		}
		write := writeTable
		if *asJSON {
			write = writeJSON
		}
		return errors.Join(err, write(stdout, r))
	}
}
