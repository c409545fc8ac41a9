// Package dev implements `queen dev`, which runs all of Queen on this machine. It finds or installs
// PostgreSQL, starts the services, checks them with a first message, and shows their warnings
// until it is interrupted.
package dev

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/queenmq/queen/services/internal/cli"
)

const usage = `usage: queen dev [--dir FOLDER] [--port PORT] [--sqs] [--reset]

Runs PostgreSQL, a broker, a maintainer and a sweeper on this machine until Ctrl-C.
It installs or downloads PostgreSQL if there is none.

  --dir FOLDER  where to keep the database and the logs
                (default: queen in your data folder, such as ~/.local/share/queen)
  --port PORT   the port of the API, on 127.0.0.1 (default: PORT, or 6632)
  --sqs         also serve the Amazon SQS API, on QUEEN_SQS_PORT or 9324
  --reset       delete the database first

Set PG_URL or PG_HOST to use your own PostgreSQL. The services inherit all other variables.
It shows only warnings and errors of the services, unless LOG_LEVEL is set, for example to info.
Webhooks may connect only to loopback, unless QUEEN_WEBHOOK_ALLOW is set.
`

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1
	exitUsage  = 2
)

// Command runs `queen dev` with the given arguments and returns the exit code.
func Command(args []string, stdout, stderr io.Writer) int {
	if cli.HelpOrVersion(args, usage, stdout) {
		return exitOK
	}
	cfg, err := loadConfig(args, os.Getenv)
	if err != nil {
		fmt.Fprintf(stderr, "queen dev: %v\n\n%s", err, usage)
		return exitUsage
	}
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	// The children have their own process groups, so closing the terminal does not reach them.
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	defer stop()

	s := &stack{cfg: cfg, console: &console{out: stdout, verbose: cfg.verbose}}
	if err := s.run(ctx); err != nil {
		fmt.Fprintln(stderr, "\nqueen dev: "+err.Error())
		return exitFailed
	}
	return exitOK
}
