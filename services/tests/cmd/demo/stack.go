package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// The words before the addresses in the output of `queen dev`.
const (
	databasePrefix = "PostgreSQL is up at "
	readyPrefix    = "Queen is ready:"
)

// withStack runs `queen dev` with an empty database in dir, and calls use with its addresses. Taking
// them from its output ensures that no other broker on the same port is filled.
func withStack(ctx context.Context, queen, dir string, stdout, stderr io.Writer, use func(context.Context, addresses) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	cmd := exec.CommandContext(ctx, queen, "dev", "--dir", dir, "--reset") //nolint:gosec // the user names the binary
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Env, cmd.Stderr = stackEnv(os.Environ()), stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return fmt.Errorf("read the output of queen dev: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start queen dev: %w", err)
	}
	at := readAddresses(out, stdout)
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		_, _ = io.Copy(io.Discard, out) // the services' logs are also in dir
		stop()
	}()
	if at.broker != "" {
		err = use(ctx, at)
		stop()
	}
	<-drained
	if ended := cmd.Wait(); !cmd.ProcessState.Success() {
		err = errors.Join(err, fmt.Errorf("queen dev: %w", ended))
	}
	return err
}

// readAddresses copies the output of `queen dev` up to the broker's address, which comes last. That
// address is empty if the output ends first.
func readAddresses(from io.Reader, to io.Writer) addresses {
	var at addresses
	for lines := bufio.NewScanner(from); lines.Scan(); {
		if _, rest, ok := strings.Cut(lines.Text(), databasePrefix); ok {
			at.database, _, _ = strings.Cut(rest, ", ")
		}
		if _, rest, ok := strings.Cut(lines.Text(), readyPrefix); ok {
			at.broker = strings.TrimSpace(rest)
			break
		}
		fmt.Fprintln(to, lines.Text())
	}
	return at
}

// stackEnv removes the variables that would select the user's own database or require credentials.
// It also shortens the intervals of the statistics, so that charts fill soon.
func stackEnv(env []string) []string {
	env = slices.DeleteFunc(env, func(v string) bool {
		return slices.ContainsFunc([]string{"PG_", "JWT_", "QUEEN_TLS_", "QUEEN_TENANCY_"}, func(p string) bool { return strings.HasPrefix(v, p) })
	})
	return append([]string{"METRICS_FLUSH_MS=10000", "RETAINED_BYTES_INTERVAL_MS=30000"}, env...)
}
