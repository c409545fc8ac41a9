package compat_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// releasesFile lists the releases, oldest first: generation, fingerprint, git revision.
const releasesFile = "services/internal/schema/testdata/released.txt"

// version is a source tree and the binaries built from it.
type version struct {
	harness.Binaries
	name       string // for a release, its git revision
	root       string
	generation int // 0 for the working tree
}

// buildVersions builds the releases and the working tree. All keep their binaries
// between runs, so that go build links only what has changed.
func buildVersions(ctx context.Context) (released []version, tree version, err error) {
	workspace, err := run(ctx, ".", "go", "env", "GOWORK")
	if err != nil {
		return nil, tree, err
	}
	if !filepath.IsAbs(workspace) {
		return nil, tree, errors.New("the tests need the workspace: unset GOWORK")
	}
	root := filepath.Dir(workspace)
	list, err := os.ReadFile(filepath.Join(root, releasesFile))
	if err != nil {
		return nil, tree, err
	}
	if released, err = parseReleases(string(list)); err != nil {
		return nil, tree, err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = filepath.Join(root, ".bin")
	}
	for i := range released {
		v := &released[i]
		if v.root, err = export(ctx, root, v.name, filepath.Join(cache, "queen", "released")); err != nil {
			return nil, tree, err
		}
		v.Binaries = harness.Binaries(filepath.Join(v.root, ".bin"))
		if err := v.build(ctx); err != nil {
			return nil, tree, err
		}
	}
	tree = version{Binaries: harness.Binaries(filepath.Join(root, ".bin", "compat")), name: "the working tree", root: root}
	return released, tree, tree.build(ctx)
}

// parseReleases returns the generation and the git revision of each release.
func parseReleases(list string) (released []version, err error) {
	for line := range strings.Lines(list) {
		if strings.TrimSpace(line) == "" || strings.HasPrefix(line, "#") {
			continue
		}
		var v version
		if _, err := fmt.Sscan(line, &v.generation, new(string), &v.name); err != nil {
			return nil, fmt.Errorf("a line of %s must hold a generation, a fingerprint and a git revision, not %q", releasesFile, line)
		}
		released = append(released, v)
	}
	if len(released) == 0 {
		return nil, fmt.Errorf("%s names no git revision", releasesFile)
	}
	return released, nil
}

// export returns a folder under cache with the files of a revision, named after its commit.
func export(ctx context.Context, repository, revision, cache string) (string, error) {
	commit, err := run(ctx, repository, "git", "rev-parse", "--verify", revision+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("the release %s of %s is not in this clone's history; "+
			"a shallow clone needs `git fetch --unshallow --tags`\n%w", revision, releasesFile, err)
	}
	dir := filepath.Join(cache, commit)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", err
	}
	// Rename the folder last, so that an interrupted run leaves no partial tree.
	partial, err := os.MkdirTemp(cache, "partial-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(partial)
	const extract = `git archive "$1" | tar -x -C "$2"`
	if _, err := run(ctx, repository, "bash", "-o", "pipefail", "-c", extract, "bash", commit, partial); err != nil {
		return "", err
	}
	// Another run may have exported the same commit meanwhile.
	if err := os.Rename(partial, dir); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	return dir, nil
}

// build adds no flags that affect compilation, so that all versions share the compiled
// dependencies with the other tests.
func (v version) build(ctx context.Context) error {
	command := []string{"go", "build", "-buildvcs=false", "-ldflags=-w", "-o", string(v.Binaries) + "/"}
	for _, service := range services {
		command = append(command, "./services/"+service)
	}
	if v.generation == 0 || v.generation >= firstManual {
		command = append(command, "./services/queen", "./services/queenctl")
	}
	if _, err := run(ctx, v.root, command...); err != nil {
		return fmt.Errorf("build %s: %w", v.name, err)
	}
	return nil
}

// read returns a file of the source tree.
func (v version) read(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(v.root, path))
	require.NoError(t, err)
	return text
}

func TestEachLineNamesARelease(t *testing.T) {
	t.Parallel()
	released, err := parseReleases("# releases\n5 aaa 1234abc\n6 bbb v0.2.0\n\n# end\n")
	require.NoError(t, err)
	require.Equal(t, []version{{name: "1234abc", generation: 5}, {name: "v0.2.0", generation: 6}}, released)
	for _, list := range []string{"# none\n", "5 aaa 1234abc\n6 bbb\n"} {
		_, err = parseReleases(list)
		require.ErrorContains(t, err, "git revision")
	}
}

func TestAShallowCloneIsToldWhatToFetch(t *testing.T) {
	t.Parallel()
	origin, clone, cache := t.TempDir(), t.TempDir(), t.TempDir()
	git := func(dir string, args ...string) string {
		command := []string{"git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"}
		out, err := run(t.Context(), dir, append(command, args...)...)
		require.NoError(t, err)
		return out
	}
	git(origin, "init")
	for _, content := range []string{"released", "later"} {
		require.NoError(t, os.WriteFile(filepath.Join(origin, "file"), []byte(content), 0o644))
		git(origin, "add", "file")
		git(origin, "commit", "-m", content)
	}
	commit := git(origin, "rev-parse", "HEAD~")
	git(clone, "clone", "--depth=1", "file://"+origin, ".")

	_, err := export(t.Context(), clone, commit[:7], cache)
	require.ErrorContains(t, err, "git fetch --unshallow --tags")

	git(clone, "fetch", "--unshallow", "--tags")
	dir, err := export(t.Context(), clone, commit[:7], cache)
	require.NoError(t, err)
	require.Equal(t, filepath.Join(cache, commit), dir)
	require.Equal(t, "released", string(version{root: dir}.read(t, "file")))
}
