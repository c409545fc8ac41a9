package harness

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/process"
)

// Split is a running `broker split`.
type Split struct{ *service }

// StartSplit runs `broker split` until it exits or the test ends.
func StartSplit(t testing.TB, args ...string) *Split {
	t.Helper()
	path, err := current.broker()
	require.NoError(t, err)
	s := &Split{newService("split", path, "", cleanEnvironment())}
	s.proc, err = process.Start(s.name, path, s.env, s.log, slices.Concat([]string{"split"}, args)...)
	require.NoError(t, err)
	t.Cleanup(s.Kill)
	return s
}

// AwaitOutput waits until the command has printed a text.
func (s *Split) AwaitOutput(t testing.TB, text string) {
	t.Helper()
	Eventually(t, bootTimeout, "split prints "+text, func() bool {
		select {
		case <-s.Ended():
			require.Contains(t, s.Log(), text)
		default:
		}
		return strings.Contains(s.Log(), text)
	})
}

// Wait returns the command's exit code.
func (s *Split) Wait(t testing.TB) int {
	t.Helper()
	select {
	case <-s.Ended():
	case <-time.After(bootTimeout):
		require.FailNow(t, "split did not end", s.Log())
	}
	if exit, ok := errors.AsType[*exec.ExitError](s.Err()); ok {
		return exit.ExitCode()
	}
	require.NoError(t, s.Err())
	return 0
}

// RequireExit requires that the command ends with a code, and has printed the texts.
func (s *Split) RequireExit(t testing.TB, code int, texts ...string) {
	t.Helper()
	require.Equal(t, code, s.Wait(t), s.Log())
	for _, text := range texts {
		require.Contains(t, s.Log(), text)
	}
}
