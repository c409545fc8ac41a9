package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestArguments(t *testing.T) {
	for name, tc := range map[string]struct {
		args           []string
		code           int
		stdout, stderr string
	}{
		"version":            {[]string{"version"}, exitOK, "devel\n", ""},
		"help":               {[]string{"--help"}, exitOK, usage, ""},
		"unknown":            {[]string{"brokr"}, exitUsage, "", `queen: unknown arguments ["brokr"]` + "\n\n" + usage},
		"broker version":     {[]string{"broker", "version"}, exitOK, "devel\n", ""},
		"maintainer version": {[]string{"maintainer", "version"}, exitOK, "devel\n", ""},
		"sweeper version":    {[]string{"sweeper", "version"}, exitOK, "devel\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			require.Equal(t, tc.code, run(tc.args, &stdout, &stderr))
			require.Equal(t, tc.stdout, stdout.String())
			require.Equal(t, tc.stderr, stderr.String())
		})
	}
}

// fakeBinary writes a shell script that stands in for the binary. Its first argument is the service
// name.
func fakeBinary(t *testing.T, script string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "queen")
	// A child forked during the write would keep the file open until its exec, and running the file
	// would fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o700))
	return path
}

// runUntilTerm is a script that exits cleanly on SIGTERM.
const runUntilTerm = `trap 'exit 0' TERM
while :; do sleep 0.02; done
`

func TestExitOfOneServiceStopsTheOthers(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ script, want string }{
		"failed": {`[ "$1" = sweeper ] && exit 3` + "\n" + runUntilTerm, "the sweeper ended by itself: exit status 3"},
		"done":   {`[ "$1" = broker ] && exit 0` + "\n" + runUntilTerm, "the broker ended by itself: exit status 0"},
		"killed": {`[ "$1" = maintainer ] && kill -9 $$` + "\n" + runUntilTerm, "the maintainer ended by itself: signal: killed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := supervise(t.Context(), fakeBinary(t, tc.script), os.Environ(), os.Stdout, os.Stderr)
			require.EqualError(t, err, tc.want)
		})
	}
}

func TestShutdownReachesAllServices(t *testing.T) {
	t.Parallel()
	require.NoError(t, stopped(t, "trap 'exit 0' TERM"))
}

func TestFailedShutdownIsReported(t *testing.T) {
	t.Parallel()
	err := stopped(t, `trap '[ "$1" = broker ] && exit 7; exit 0' TERM`)
	require.EqualError(t, err, "stop the broker: exit status 7")
}

// stopped starts three fake services, waits until each has run prepare, and stops them.
func stopped(t *testing.T, prepare string) error {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	started := make(chan struct{}, 3)
	done := make(chan error, 1)
	self := fakeBinary(t, prepare+"\necho started\nwhile :; do sleep 0.02; done\n")
	go func() {
		done <- supervise(ctx, self, os.Environ(), writer(func() { started <- struct{}{} }), os.Stderr)
	}()
	for range 3 {
		<-started
	}
	cancel()
	select {
	case err := <-done:
		return err
	case <-time.After(10 * time.Second):
		require.Fail(t, "the services did not stop")
		return nil
	}
}

// writer calls back for each write.
type writer func()

func (w writer) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}

func TestStartFailureNamesTheService(t *testing.T) {
	t.Parallel()
	err := supervise(t.Context(), "/nonexistent/queen", nil, os.Stdout, os.Stderr)
	require.ErrorContains(t, err, "start the broker")
}

func TestBrokerAndSweeperAreMeshPeers(t *testing.T) {
	t.Parallel()
	require.Contains(t, hints(nameBroker, nil), "QUEEN_MESH_PEERS=127.0.0.1:6634")
	require.Contains(t, hints(nameBroker, nil), "QUEEN_MESH_PORT=6633")
	require.Contains(t, hints(nameSweeper, nil), "QUEEN_MESH_PEERS=127.0.0.1:6633")
	require.Contains(t, hints(nameSweeper, nil), "QUEEN_MESH_PORT=6634")
	require.Empty(t, hints(nameMaintainer, nil))
	require.Empty(t, hints(nameBroker, []string{"QUEEN_MESH_PEERS=elsewhere"}), "settings win")
}
