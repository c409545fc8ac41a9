// Package install_test installs Queen outside the checkout in each documented way, and runs it.
// `make install-test` builds the archive and the packages and runs these tests. Installing from git
// uses the last commit, not the working tree.
package install_test

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/pin"
)

const checkout = "../../../.."

// run runs a program in dir with additional variables, and returns its output.
func run(t *testing.T, dir string, env []string, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s %s\n%s", program, strings.Join(args, " "), out)
	return strings.TrimSpace(string(out))
}

// fromGit returns the last commit, and the variables with which go finds it.
func fromGit(t *testing.T) (commit string, env []string) {
	t.Helper()
	env, err := pin.Mirror(t.Context(), checkout, t.TempDir())
	require.NoError(t, err)
	// These are the settings of the archive, whose dependencies are then compiled only once.
	env = append(env, "CGO_ENABLED=0", "GOFLAGS=-trimpath -tags=grpcnotrace")
	return run(t, checkout, nil, "git", "rev-parse", "HEAD"), env
}

// goInstall installs a program of services/ into a new folder, and returns its path.
func goInstall(t *testing.T, name, commit string, env []string) string {
	t.Helper()
	bin := t.TempDir()
	run(t, bin, append(slices.Clip(env), "GOBIN="+bin), "go", "install", pin.Prefix+"services/"+name+"@"+commit)
	return filepath.Join(bin, name)
}

func TestThePinnedSDKIsCurrent(t *testing.T) {
	t.Parallel()
	require.NoError(t, pin.Check(t.Context(), checkout))
}

func TestGoInstall(t *testing.T) {
	t.Parallel()
	commit, env := fromGit(t)
	queenctl, program := installQueenctl(t, commit, env), buildOnTheSDK(t, commit, env)
	queen := goInstall(t, "queen", commit, env)
	bin := filepath.Dir(queen)
	require.Contains(t, run(t, bin, nil, queen, "version"), commit[:12])

	home := dataFolder(t)
	d := startDev(t, queen, []string{"XDG_DATA_HOME=" + home})
	require.DirExists(t, filepath.Join(home, "queen", "postgres", "data"))
	run(t, bin, nil, queen, "broker", "check", d.url)
	d.exchange(t, queenctl, program)
	d.stop(t)
}

// unpackArchive returns the path of the release archive, and a new folder with its programs.
func unpackArchive(t *testing.T) (archive, bin string) {
	t.Helper()
	archive = os.Getenv("QUEEN_TEST_ARCHIVE")
	if archive == "" {
		t.Skip("make install-test builds the archive and runs this test")
	}
	bin = t.TempDir()
	run(t, bin, nil, "tar", "-xzf", archive, "--strip-components=1")
	return archive, bin
}

func TestArchive(t *testing.T) {
	t.Parallel()
	archive, bin := unpackArchive(t)
	queen := filepath.Join(bin, "queen")
	version := run(t, bin, nil, queen, "version")
	require.Contains(t, filepath.Base(archive), strings.TrimPrefix(version, "v"))
	for _, service := range []string{"broker", "maintainer", "sweeper"} {
		require.Equal(t, version, run(t, bin, nil, filepath.Join(bin, "queen-"+service), "version"))
	}
	queenctl := filepath.Join(bin, "queenctl")
	require.Equal(t, version, run(t, bin, nil, queenctl, "version", "--short"))

	dir := filepath.Join(dataFolder(t), "my data")
	d := startDev(t, queen, nil, "--dir", dir)
	run(t, bin, nil, queen, "broker", "check", d.url)
	require.Equal(t, http.StatusCreated, d.status(t, http.MethodPost, "/api/v1/push", `{"items":[{"queue":"kept","payload":1}]}`))
	require.Contains(t, d.queenctl(t, queenctl, "queue", "list"), `"kept"`)
	d.stop(t)

	d = startDev(t, queen, nil, "--dir", dir)
	require.Equal(t, http.StatusOK, d.status(t, http.MethodGet, "/api/v1/resources/queues/kept", ""), "a restart keeps the data")
	d.stop(t)

	d = startDev(t, queen, nil, "--dir", dir, "--reset")
	require.Equal(t, http.StatusNotFound, d.status(t, http.MethodGet, "/api/v1/resources/queues/kept", ""), "--reset deletes the data")
	d.stop(t)
}
