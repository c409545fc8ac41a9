// Package process builds and runs the service binaries for the benchmark and the
// test suites.
package process

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

const (
	// StopGrace is how long a service may take to stop before it is killed: a
	// little over its own shutdown deadline of 25 s.
	StopGrace = 30 * time.Second

	pollInterval = 20 * time.Millisecond
)

// Process is one started binary.
type Process struct {
	name string
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended
	err  error         // valid after done
}

// Start runs a binary in its own process group, so that an interrupt at the terminal reaches only
// the parent, which then stops its children in order. On Linux the child gets SIGTERM when its
// parent dies. Both output streams go to log.
func Start(name, path string, env []string, log io.Writer, args ...string) (*Process, error) {
	return prepare(name, path, env, log, args).start()
}

// StartInSession is Start in a new session. Linux divides processor time among sessions, and every
// backend of PostgreSQL has its own. Services that shared the session of a suite would together get
// as much time as one backend, so a few busy tests would starve all the others.
func StartInSession(name, path string, env []string, log io.Writer) (*Process, error) {
	p := prepare(name, path, env, log, nil)
	p.cmd.SysProcAttr.Setsid, p.cmd.SysProcAttr.Setpgid = true, false
	return p.start()
}

// StartAs is Start for another account, in a folder that it can enter. A nil account is the caller's.
func StartAs(account *syscall.Credential, dir, path string, env []string, log io.Writer, args ...string) (*Process, error) {
	p := prepare(filepath.Base(path), path, env, log, args)
	p.cmd.SysProcAttr.Credential, p.cmd.Dir = account, dir
	return p.start()
}

func prepare(name, path string, env []string, log io.Writer, args []string) *Process {
	p := &Process{name: name, done: make(chan struct{})}
	// The caller stops the process, so it needs no context.
	p.cmd = exec.CommandContext(context.Background(), path, args...)
	p.cmd.Env = env
	p.cmd.Stdout, p.cmd.Stderr = log, log
	p.cmd.SysProcAttr = childAttributes()
	return p
}

func (p *Process) start() (*Process, error) {
	started := make(chan error, 1)
	go p.run(started)
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", p.name, err)
	}
	return p, nil
}

func (p *Process) wait(started chan<- error) {
	if err := p.cmd.Start(); err != nil {
		started <- err
		return
	}
	started <- nil
	p.err = p.cmd.Wait()
	close(p.done)
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Done is closed once the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Err waits for the process to exit and returns its error, which is nil for a clean exit.
func (p *Process) Err() error {
	<-p.done
	return p.err
}

// Stop sends SIGTERM and waits, and kills the process after StopGrace. It resumes a paused process
// so that it can handle the signal.
func (p *Process) Stop() error {
	select {
	case <-p.done:
		return p.err
	default:
	}
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	_ = p.Resume()
	select {
	case <-p.done:
	case <-time.After(StopGrace):
		_ = p.cmd.Process.Kill()
		<-p.done
	}
	return p.err
}

// Kill ends the process at once (SIGKILL) and waits.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
}

// Pause suspends the process with SIGSTOP.
func (p *Process) Pause() error { return p.cmd.Process.Signal(syscall.SIGSTOP) }

// Resume continues a paused process with SIGCONT.
func (p *Process) Resume() error { return p.cmd.Process.Signal(syscall.SIGCONT) }

// Signal sends any signal.
func (p *Process) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// Build compiles one package of the workspace into the file out.
func Build(ctx context.Context, root, pkg, out string, flags ...string) error {
	args := append([]string{"build", "-o", out}, flags...)
	cmd := exec.CommandContext(ctx, "go", append(args, pkg)...)
	cmd.Dir = root
	if text, err := cmd.CombinedOutput(); err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return fmt.Errorf("build %s: %w\n%s", filepath.Base(out), err, text)
	}
	return nil
}

// WaitHealthy polls a health URL until it returns 200, the process exits, or ctx ends.
func (p *Process) WaitHealthy(ctx context.Context, url string) error {
	for {
		if healthy(ctx, url) {
			return nil
		}
		select {
		case <-p.done:
			return fmt.Errorf("%s ended before it was healthy: %w", p.name, p.err)
		case <-ctx.Done():
			return fmt.Errorf("%s is not healthy: %w", p.name, context.Cause(ctx))
		case <-time.After(pollInterval):
		}
	}
}

func healthy(ctx context.Context, url string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	_ = res.Body.Close()
	return res.StatusCode == http.StatusOK
}
