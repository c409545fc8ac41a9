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
const releasesFile = "pkg/schema/testdata/released.txt"

// version is a source tree and the binaries built from it.
type version struct {
	harness.Binaries
	name string
	root string
}

// buildVersions builds the last release and the working tree. Both keep their binaries
// between runs, so that go build links only what has changed.
func buildVersions(ctx context.Context) (release, tree version, err error) {
	workspace, err := run(ctx, ".", "go", "env", "GOWORK")
	if err != nil {
		return release, tree, err
	}
	if !filepath.IsAbs(workspace) {
		return release, tree, errors.New("the tests need the workspace: unset GOWORK")
	}
	root := filepath.Dir(workspace)
	releases, err := os.ReadFile(filepath.Join(root, releasesFile))
	if err != nil {
		return release, tree, err
	}
	revision, err := lastRelease(string(releases))
	if err != nil {
		return release, tree, err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = filepath.Join(root, ".bin")
	}
	dir, err := export(ctx, root, revision, filepath.Join(cache, "queen", "released"))
	if err != nil {
		return release, tree, err
	}
	release = version{harness.Binaries(filepath.Join(dir, ".bin")), "release " + revision, dir}
	tree = version{harness.Binaries(filepath.Join(root, ".bin", "compat")), "the working tree", root}
	return release, tree, errors.Join(release.build(ctx), tree.build(ctx))
}

// lastRelease returns the git revision in the last line of the list of releases.
func lastRelease(releases string) (string, error) {
	var last []string
	for line := range strings.Lines(releases) {
		if fields := strings.Fields(line); len(fields) > 0 && !strings.HasPrefix(line, "#") {
			last = fields
		}
	}
	if len(last) != 3 {
		return "", fmt.Errorf("the last line of %s must hold a generation, a fingerprint and a git revision, not %q", releasesFile, last)
	}
	return last[2], nil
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

// build passes neither -trimpath nor -race, so that both versions share the compiled
// dependencies with the other tests.
func (v version) build(ctx context.Context) error {
	command := []string{"go", "build", "-buildvcs=false", "-ldflags=-w", "-o", string(v.Binaries) + "/", "./services/queen"}
	for _, service := range services {
		command = append(command, "./services/"+service)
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

func TestTheLastLineNamesTheRelease(t *testing.T) {
	t.Parallel()
	revision, err := lastRelease("# releases\n5 aaa 1234abc\n6 bbb v0.2.0\n\n# end\n")
	require.NoError(t, err)
	require.Equal(t, "v0.2.0", revision)
	for _, releases := range []string{"# none\n", "5 aaa 1234abc\n6 bbb\n"} {
		_, err = lastRelease(releases)
		require.ErrorContains(t, err, "a git revision")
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
