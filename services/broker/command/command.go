// Package command implements the broker's command line. It is exported so that the all-in-one
// binary can use it too.
package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	stdlog "log"
	"os"
	"os/signal"
	"syscall"

	"github.com/queenmq/queen/services/broker/internal/app"
	"github.com/queenmq/queen/services/broker/internal/check"
	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/split"
	"github.com/queenmq/queen/services/internal/cli"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/telemetry"
)

const usage = `usage: broker [migrate | preflight | check | split | token | version]

  (no argument)  serve until SIGINT or SIGTERM
  migrate        apply the schema to the database and exit
  preflight      check the settings and the database before an upgrade, and change nothing
  check [URL]    test a running installation over HTTP; see check --help
  split          move tenants to a new cell; see split --help
  token          print a token that is signed with JWT_SECRET; see token --help
  version        print the version

--help (or -h) and --version work with every command.

Settings are environment variables; see the README.
`

// Unless GOGC is set, the heap grows by gcPercent between collections, and may always grow to
// gcFloor bytes. Most allocations live only for one request, so with Go's defaults the collector
// would take a large share of processor time.
const (
	gcPercent = 150
	gcFloor   = 64 << 20
)

// The commands that take the whole configuration, besides serving.
const (
	migrate   = "migrate"
	preflight = "preflight"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

// Run executes the command in args and returns the exit code.
func Run(args []string, stdout, stderr io.Writer) int {
	command := ""
	if len(args) > 0 {
		command = args[0]
	}
	switch {
	case command == "check":
		return check.Command(args[1:], getenvWithToken(stderr), stdout, stderr)
	case command == "split":
		return split.Command(args[1:], stdout, stderr)
	case command == "token":
		return token(args[1:], stdout, stderr)
	case cli.HelpOrVersion(args, usage, stdout):
		return exitOK
	case len(args) > 1:
	case command == "" || command == migrate || command == preflight:
		if err := work(command); err != nil {
			fmt.Fprintln(stderr, "broker: "+err.Error())
			return exitFailed
		}
		if command == preflight {
			fmt.Fprintln(stdout, "The settings and the database suit this release.")
		}
		return exitOK
	}
	fmt.Fprintf(stderr, "broker: unknown arguments %q\n\n%s", args, usage)
	return exitUsage
}

// work runs the broker, its migration or its preflight check. The first signal starts a graceful stop, and a
// second one ends the process at once.
func work(command string) error {
	ignored := telemetry.CleanEnvironment()
	cfg, err := config.Load()
	if err == nil && command != migrate {
		err = cmp.Or(cfg.CheckAccess(), cfg.CheckDefaultsKey())
	}
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // restores the default handling for the second signal

	if os.Getenv("GOGC") == "" {
		defer app.KeepHeapFloor(gcFloor, gcPercent)()
	}
	log := logging.New(os.Stderr, cfg.Logging)
	telemetry.LogErrors(log)
	// net/http prints there what the endpoint of a webhook sends after its response, which may be secret.
	stdlog.SetOutput(io.Discard)
	cfg.Show(ctx, log)
	ignored.Warn(ctx, log)
	a, err := app.New(ctx, cfg, log)
	if err != nil {
		return err
	}
	switch command {
	case migrate:
		return a.Migrate(ctx)
	case preflight:
		return a.Preflight(ctx)
	}
	return a.Run(ctx)
}
