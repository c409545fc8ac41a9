package harness

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/process"
)

// HAProxy runs the files of deploy/proxy in front of cells. Only the list of brokers is replaced.
// Its client uses the one address of all cells.
type HAProxy struct {
	*Client
	// Dir holds the copy of deploy/proxy.
	Dir string

	env   []string
	cells map[string]proxyCell
	log   outputLog
	proc  *process.Process
}

type proxyCell struct {
	address string // where the operator reaches the cell
	brokers []*Broker
}

// HAProxyPath returns the path of HAProxy. If it is not installed the test is skipped, except in CI.
func HAProxyPath(t testing.TB) string {
	t.Helper()
	path, err := exec.LookPath("haproxy")
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/haproxy") // not on a Debian user's PATH
	}
	if err == nil {
		_, err = exec.LookPath("socat")
	}
	if err != nil && os.Getenv("CI") == "" {
		t.Skip("needs haproxy and socat")
	}
	require.NoError(t, err)
	return path
}

// StartHAProxy runs HAProxy on loopback until the test ends. cells holds the brokers of each cell by
// its name, and they need a Setup with Ops. env holds settings of cells.cfg, whose default cell is "a".
func StartHAProxy(t testing.TB, cells map[string]*Broker, env ...string) *HAProxy {
	t.Helper()
	root, err := workspaceRoot()
	require.NoError(t, err)
	dir, err := os.MkdirTemp("", "queen-proxy-") //nolint:usetesting // the path of t.TempDir can be too long for a socket
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join(root, "deploy", "proxy"))))

	address := freeport.Address(freeport.For(t))
	h := &HAProxy{Client: NewClient("http://" + address), Dir: dir, cells: map[string]proxyCell{}}
	h.env = slices.Concat(env, []string{
		"PATH=" + os.Getenv("PATH"), "QUEEN_PROXY_BIND=" + address, "QUEEN_PROXY_SOCKET=" + filepath.Join(dir, "socket"),
	})
	if os.Geteuid() != 0 {
		h.env = append(h.env, "QUEEN_PROXY_USER=")
	}
	for name, b := range cells {
		h.cells[name] = proxyCell{freeport.Address(freeport.For(t)), b.Each}
	}
	h.log.watch(t, "HAProxy")
	h.start(t)
	t.Cleanup(h.stop)
	return h
}

// AddCell adds a cell and reloads HAProxy. Each open connection serves one more request with the
// routes from before the reload.
func (h *HAProxy) AddCell(t testing.TB, name string, b *Broker) {
	t.Helper()
	h.cells[name] = proxyCell{freeport.Address(freeport.For(t)), b.Each}
	h.writeBrokers(t)
	since := h.log.position()
	h.awaitMaster(t)
	require.NoError(t, h.proc.Signal(syscall.SIGUSR2))
	h.await(t, since, "Loading success")
	h.await(t, since, "Proxy clients stopped")
}

// Cell returns a client for the operator's address of one cell.
func (h *HAProxy) Cell(name string) *Client { return NewClient("http://" + h.cells[name].address) }

// Route sends the tenants' next requests to a cell, with the script that an operator uses.
func (h *HAProxy) Route(t testing.TB, cell string, tenants ...string) {
	t.Helper()
	output, err := h.TryRoute(t, cell, tenants...)
	require.NoError(t, err, output)
}

// TryRoute is Route for arguments that may be rejected. It returns the script's output.
func (h *HAProxy) TryRoute(t testing.TB, cell string, tenants ...string) (string, error) {
	t.Helper()
	// Executing the fresh copy directly can fail with ETXTBSY while other tests start processes.
	cmd := exec.CommandContext(t.Context(), "bash", append([]string{filepath.Join(h.Dir, "route.sh"), cell}, tenants...)...)
	cmd.Env = h.env
	output, err := cmd.CombinedOutput()
	return string(output), err
}

// Restart stops HAProxy and starts it again with the same files.
func (h *HAProxy) Restart(t testing.TB) {
	t.Helper()
	h.stop()
	h.start(t)
}

// Log returns HAProxy's output so far.
func (h *HAProxy) Log() string { return h.log.text(0) }

func (h *HAProxy) start(t testing.TB) {
	t.Helper()
	h.writeBrokers(t)
	since := h.log.position()
	var err error
	// Without -n, HAProxy sizes its tables by the limit of open files, which can be huge.
	h.proc, err = process.Start("haproxy", HAProxyPath(t), h.env, &h.log,
		"-W", "-S", filepath.Join(h.Dir, "master"), "-n", "1000",
		"-f", filepath.Join(h.Dir, "cells.cfg"), "-f", filepath.Join(h.Dir, "cells-brokers.cfg"))
	require.NoError(t, err)
	h.await(t, since, "Loading success")
}

func (h *HAProxy) stop() {
	h.CloseIdle()
	_ = h.proc.Stop() // HAProxy exits with 143 on SIGTERM
}

func (h *HAProxy) await(t testing.TB, since int, text string) {
	t.Helper()
	Eventually(t, bootTimeout, "HAProxy logs "+text, func() bool {
		select {
		case <-h.proc.Done():
			require.FailNow(t, "HAProxy has ended")
		default:
		}
		return strings.Contains(h.log.text(since), text)
	})
}

// awaitMaster waits until the master process responds. After it logs a successful load it executes
// itself again, and ignores the signal for a reload meanwhile.
func (h *HAProxy) awaitMaster(t testing.TB) {
	t.Helper()
	Eventually(t, bootTimeout, "HAProxy's master responds", func() bool {
		cmd := exec.CommandContext(t.Context(), "socat", "-t", "5", "stdio", "unix-connect:"+filepath.Join(h.Dir, "master"))
		cmd.Stdin = strings.NewReader("show proc\n")
		output, err := cmd.Output()
		return err == nil && strings.Contains(string(output), "worker")
	})
}

func (h *HAProxy) writeBrokers(t testing.TB) {
	t.Helper()
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(h.cells)) {
		text = fmt.Appendf(text, "listen cell-%s from queen\n    bind %s\n", name, h.cells[name].address)
		for i, b := range h.cells[name].brokers {
			port, ok := strings.CutPrefix(b.ops, "http://127.0.0.1:")
			require.True(t, ok, "the brokers of cell %s need a Setup with Ops", name)
			text = fmt.Appendf(text, "    server broker-%d %s port %s\n", i+1, strings.TrimPrefix(b.URL, "http://"), port)
		}
	}
	require.NoError(t, os.WriteFile(filepath.Join(h.Dir, "cells-brokers.cfg"), text, 0o600))
}
