// Package command implements the maintainer's command line. The maintainer and queen binaries both
// use it.
package command

import (
	"errors"
	"io"

	"github.com/queenmq/queen/pkg/worker"
	"github.com/queenmq/queen/services/maintainer/internal/app"
	"github.com/queenmq/queen/services/maintainer/internal/config"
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

Settings are environment variables; see docs/configuration.md.
`

// exitBusy is the exit code when another maintainer is running a cycle.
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
