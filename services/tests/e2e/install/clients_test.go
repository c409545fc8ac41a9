package install_test

import (
	"debug/buildinfo"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/pin"
)

const sdk = pin.Prefix + "pkg/client"

// queenctl runs the command against the stack, without the user's settings.
func (d *dev) queenctl(t *testing.T, program string, args ...string) string {
	t.Helper()
	home := t.TempDir()
	return run(t, home, []string{"HOME=" + home, "QUEEN_CONFIG=", "QUEEN_CONTEXT=", "QUEEN_TOKEN=", "QUEEN_SERVER=" + d.url}, program, args...)
}

// linkedModules returns the modules in a program, apart from its own.
func linkedModules(t *testing.T, program string) []string {
	t.Helper()
	info, err := buildinfo.ReadFile(program)
	require.NoError(t, err)
	var paths []string
	for _, m := range info.Deps {
		paths = append(paths, m.Path)
	}
	return paths
}

// installQueenctl installs the command with go install, and returns its path.
func installQueenctl(t *testing.T, commit string, env []string) string {
	t.Helper()
	program := goInstall(t, "queenctl", commit, env)
	require.Contains(t, run(t, t.TempDir(), nil, program, "version", "--short"), commit[:12])
	require.Contains(t, linkedModules(t, program), sdk)
	require.NotContains(t, linkedModules(t, program), "github.com/jackc/pgx/v5", "queenctl contains nothing of the server")
	return program
}

// buildOnTheSDK builds testdata/sdk in a new module that gets the SDK with go get, and returns its path.
func buildOnTheSDK(t *testing.T, commit string, env []string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/sdk")))
	run(t, dir, env, "go", "mod", "init", "example.test/user")
	run(t, dir, env, "go", "get", sdk+"@"+commit)
	run(t, dir, env, "go", "build", "-o", "program", ".")

	graph := run(t, dir, env, "go", "mod", "graph")
	require.Contains(t, graph, "example.test/user "+sdk+"@")
	for _, path := range regexp.MustCompile(`github\.com/queenmq/[^@\s]+`).FindAllString(graph, -1) {
		require.Equal(t, sdk, path, "the module graph has no other module of Queen")
	}
	require.NotRegexp(t, `jackc/pgx|labstack/echo|hashicorp/memberlist`, graph, "the module graph has none of the server's libraries")
	program := filepath.Join(dir, "program")
	require.Equal(t, []string{sdk}, linkedModules(t, program))
	return program
}

// exchange sends a message from queenctl to the program of testdata/sdk, and receives its reply.
func (d *dev) exchange(t *testing.T, queenctl, program string) {
	t.Helper()
	require.Contains(t, d.queenctl(t, queenctl, "push", "names", "--data", `{"name":"Ada"}`), "queued=1")
	run(t, t.TempDir(), nil, program, d.url)
	require.Contains(t, d.queenctl(t, queenctl, "pop", "greetings"), `"data":"Hello, Ada"`)
}
