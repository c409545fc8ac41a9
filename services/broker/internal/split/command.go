package split

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/queenmq/queen/pkg/cli"
)

const usage = `usage: broker split [OPTIONS] --from URL --to URL --tenant ID[,ID]
       broker split --abandon --from URL [--to URL] [--force]

Moves tenants to a new cell. It suspends them, promotes a physical standby of the cell's database,
and makes it a cell in which only they are active. It deletes none of their data. After an
interruption, repeat the command. See https://github.com/queenmq/queen/blob/main/docs/cells.md

  --from URL               the cell's primary, in the form of PG_URL; or set QUEEN_SPLIT_FROM
  --to URL                 the standby; or set QUEEN_SPLIT_TO. A URL may have ?passfile=PATH
  --tenant ID[,ID]         the tenants that move; may be repeated
  --tenants-file PATH      the same from a file, one on each line; # starts a comment
  --applications-move      confirm that the applications that call queen.send for these tenants
                           move to the new database, with their tables
  --dry-run                check everything and change nothing
  --wait-for-promotion     leave the promotion to someone else, such as CloudNativePG
  --max-lag 5s             how long the standby may need to catch up during the checks
  --timeout 30s            the limit of each wait for spools, transactions, replay or a server
  --promotion-timeout 10m  the limit of the wait for the promotion
  --abandon                end an unfinished split, and resume its tenants in the old cell
  --force                  with --abandon: confirm that --from is the only database of the two
                           that will ever be a primary again

Exit codes: 0 done, 1 failed, 2 wrong arguments, 3 failed, and the tenants stay suspended until
the split is repeated or abandoned.
`

// Exit codes.
const (
	exitOK         = 0
	exitFailed     = 1
	exitUsage      = 2
	exitUnfinished = 3
)

// Command runs `broker split` and returns the exit code.
func Command(args []string, stdout, stderr io.Writer) int {
	if cli.HelpOrVersion(args, usage, stdout) {
		return exitOK
	}
	opts, err := parseOptions(args)
	if err != nil {
		fmt.Fprintf(stderr, "broker split: %s\nSee broker split --help.\n", withoutCredentials(err.Error()))
		return exitUsage
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once

	r := &run{options: opts, out: stdout}
	if err = r.execute(ctx); err == nil {
		return exitOK
	}
	fmt.Fprintf(stderr, "broker split: %v\n%s\n", err, r.outcome())
	if r.split.Unfinished() {
		return exitUnfinished
	}
	return exitFailed
}
