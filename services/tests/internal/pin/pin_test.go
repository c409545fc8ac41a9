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
	pinned := func(hash string) string {
		return "module example.test/server\nrequire " + Prefix + "pkg/client v0.0.0-20260101000000-" + hash + "\n"
	}
	git("init")
	put("pkg/client/client.go", "package client\n")
	put("go.mod", pinned(commit()))
	for _, name := range []string{"CHANGELOG.md", "services/broker/main.go", "pkg/client/client_test.go", "pkg/client/README.md"} {
		put(name, "a change that is not compiled into the SDK\n")
	}
	commit()
	require.NoError(t, Check(t.Context(), root))

	put("pkg/client/instant/instant.go", "package instant\n")
	latest := commit()
	require.ErrorContains(t, Check(t.Context(), root), "pkg/client/instant/instant.go")
	put("go.mod", pinned(latest))
	require.NoError(t, Check(t.Context(), root))

	put("go.mod", pinned(latest)+"replace "+Prefix+"pkg/client => ./pkg/client\n")
	require.ErrorContains(t, Check(t.Context(), root), "go.mod replaces "+Prefix+"pkg/client")
	put("go.mod", pinned("0123456789ab"))
	require.ErrorContains(t, Check(t.Context(), root), "not in this history")
}
