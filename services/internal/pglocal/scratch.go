package pglocal

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

const (
	memoryRoot = "/dev/shm"
	// memoryWanted is the free space required in memoryRoot. Several test servers run at once, and
	// each stores hundreds of megabytes.
	memoryWanted = 4 << 30
)

// ScratchRoot returns the directory for the data of test servers. It is memory-backed if there is
// enough room and TMPDIR is unset, and the temporary directory otherwise. Each test clones a
// database of hundreds of small files, which is several times faster in memory.
func ScratchRoot() string {
	if os.Getenv("TMPDIR") == "" && available(memoryRoot) >= memoryWanted {
		return memoryRoot
	}
	return os.TempDir()
}

// MakeScratch creates a directory in ScratchRoot that the server's user can enter. It stays locked
// against RemoveStale until this process exits, because it may hold more than running servers.
func MakeScratch(pattern string) (string, error) {
	root := ScratchRoot()
	dir, err := os.MkdirTemp(root, pattern)
	if err != nil && root != os.TempDir() {
		dir, err = os.MkdirTemp("", pattern)
	}
	if err != nil {
		return "", err
	}
	if _, err = lockScratch(dir); err == nil {
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, nil
}

// lockScratch returns a plain descriptor, because the garbage collector would close an os.File.
func lockScratch(dir string) (fd int, err error) {
	if fd, err = syscall.Open(dir, syscall.O_RDONLY|syscall.O_CLOEXEC, 0); err != nil {
		return 0, err
	}
	if err := syscall.Flock(fd, syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return 0, errors.Join(err, syscall.Close(fd))
	}
	return fd, nil
}

// ScratchData is the subdirectory for the first server in a scratch directory.
const ScratchData = "postgres"

// staleAge is the minimum age of a stale directory. A newer one may be about to be locked by its
// creator.
const staleAge = 10 * time.Minute

// RemoveStale removes scratch directories with this pattern that killed programs left behind. Their
// servers exited with them.
func RemoveStale(ctx context.Context, pattern string) {
	for _, root := range slices.Compact([]string{os.TempDir(), ScratchRoot()}) {
		dirs, _ := filepath.Glob(filepath.Join(root, pattern+"*"))
		for _, dir := range dirs {
			if stale(dir) && removeServers(ctx, dir) {
				_ = os.RemoveAll(dir)
			}
		}
	}
}

func stale(dir string) bool {
	info, err := os.Stat(dir)
	if err != nil || !info.IsDir() || time.Since(info.ModTime()) <= staleAge {
		return false
	}
	fd, err := lockScratch(dir)
	return err == nil && syscall.Close(fd) == nil
}

// removeServers removes the servers in dir. It returns false if one is still locked by a running
// program.
func removeServers(ctx context.Context, dir string) bool {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	for _, e := range entries {
		if e.IsDir() && Remove(ctx, filepath.Join(dir, e.Name())) != nil {
			return false
		}
	}
	return true
}
