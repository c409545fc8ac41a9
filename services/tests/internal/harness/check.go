package harness

import (
	"bytes"
	"context"
	"errors"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// checkGrace is how long `broker check` may take to clean up after an interrupt.
const checkGrace = 20 * time.Second

// Check runs `broker check` without database settings until it exits. If interruptAt is not empty,
// the command gets SIGTERM as soon as its output contains that text.
func Check(t testing.TB, interruptAt string, args ...string) Ended {
	t.Helper()
	path, err := current.broker()
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	cmd := exec.CommandContext(ctx, path, slices.Concat([]string{"check"}, args)...)
	cmd.Env = cleanEnvironment()
	if Tenant() != DefaultTenant {
		cmd.Env = append(cmd.Env, "QUEEN_TOKEN="+adminToken(Tenant(), ""))
	}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = checkGrace
	out := &trigger{match: interruptAt, fire: cancel}
	var stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = out, &stderr
	err = cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) && !errors.Is(err, context.Canceled) {
		require.NoError(t, err)
	}
	return Ended{Code: cmd.ProcessState.ExitCode(), Stdout: out.text.String(), Stderr: stderr.String()}
}

// trigger collects output and calls fire when the output contains match.
type trigger struct {
	mu    sync.Mutex // protects text
	text  strings.Builder
	match string
	fire  func()
}

// Write implements io.Writer.
func (w *trigger) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text.Write(p)
	if w.match != "" && strings.Contains(w.text.String(), w.match) {
		w.fire()
	}
	return len(p), nil
}
