package worker

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/queenmq/queen/services/internal/cli"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/telemetry"
)

// Exit codes. A service may define more, starting at ExitOwn.
const (
	ExitOK     = 0
	ExitFailed = 1
	ExitUsage  = 2
	ExitOwn    = 3
)

const commandOnce = "run-once"

// Settings are the configuration of a worker.
type Settings interface {
	// Logger returns the logging configuration.
	Logger() logging.Config
	// Show logs the resolved values. Warn logs likely mistakes.
	Show(ctx context.Context, log *slog.Logger)
	Warn(ctx context.Context, log *slog.Logger)
}

// Service runs until ctx ends.
type Service interface {
	Run(ctx context.Context) error
}

// Program is the command line of a worker. Without arguments, it runs the service until it receives
// a signal.
type Program[C Settings, S Service] struct {
	Name  string
	Usage string
	// Load reads the settings. New builds the service.
	Load func() (C, error)
	New  func(ctx context.Context, cfg C, log *slog.Logger) (S, error)
	// Once declares the flags of run-once, and returns the function to call after they are parsed.
	Once func(flags *flag.FlagSet) func(ctx context.Context, s S, stdout io.Writer) error
	// Code maps an error to an exit code. If it is nil, every error maps to ExitFailed.
	Code func(err error) int
}

// Run executes the command in args and returns the exit code.
func (p Program[C, S]) Run(args []string, stdout, stderr io.Writer) int {
	switch {
	case len(args) == 0:
		return p.exit(p.withService(stderr, p.serve), stderr)
	case cli.HelpOrVersion(args, p.Usage, stdout):
		return ExitOK
	case args[0] == commandOnce:
		return p.once(args[1:], stdout, stderr)
	}
	fmt.Fprintf(stderr, "%s: unknown arguments %q\n\n%s", p.Name, args, p.Usage)
	return ExitUsage
}

// once executes run-once. The report goes to stdout and the log to stderr.
func (p Program[C, S]) once(args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet(commandOnce, flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	work := p.Once(flags)
	err := flags.Parse(args)
	if err == nil && flags.NArg() > 0 {
		err = fmt.Errorf("unknown arguments %q", flags.Args())
	}
	if err != nil {
		fmt.Fprintf(stderr, "%s: %s: %s\n\n%s", p.Name, commandOnce, err, p.Usage)
		return ExitUsage
	}
	return p.exit(p.withService(stderr, func(ctx context.Context, _ C, _ *slog.Logger, s S) error {
		return work(ctx, s, stdout)
	}), stderr)
}

// exit prints err, if any, and returns the exit code.
func (p Program[C, S]) exit(err error, stderr io.Writer) int {
	if err == nil {
		return ExitOK
	}
	fmt.Fprintln(stderr, p.Name+": "+err.Error())
	if p.Code == nil {
		return ExitFailed
	}
	return p.Code(err)
}

func (p Program[C, S]) serve(ctx context.Context, cfg C, log *slog.Logger, s S) error {
	cfg.Show(ctx, log)
	return s.Run(ctx)
}

// withService builds the service and passes it to work. The first signal cancels the context, and a
// second one kills the process.
func (p Program[C, S]) withService(stderr io.Writer, work func(context.Context, C, *slog.Logger, S) error) error {
	ignored := telemetry.CleanEnvironment()
	cfg, err := p.Load()
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // restore default handling after the first signal

	log := logging.New(stderr, cfg.Logger())
	telemetry.LogErrors(log)
	cfg.Warn(ctx, log)
	ignored.Warn(ctx, log)
	s, err := p.New(ctx, cfg, log)
	if err != nil {
		return err
	}
	return work(ctx, cfg, log, s)
}
