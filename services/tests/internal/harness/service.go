package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/process"
)

// bootTimeout only ends a test that hangs. A start may apply the whole schema, which can take minutes beside other tests.
const bootTimeout = 4 * time.Minute

// service is one process under test. It can be restarted on the same port.
type service struct {
	name  string
	path  string // of the binary
	ready string // URL that returns 200 once it is up
	env   []string
	proc  *process.Process
	log   *outputLog
}

func newService(name, path, ready string, env []string) *service {
	env = slices.Concat([]string{"GORACE=halt_on_error=0"}, env)
	return &service{name: name, path: path, ready: ready, env: env, log: &outputLog{}}
}

// launch starts the process.
func (s *service) launch() (err error) {
	if s.proc != nil {
		select {
		case <-s.proc.Done():
		default: // a second process could not bind the port, and the first would answer its readiness check
			return fmt.Errorf("%s is still running: stop it before a restart", s.name)
		}
	}
	s.proc, err = process.StartInSession(s.name, s.path, s.env, s.log)
	return err
}

// boot starts the process and waits until it is up.
func (s *service) boot(ctx context.Context) error {
	since := s.log.position()
	if err := s.launch(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, bootTimeout, fmt.Errorf("no response within %s", bootTimeout))
	defer cancel()
	if err := s.proc.WaitHealthy(ctx, s.ready); err != nil {
		s.proc.Kill()
		return fmt.Errorf("%w\n%s", err, s.log.text(since))
	}
	return nil
}

// Kill kills the process with SIGKILL.
func (s *service) Kill() { s.proc.Kill() }

// Pause suspends the process with SIGSTOP.
func (s *service) Pause(t testing.TB) {
	t.Helper()
	require.NoError(t, s.proc.Pause())
}

// Resume continues a paused process.
func (s *service) Resume(t testing.TB) {
	t.Helper()
	require.NoError(t, s.proc.Resume())
}

// PID returns the process id.
func (s *service) PID() int { return s.proc.PID() }

// Terminate stops the process with SIGTERM and requires a clean exit.
func (s *service) Terminate(t testing.TB) {
	t.Helper()
	require.NoError(t, s.proc.Stop())
}

// TryTerminate is Terminate for use outside the test's goroutine.
func (s *service) TryTerminate() error { return s.proc.Stop() }

// Signal sends a signal to the process.
func (s *service) Signal(t testing.TB, sig os.Signal) {
	t.Helper()
	require.NoError(t, s.proc.Signal(sig))
}

// Ended returns a channel that is closed when the process has exited.
func (s *service) Ended() <-chan struct{} { return s.proc.Done() }

// Err returns the process's exit error, which is nil for a clean exit.
func (s *service) Err() error { return s.proc.Err() }

// PeakMemory returns the peak of the resident memory that the process has allocated, in bytes, or 0
// on a system without /proc. It leaves out the pages of the binary, because the kernel maps more or
// fewer of them depending on what its cache holds.
func (s *service) PeakMemory(t testing.TB) int64 {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID()))
	if errors.Is(err, os.ErrNotExist) {
		return 0
	}
	require.NoError(t, err)
	size := func(name string) int64 {
		_, rest, _ := strings.Cut(string(text), "\n"+name+":")
		var kib int64
		_, err := fmt.Sscan(rest, &kib)
		require.NoError(t, err, name)
		return kib << 10
	}
	return size("VmHWM") - size("RssFile")
}

// Log returns the output of the process, across restarts.
func (s *service) Log() string { return s.log.text(0) }

// Run runs the same binary with extra environment and arguments until it exits, and returns its
// output.
func (s *service) Run(t testing.TB, env []string, args ...string) (string, error) {
	t.Helper()
	r := execute(t, s.path, slices.Concat(s.env, env), args...)
	if r.Code != 0 {
		return r.Stdout + r.Stderr, fmt.Errorf("%s ended with exit code %d", s.name, r.Code)
	}
	return r.Stdout + r.Stderr, nil
}

// Ended is the exit code and output of a command.
type Ended struct {
	Code           int
	Stdout, Stderr string
}

// execute runs a binary until it exits.
func execute(t testing.TB, path string, env []string, args ...string) Ended {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), bootTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Env = env
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		require.NoError(t, err)
	}
	require.NoError(t, ctx.Err(), "%s %v did not end:\n%s%s", path, args, &stdout, &stderr)
	return Ended{Code: cmd.ProcessState.ExitCode(), Stdout: stdout.String(), Stderr: stderr.String()}
}

// stop stops the process, unless it has already exited, and reports any crash in its log.
func (s *service) stop() error {
	return errors.Join(s.end(), checkLog(s.name, s.log.text(0)))
}

func (s *service) end() error {
	if s.proc == nil {
		return nil
	}
	select {
	case <-s.proc.Done():
		return nil
	default:
	}
	if err := s.proc.Stop(); err != nil {
		return fmt.Errorf("stop the %s: %w\n%s", s.name, err, s.log.tail(0))
	}
	return nil
}
