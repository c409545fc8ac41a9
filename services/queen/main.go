// Command queen contains all Queen services in one binary. It is meant for trials; a production
// installation runs each service separately.
//
//	queen                           run a broker, a maintainer and a sweeper
//	queen dev [ARGUMENTS]           the same on loopback, with a private PostgreSQL
//	queen broker [ARGUMENTS]        run the broker, like its own binary
//	queen maintainer [ARGUMENTS]    run the maintainer
//	queen sweeper [ARGUMENTS]       run the sweeper
//	queen version                   print the version
//
// All settings are environment variables; docs/reference/variables.md lists them.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	_ "golang.org/x/crypto/x509roots/fallback" // the container image has no system CA certificates

	broker "github.com/queenmq/queen/services/broker/command"
	"github.com/queenmq/queen/services/internal/cli"
	maintainer "github.com/queenmq/queen/services/maintainer/command"
	"github.com/queenmq/queen/services/queen/internal/dev"
	"github.com/queenmq/queen/services/queen/internal/supervise"
	sweeper "github.com/queenmq/queen/services/sweeper/command"
)

const usage = `usage: queen [broker | maintainer | sweeper] [arguments of that service]
       queen dev [--dir FOLDER] [--port PORT] [--sqs] [--reset]
       queen version

To try Queen, run queen dev. It starts PostgreSQL and all services on this machine.

Without arguments queen runs one of each service on the PostgreSQL that the PG_* variables
name, until SIGINT or SIGTERM, or until one of them ends.
--help (or -h) and --version work with every command.
Settings are environment variables; see
https://github.com/queenmq/queen/blob/main/docs/reference/variables.md
`

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	if len(args) == 0 {
		if err := runAll(stdout, stderr); err != nil {
			fmt.Fprintln(stderr, "queen: "+err.Error())
			return exitFailed
		}
		return exitOK
	}
	switch args[0] {
	case "dev":
		return dev.Command(args[1:], stdout, stderr)
	case supervise.Broker:
		return broker.Run(args[1:], stdout, stderr)
	case supervise.Maintainer:
		return maintainer.Run(args[1:], stdout, stderr)
	case supervise.Sweeper:
		return sweeper.Run(args[1:], stdout, stderr)
	}
	if cli.HelpOrVersion(args, usage, stdout) {
		return exitOK
	}
	fmt.Fprintf(stderr, "queen: unknown arguments %q\n\n%s", args, usage)
	return exitUsage
}

// runAll runs this binary once for each service. The first signal stops the services gracefully,
// and a second one exits immediately.
func runAll(stdout, stderr io.Writer) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this binary, to start it for each service: %w", err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)
	return supervise.Run(ctx, self, services(os.Environ(), stdout, stderr))
}

// services returns the three services with the given environment. Unless it configures peers, the
// broker and the sweeper form a mesh on loopback.
func services(env []string, stdout, stderr io.Writer) []supervise.Service {
	hasPeers := slices.ContainsFunc(env, func(e string) bool {
		return strings.HasPrefix(e, "QUEEN_MESH_PEERS=") || strings.HasPrefix(e, "QUEEN_UDP_PEERS=")
	})
	mesh := supervise.NewMesh(supervise.BrokerMeshPort, supervise.SweeperMeshPort)
	var all []supervise.Service
	for _, name := range supervise.Names() {
		s := supervise.Service{Name: name, Env: env, Stdout: stdout, Stderr: stderr}
		if !hasPeers {
			s.Env = slices.Concat(env, mesh.Env(name))
		}
		all = append(all, s)
	}
	return all
}
