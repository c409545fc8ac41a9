// Package system installs, starts and stops each message queue, and uses it through its own client.
// Every server listens on loopback only, and confirms a push only after it is on disk.
package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/compare/internal/probe"
	"github.com/queenmq/queen/services/tests/compare/internal/workload"
	"github.com/queenmq/queen/services/tests/internal/process"
)

const (
	startTimeout = 2 * time.Minute
	logTail      = 1000 // bytes of each server's log that an error quotes
	queueName    = "compare"
	groupName    = "compare"
)

func nthQueue(i int) string { return queueName + suffix(i) }

func nthGroup(i int) string { return groupName + suffix(i) }

// suffix is empty for the first queue or group, because the features use its plain name.
func suffix(i int) string {
	if i == 0 {
		return ""
	}
	return strconv.Itoa(i)
}

// System is one message queue that can be measured.
type System struct {
	// Ordered is whether it delivers each partition in order. The other systems have no partitions
	// within a queue.
	Ordered bool
	start   func(ctx context.Context, in *Instance) (workload.Queue, error)
}

// Instance is a running system with an empty store.
type Instance struct {
	Queue   workload.Queue
	Servers probe.Servers
	Version string

	load     workload.Load
	dir      string
	logs     []string
	cleanups []func()
}

// Run starts the system in a new temporary directory, calls fn, and removes everything. A returned
// error includes the end of the servers' logs.
func (s System) Run(ctx context.Context, load workload.Load, fn func(*Instance) error) error {
	dir, err := os.MkdirTemp("", "queen-compare-")
	if err != nil {
		return err
	}
	in := &Instance{load: load, dir: dir}
	in.onStop(func() { _ = os.RemoveAll(dir) })
	defer func() {
		for _, cleanup := range slices.Backward(in.cleanups) {
			cleanup()
		}
	}()
	// Under root, PostgreSQL runs as another user.
	if err := os.Chmod(dir, 0o755); err != nil {
		return err
	}
	if in.Queue, err = s.start(ctx, in); err == nil && load.Snapshot {
		err = in.holdSnapshot(ctx)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start: %w", err), in.logTails())
	}
	if err := fn(in); err != nil {
		return errors.Join(err, in.logTails())
	}
	return nil
}

// onStop adds a cleanup. Cleanups run in reverse order, so clients close before their server stops.
func (in *Instance) onStop(cleanup func()) { in.cleanups = append(in.cleanups, cleanup) }

// startServer starts a process whose processor time counts for the system, and waits until it
// listens on port.
func (in *Instance) startServer(ctx context.Context, path string, port int, env []string, args ...string) (*process.Process, error) {
	name := filepath.Base(path)
	log, err := in.createLog(fmt.Sprintf("%s-%d", name, port))
	if err != nil {
		return nil, err
	}
	p, err := process.Start(name, path, env, log, args...)
	if err != nil {
		return nil, err
	}
	in.onStop(func() { _ = p.Stop() })
	in.Servers.Others = append(in.Servers.Others, p.PID())

	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", freeport.Address(port)); err == nil {
			return p, conn.Close()
		}
		select {
		case <-p.Done():
			return nil, errors.Join(fmt.Errorf("%s exited before it listened", name), p.Err())
		case <-ctx.Done():
			return nil, fmt.Errorf("wait for %s to listen: %w", name, ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// createLog returns a file whose end an error of the measurement quotes.
func (in *Instance) createLog(name string) (*os.File, error) {
	log, err := os.Create(filepath.Join(in.dir, name+".log"))
	if err != nil {
		return nil, err
	}
	in.logs = append(in.logs, log.Name())
	in.onStop(func() { _ = log.Close() })
	return log, nil
}

func (in *Instance) logTails() error {
	var tails []error
	for _, log := range in.logs {
		text, _ := os.ReadFile(log)
		if text = bytes.TrimSpace(text[max(0, len(text)-logTail):]); len(text) > 0 {
			tails = append(tails, fmt.Errorf("%s ends with: %s", filepath.Base(log), text))
		}
	}
	return errors.Join(tails...)
}

// reservePorts returns n free ports.
func reservePorts(n int) (ports []int, err error) {
	ports = make([]int, n)
	for i := range ports {
		if ports[i], err = freeport.Reserve(); err != nil {
			return nil, err
		}
	}
	return ports, nil
}

// expectCount returns an error unless a request took effect for all of its messages.
func expectCount(got, want int) error {
	if got != want {
		return fmt.Errorf("the server confirmed %d of %d messages", got, want)
	}
	return nil
}
