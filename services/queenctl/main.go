// Command queenctl is the command line of Queen. It pushes and reads messages, and administers
// queues, consumer groups, keys and timers through the HTTP API.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	_ "golang.org/x/crypto/x509roots/fallback" // the container image has no system CA certificates

	"github.com/queenmq/queen/services/queenctl/internal/commands"
)

// version is set by the linker, with -X main.version=v1.2.3.
var version string

func main() { os.Exit(run()) }

func run() int {
	// A write to a closed pipe then returns an error, so that a command can release its leases.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// The first signal asks the command to finish. A second one ends the process.
	context.AfterFunc(ctx, stop)
	return commands.Run(ctx, version, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
}
