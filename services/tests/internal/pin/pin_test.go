package pin

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckRejectsAnOutdatedOrUnusablePin(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	git := func(args ...string) string {
		out, err := run(t.Context(), root, []string{"GIT_CONFIG_GLOBAL=" + os.DevNull}, "git",
			append([]string{"-c", "user.name=test", "-c", "user.email=test@example.test"}, args...)...)
		require.NoError(t, err)
		return out
	}
	put := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o644))
	}
	commit := func() string {
		git("add", ".")
		git("commit", "--message=change")
		return git("rev-parse", "--short=12", "HEAD")
	}
	pinned := func(dir, hash string) string {
		return "module " + Prefix + dir + "\nrequire " + Prefix + "pkg/client v0.0.0-20260101000000-" + hash + "\n"
	}
	pinTo := func(hash string) {
		for _, dir := range installable() {
			put(dir+"/go.mod", pinned(dir, hash))
		}
		commit()
	}
	git("init")
	put("CHANGELOG.md", "- one\n")
	pinTo(commit())
	put("README.md", "a change that users need not know of\n")
	commit()
	require.NoError(t, Check(t.Context(), root))

	put("CHANGELOG.md", "- two\n- one\n")
	require.ErrorContains(t, Check(t.Context(), root), "older than the newest entry")
	_, err := Write(t.Context(), root)
	require.ErrorContains(t, err, "commit these changes first")
	latest := commit()
	require.ErrorContains(t, Check(t.Context(), root), "older than the newest entry")
	pinTo(latest)
	require.NoError(t, Check(t.Context(), root))

	const last = "services/queenctl"
	put(last+"/go.mod", pinned(last, latest)+"replace "+Prefix+"pkg/client => ../../pkg/client\n")
	require.ErrorContains(t, Check(t.Context(), root), last+": go.mod replaces "+Prefix+"pkg/client")
	put(last+"/go.mod", pinned(last, "0123456789ab"))
	require.ErrorContains(t, Check(t.Context(), root), "not in this history")
}
