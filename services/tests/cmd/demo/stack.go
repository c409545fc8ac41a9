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

// readyPrefix begins the line with which `queen dev` reports its address.
const readyPrefix = "Queen is ready:"

// withStack runs `queen dev` with an empty database in dir, and calls use with its address. Taking
// the address from its output ensures that no other broker on the same port is filled.
func withStack(ctx context.Context, queen, dir string, stdout, stderr io.Writer, use func(context.Context, string) error) error {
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
	address := readAddress(out, stdout)
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		_, _ = io.Copy(io.Discard, out) // the services' logs are also in dir
		stop()
	}()
	if address != "" {
		err = use(ctx, address)
		stop()
	}
	<-drained
	if ended := cmd.Wait(); !cmd.ProcessState.Success() {
		err = errors.Join(err, fmt.Errorf("queen dev: %w", ended))
	}
	return err
}

// readAddress copies the output of `queen dev` up to its address, and returns that. It returns ""
// if the output ends first.
func readAddress(from io.Reader, to io.Writer) string {
	for lines := bufio.NewScanner(from); lines.Scan(); {
		if _, address, ok := strings.Cut(lines.Text(), readyPrefix); ok {
			return strings.TrimSpace(address)
		}
		fmt.Fprintln(to, lines.Text())
	}
	return ""
}

// stackEnv removes the variables that would select the user's own database or require credentials.
// It also shortens the intervals of the statistics, so that charts fill soon.
func stackEnv(env []string) []string {
	env = slices.DeleteFunc(env, func(v string) bool {
		return slices.ContainsFunc([]string{"PG_", "JWT_", "QUEEN_TLS_", "QUEEN_TENANCY_"}, func(p string) bool { return strings.HasPrefix(v, p) })
	})
	return append([]string{"METRICS_FLUSH_MS=10000", "RETAINED_BYTES_INTERVAL_MS=30000"}, env...)
}
