package dev

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFolderHasOneUserAtATime(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "new", "folder")
	unlock, err := openFolder(dir)
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(filepath.Join(dir, postgresFolder), 0o755))

	_, err = openFolder(dir)
	require.ErrorContains(t, err, fmt.Sprintf("process %d already uses %s", os.Getpid(), dir))

	unlock()
	unlock, err = openFolder(dir)
	require.NoError(t, err)
	unlock()
}

func TestFolderIsFreeAfterUnlockWhileProgramsStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var programs sync.WaitGroup
	defer programs.Wait()
	for range 100 {
		unlock, err := openFolder(dir)
		require.NoError(t, err)
		programs.Go(func() { assert.NoError(t, exec.CommandContext(t.Context(), "true").Run()) })
		unlock()
	}
}

func TestForeignDatabaseFolderIsRejected(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, postgresFolder), 0o755))
	for range 2 { // the first attempt must not mark the folder
		_, err := openFolder(dir)
		require.ErrorContains(t, err, "was not created by queen dev")
	}
}
