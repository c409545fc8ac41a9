package pglocal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// ErrInUse means that another process is running a server in the same directory.
var ErrInUse = errors.New("in use by another process")

// lockFolder locks dir against other processes. The lock is released when this process exits.
func lockFolder(dir string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create %s: %w", dir, err)
	}
	path := filepath.Join(dir, "lock")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("open the lock of %s: %w", dir, err)
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		holder, _ := os.ReadFile(path)
		_ = f.Close()
		return nil, fmt.Errorf("%s: %w (process %s)", dir, ErrInUse, strings.TrimSpace(string(holder)))
	}
	// The pid is only for the error message above.
	if err := f.Truncate(0); err == nil {
		_, _ = f.WriteAt([]byte(strconv.Itoa(os.Getpid())), 0)
	}
	return sync.OnceFunc(func() {
		// Closing is not enough, because a child between fork and exec also has the file open.
		_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
		_ = f.Close()
	}), nil
}

// stopLeftover stops a postmaster that is still running on data after its parent has exited. It
// also removes a stale pid file, which PostgreSQL does not do if another process has reused the
// pid.
func stopLeftover(ctx context.Context, data string, logf func(string, ...any)) error {
	path := filepath.Join(data, "postmaster.pid")
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the pid of an earlier server: %w", err)
	}
	first, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(first))
	if err != nil || !runsOn(ctx, pid, data) {
		return os.Remove(path)
	}
	logf("stopping the server that an earlier run left behind (process %d)", pid)
	if err := syscall.Kill(pid, syscall.SIGINT); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("stop the server left behind as process %d: %w", pid, err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, stopTimeout,
		fmt.Errorf("the server left behind as process %d does not stop", pid))
	defer cancel()
	for runsOn(ctx, pid, data) {
		if err := wait(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

// runsOn reports whether pid is a live postgres process whose command line names data.
func runsOn(ctx context.Context, pid int, data string) bool {
	if pid <= 1 || errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
		return false
	}
	line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil {
		// No /proc: macOS and the BSDs.
		if line, err = exec.CommandContext(ctx, "ps", "-o", "command=", "-p", strconv.Itoa(pid)).Output(); err != nil {
			return false
		}
	}
	text := strings.ReplaceAll(string(line), "\x00", " ")
	return strings.Contains(text, "postgres") && strings.Contains(text+" ", data+" ")
}

// wait pauses a polling loop.
func wait(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-t.C:
		return nil
	}
}
