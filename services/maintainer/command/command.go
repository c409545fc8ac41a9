// Package command implements the maintainer's command line. The maintainer and queen binaries both
// use it.
package command

import (
	"context"
	"errors"
	"flag"
	"io"

	"github.com/queenmq/queen/services/internal/worker"
	"github.com/queenmq/queen/services/maintainer/internal/app"
	"github.com/queenmq/queen/services/maintainer/internal/config"
	"github.com/queenmq/queen/services/maintainer/internal/retention"
)

const usage = `usage: maintainer [run-once [--dry-run] [--json] | version]

  (no argument)  work until SIGINT or SIGTERM
  run-once       run one retention cycle now and print what it did
    --dry-run    only print what it would delete
    --json       print one JSON object instead of a table
  version        print the version

--help (or -h) and --version work with every command.

Exit codes: 0 done, also when nothing was due; 1 failed; 2 wrong arguments;
3 another maintainer is in the middle of a cycle, nothing was done.

Settings are environment variables; see docs/reference/variables.md.
`

// exitBusy is the exit code when another maintainer is running a pass.
const exitBusy = worker.ExitOwn

// Run executes the command in args and returns the exit code.
func Run(args []string, stdout, stderr io.Writer) int {
	return worker.Program[*config.Config, *app.App]{
		Name: "maintainer", Usage: usage, Load: config.Load, New: app.New, Once: once, Code: exitCode,
	}.Run(args, stdout, stderr)
}

func exitCode(err error) int {
	if errors.Is(err, errBusy) {
		return exitBusy
	}
	return worker.ExitFailed
}

var errBusy = errors.New("another maintainer is in the middle of a cycle; nothing was done")

// onceOptions are the arguments of run-once.
type onceOptions struct{ dry, json bool }

// once declares the flags of run-once.
func once(flags *flag.FlagSet) func(context.Context, *app.App, io.Writer) error {
	var o onceOptions
	flags.BoolVar(&o.dry, "dry-run", false, "")
	flags.BoolVar(&o.json, "json", false, "")
	return func(ctx context.Context, a *app.App, stdout io.Writer) error { return o.pass(ctx, a, stdout) }
}

// pass runs the pass and prints its report, even after a failure.
func (o onceOptions) pass(ctx context.Context, a *app.App, stdout io.Writer) error {
	r, err := a.RunOnce(ctx, o.dry)
	busy := errors.Is(err, retention.ErrNotLeader)
	if err == nil || busy || len(r.Phases) > 0 {
		if err := o.print(stdout, r, busy); err != nil {
			return err
		}
	}
	if busy {
		return errBusy
	}
	return err
}

// print writes the report. If another maintainer was busy it prints no table, because the error
// explains more than an empty table would.
func (o onceOptions) print(stdout io.Writer, r retention.Report, busy bool) error {
	switch {
	case o.json:
		return writeJSON(stdout, r, !busy, o.dry)
	case busy:
		return nil
	}
	return writeTable(stdout, r, o.dry)
}
