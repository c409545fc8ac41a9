package supervise

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func all(stdout io.Writer) []Service {
	var services []Service
	for _, name := range Names() {
		services = append(services, Service{Name: name, Stdout: stdout, Stderr: os.Stderr})
	}
	return services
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
			err := Run(t.Context(), fakeBinary(t, tc.script), all(os.Stdout))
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
		done <- Run(ctx, self, all(writer(func() { started <- struct{}{} })))
	}()
	for range 3 {
		<-started
	}
	cancel()
	return <-done
}

// writer calls back for each write.
type writer func()

func (w writer) Write(p []byte) (int, error) {
	w()
	return len(p), nil
}

func TestStartFailureNamesTheService(t *testing.T) {
	t.Parallel()
	err := Run(t.Context(), "/nonexistent/queen", all(os.Stdout))
	require.ErrorContains(t, err, "start the broker")
}
