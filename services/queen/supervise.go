package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// These are the service names, which are also the subcommands.
const (
	nameBroker     = "broker"
	nameMaintainer = "maintainer"
	nameSweeper    = "sweeper"
)

// ended is the exit of one service.
type ended struct {
	name string
	err  error
}

// supervise runs the services as child processes until ctx ends or one of them exits, and then
// stops the others. An unrequested exit is a failure whatever its exit code, because that service's
// work is no longer being done.
func supervise(ctx context.Context, self string, env []string, stdout, stderr io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ends := make(chan ended)
	running := 0
	var failures []error
	for _, name := range []string{nameBroker, nameMaintainer, nameSweeper} {
		child := service(ctx, self, name, env)
		child.Stdout, child.Stderr = stdout, stderr
		if err := child.Start(); err != nil {
			failures = append(failures, fmt.Errorf("start the %s: %w", name, err))
			cancel()
			break
		}
		running++
		go func() { ends <- ended{name, child.Wait()} }()
	}
	for ; running > 0; running-- {
		e := <-ends
		if ctx.Err() == nil {
			failures = append(failures, fmt.Errorf("the %s ended by itself: %s", e.name, outcome(e.err)))
			cancel()
		} else if err := failure(e); err != nil {
			failures = append(failures, err)
		}
	}
	return errors.Join(failures...)
}

// failure returns nil if a child stopped cleanly, or received SIGTERM before it had installed its
// handler.
func failure(e ended) error {
	var exit *exec.ExitError
	switch {
	case e.err == nil, errors.Is(e.err, context.Canceled):
		return nil
	case errors.As(e.err, &exit) && signalOf(exit) == syscall.SIGTERM:
		return nil
	}
	return fmt.Errorf("stop the %s: %w", e.name, e.err)
}

// signalOf returns the signal that killed a process, or -1 if it exited.
func signalOf(e *exec.ExitError) syscall.Signal {
	if status, ok := e.Sys().(syscall.WaitStatus); ok {
		return status.Signal()
	}
	return -1
}

func outcome(err error) string {
	if err == nil {
		return "exit status 0"
	}
	return err.Error()
}

// service prepares one child process. The child receives SIGTERM when ctx ends and applies its own
// shutdown deadline. It runs in its own process group, so that an interrupt at the terminal reaches
// it only once, through this process.
func service(ctx context.Context, self, name string, env []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, self, name)
	cmd.Env = append(slices.Clone(env), hints(name, env)...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = childAttributes()
	return cmd
}

// The broker and the sweeper exchange hints on these ports.
const (
	brokerHints  = "6633"
	sweeperHints = "6634"
	loopback     = "127.0.0.1"
)

// hints returns the variables that connect the broker and the sweeper over loopback, unless peers
// are already configured. With hints, a timer is delivered within milliseconds of its due time
// instead of up to a second later.
func hints(name string, env []string) []string {
	own, other := brokerHints, sweeperHints
	switch {
	case name == nameMaintainer, sets(env, "QUEEN_MESH_PEERS"), sets(env, "QUEEN_UDP_PEERS"):
		return nil
	case name == nameSweeper:
		own, other = other, own
	}
	return []string{
		"QUEEN_MESH_PEERS=" + loopback + ":" + other, "QUEEN_MESH_PORT=" + own,
		"QUEEN_MESH_BIND_ADDR=" + loopback, "QUEEN_MESH_ADVERTISE_HOST=" + loopback,
	}
}

func sets(env []string, name string) bool {
	return slices.ContainsFunc(env, func(e string) bool { return strings.HasPrefix(e, name+"=") })
}
