// Package supervise runs the three services as child processes of the queen binary.
package supervise

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"syscall"
)

// These are the service names, which are also the subcommands.
const (
	Broker     = "broker"
	Maintainer = "maintainer"
	Sweeper    = "sweeper"
)

// Names returns the services in the order in which they start.
func Names() []string { return []string{Broker, Maintainer, Sweeper} }

// Service describes one child process.
type Service struct {
	Name           string
	Env            []string
	Stdout, Stderr io.Writer
}

// ExitError reports that a service exited although it had not been stopped.
type ExitError struct {
	Service string
	Err     error // nil for exit status 0
}

func (e *ExitError) Error() string {
	outcome := "exit status 0"
	if e.Err != nil {
		outcome = e.Err.Error()
	}
	return "the " + e.Service + " ended by itself: " + outcome
}

// ended is the exit of one service.
type ended struct {
	name string
	err  error
}

// Run runs the binary self once for each service, until ctx ends or one of them exits, and then
// stops the others. An unrequested exit is a failure whatever its exit code, because that service's
// work is no longer being done.
func Run(ctx context.Context, self string, services []Service) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ends := make(chan ended)
	running := 0
	var failures []error
	for _, s := range services {
		child := command(ctx, self, s)
		if err := child.Start(); err != nil {
			failures = append(failures, fmt.Errorf("start the %s: %w", s.Name, err))
			cancel()
			break
		}
		running++
		go func() { ends <- ended{s.Name, child.Wait()} }()
	}
	for ; running > 0; running-- {
		e := <-ends
		if ctx.Err() == nil {
			failures = append(failures, &ExitError{e.name, e.err})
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

// command prepares one child process. The child receives SIGTERM when ctx ends and applies its own
// shutdown deadline. It runs in its own process group, so that an interrupt at the terminal reaches
// it only once, through this process.
func command(ctx context.Context, self string, s Service) *exec.Cmd {
	cmd := exec.CommandContext(ctx, self, s.Name)
	cmd.Env, cmd.Stdout, cmd.Stderr = s.Env, s.Stdout, s.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = childAttributes()
	return cmd
}

// These are the default ports on which a broker and a sweeper on one machine exchange hints.
const (
	BrokerMeshPort  = 6633
	SweeperMeshPort = 6634
)

// Mesh connects the broker and the sweeper over loopback. With it, a timer is delivered within milliseconds of
// its due time instead of up to a second later.
type Mesh struct {
	brokerPort, sweeperPort int
	secret                  string
}

// NewMesh returns a mesh with a secret of its own, unless QUEEN_SYNC_SECRET gives one with which further brokers can join.
func NewMesh(brokerPort, sweeperPort int) Mesh {
	return Mesh{brokerPort, sweeperPort, cmp.Or(os.Getenv("QUEEN_SYNC_SECRET"), rand.Text())}
}

// Env returns the variables that make a service join.
func (m Mesh) Env(service string) []string {
	own, other := m.brokerPort, m.sweeperPort
	switch service {
	case Maintainer:
		return nil
	case Sweeper:
		own, other = other, own
	}
	return []string{
		"QUEEN_MESH_PEERS=127.0.0.1:" + strconv.Itoa(other), "QUEEN_MESH_PORT=" + strconv.Itoa(own),
		"QUEEN_MESH_BIND_ADDR=127.0.0.1", "QUEEN_MESH_ADVERTISE_HOST=127.0.0.1", "QUEEN_SYNC_SECRET=" + m.secret,
	}
}
