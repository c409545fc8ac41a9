package queenctl_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// commandTimeout ends a command that hangs.
const commandTimeout = 2 * time.Minute

// result is what a finished command left. On a terminal, stdout holds both streams.
type result struct {
	args           []string
	stdout, stderr string
	code           int
}

func (r result) String() string {
	return fmt.Sprintf("queenctl %q exited with %d\nstdout: %s\nstderr: %s", r.args, r.code, r.stdout, r.stderr)
}

// exits requires an exit code, and texts in standard error.
func (r result) exits(t *testing.T, code int, inStderr ...string) result {
	t.Helper()
	require.Equal(t, code, r.code, r.String())
	for _, text := range inStderr {
		require.Contains(t, r.stderr, text, r.String())
	}
	return r
}

// into decodes standard output as one JSON value.
func (r result) into(t *testing.T, v any) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(r.stdout), v), r.String())
}

// object decodes standard output as a JSON object.
func (r result) object(t *testing.T) (object map[string]any) {
	t.Helper()
	r.into(t, &object)
	return object
}

// lines returns the lines of standard output.
func (r result) lines() []string {
	return strings.FieldsFunc(r.stdout, func(c rune) bool { return c == '\n' || c == '\r' })
}

// run runs queenctl to its end, with pipes for all streams.
func (c *ctl) run(t *testing.T, stdin string, args ...string) result {
	t.Helper()
	return c.start(t, strings.NewReader(stdin), args...).wait(t)
}

// ok runs queenctl without input and requires exit code 0.
func (c *ctl) ok(t *testing.T, args ...string) result {
	t.Helper()
	return c.run(t, "", args...).exits(t, 0)
}

// process is a running queenctl.
type process struct {
	cmd            *exec.Cmd
	stdout, stderr lockedBuffer
	// keyboard is the input of a process on a terminal.
	keyboard io.Writer
	copying  sync.WaitGroup
}

// command returns queenctl with the environment of c, not yet started.
func (c *ctl) command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	binary := harness.Queenctl(t)
	ctx, cancel := context.WithTimeout(t.Context(), commandTimeout)
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env, cmd.Dir, cmd.WaitDelay = c.env, c.home, 10*time.Second
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait()
	})
	return cmd
}

// start starts queenctl. For input that stays open, pass the reading end of an os.Pipe.
func (c *ctl) start(t *testing.T, stdin io.Reader, args ...string) *process {
	t.Helper()
	p := &process{cmd: c.command(t, args...)}
	p.cmd.Stdin, p.cmd.Stdout, p.cmd.Stderr = stdin, &p.stdout, &p.stderr
	require.NoError(t, p.cmd.Start())
	return p
}

// terminal starts queenctl with all streams on a pseudo-terminal of 40 rows and 160 columns.
func (c *ctl) terminal(t *testing.T, args ...string) *process {
	t.Helper()
	p := &process{cmd: c.command(t, args...)}
	terminal, err := pty.StartWithSize(p.cmd, &pty.Winsize{Rows: 40, Cols: 160})
	require.NoError(t, err)
	p.keyboard = terminal
	p.copying.Go(func() {
		_, _ = io.Copy(&p.stdout, terminal) // ends with EIO when the process has exited
	})
	t.Cleanup(func() { _ = terminal.Close() })
	return p
}

// await waits until the process has printed a text on either stream.
func (p *process) await(t *testing.T, text string) {
	t.Helper()
	harness.Eventually(t, time.Minute, fmt.Sprintf("queenctl prints %q", text), func() bool {
		return strings.Contains(p.stdout.String(), text) || strings.Contains(p.stderr.String(), text)
	})
}

// interrupt sends the signal of Ctrl-C and waits for the end.
func (p *process) interrupt(t *testing.T) result {
	t.Helper()
	require.NoError(t, p.cmd.Process.Signal(os.Interrupt))
	return p.wait(t)
}

func (p *process) wait(t *testing.T) result {
	t.Helper()
	err := p.cmd.Wait()
	require.NotNil(t, p.cmd.ProcessState, err)
	p.copying.Wait()
	r := result{p.cmd.Args[1:], p.stdout.String(), p.stderr.String(), p.cmd.ProcessState.ExitCode()}
	// A panic exits with 2, like a server error.
	require.NotContains(t, r.stdout+r.stderr, "\ngoroutine ", r.String())
	return r
}

type lockedBuffer struct {
	mu     sync.Mutex // protects buffer
	buffer bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buffer.String()
}
