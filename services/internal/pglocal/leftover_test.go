package pglocal

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
)

func TestFolderIsFreeAtOnceWhileOtherProgramsAreStarted(t *testing.T) {
	t.Parallel()
	dir, started := t.TempDir(), make(chan struct{})
	go func() {
		defer close(started)
		for range longtest.Pick(25, 100) {
			_ = exec.CommandContext(t.Context(), "true").Run()
		}
	}()
	for {
		unlock, err := lockFolder(dir)
		require.NoError(t, err)
		unlock()
		select {
		case <-started:
			return
		default:
		}
	}
}
