package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil && !errors.Is(err, errHelp) {
		fmt.Fprintln(os.Stderr, "bench: "+err.Error())
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	opts, err := parseOptions(args)
	if err != nil {
		return err
	}
	if opts.list {
		printRows(os.Stdout, rows(opts))
		return nil
	}
	chosen, err := choose(rows(opts), opts.only)
	if err != nil {
		return err
	}
	b, err := newBench(ctx, opts)
	if err != nil {
		return err
	}
	defer b.testbed.stop()
	rep := newReport(b)
	for i, r := range chosen {
		progress("row %d of %d: %s, %s", i+1, len(chosen), r.name, r.what)
		rep.add(b.runRow(ctx, r))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if len(chosen) > 1 {
			rep.printLast(os.Stderr)
		}
	}
	rep.print(os.Stdout)
	if opts.jsonPath == "" {
		return nil
	}
	return rep.writeJSON(opts.jsonPath)
}

func progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "bench: "+format+"\n", args...)
}
