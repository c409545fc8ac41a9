// Package pin writes and checks the versions at which Queen's modules require each other.
//
// `go install` rejects a module with replace directives, and `go get` ignores them. A module that
// is used outside the checkout must therefore require its siblings at a commit that exists: the
// pinned commit. In the checkout, go.work replaces that version by the working tree.
package pin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Prefix is the start of all of Queen's module paths.
const Prefix = "github.com/queenmq/queen/"

// installable returns the modules for `go install`.
func installable() []string { return []string{"services/queen", "services/queenctl"} }

// published returns the modules that others install or import and that have siblings. The SDK has none.
func published() []string { return append(installable(), "pkg") }

type module struct{ Path, Version string }

// moduleFile is the part of a go.mod or go.work file that matters here.
type moduleFile struct {
	Use     []struct{ DiskPath string }
	Require []module
	Replace []struct{ Old module }
}

// read parses go.mod or go.work in dir. The kind is "mod" or "work".
func read(ctx context.Context, dir, kind string) (moduleFile, error) {
	var file moduleFile
	text, err := run(ctx, dir, nil, "go", kind, "edit", "-json", "go."+kind)
	if err != nil {
		return file, err
	}
	return file, json.Unmarshal([]byte(text), &file)
}

func (f moduleFile) siblings() []module {
	return slices.DeleteFunc(slices.Clone(f.Require), func(m module) bool { return !strings.HasPrefix(m.Path, Prefix) })
}

// Write pins the checkout in root to its last commit, and returns that commit's pseudo-version.
func Write(ctx context.Context, root string) (string, error) {
	changed, err := run(ctx, root, nil, "git", "status", "--porcelain")
	if err != nil {
		return "", err
	}
	if changed != "" {
		return "", errors.New("commit these changes first, because the pin would leave them out:\n" + changed)
	}
	head, err := run(ctx, root, []string{"TZ=UTC"}, "git", "log", "-1", "--no-show-signature", "--date=format-local:%Y%m%d%H%M%S", "--format=%cd-%H")
	if err != nil {
		return "", err
	}
	version := "v0.0.0-" + head[:len("yyyymmddhhmmss-")+12]

	mirror, err := os.MkdirTemp("", "queen-pin-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(mirror) }()
	env, err := Mirror(ctx, root, mirror)
	if err != nil {
		return "", err
	}
	return version, write(ctx, root, version, env)
}

func write(ctx context.Context, root, version string, env []string) error {
	work, err := read(ctx, root, "work")
	if err != nil {
		return err
	}
	workEdit := []string{"work", "edit"}
	for _, r := range work.Replace {
		if strings.HasPrefix(r.Old.Path, Prefix) {
			workEdit = append(workEdit, "-dropreplace="+r.Old.Path+"@"+r.Old.Version)
		}
	}
	for _, dir := range published() {
		file, err := read(ctx, filepath.Join(root, dir), "mod")
		if err != nil {
			return err
		}
		for _, m := range file.siblings() {
			if _, err := run(ctx, filepath.Join(root, dir), env, "go", "mod", "edit", "-require="+m.Path+"@"+version); err != nil {
				return err
			}
			workEdit = append(workEdit, "-replace="+m.Path+"@"+version+"=./"+strings.TrimPrefix(m.Path, Prefix))
		}
	}
	// Tidying records the checksums, and raises the requirements of modules that depend on pkg.
	for _, use := range work.Use {
		if _, err := run(ctx, filepath.Join(root, use.DiskPath), env, "go", "mod", "tidy"); err != nil {
			return err
		}
	}
	_, err = run(ctx, root, nil, "go", append(workEdit, "go.work")...)
	return err
}

// Check returns an error unless every installable module is pinned to a commit that is in the history
// of the checkout and contains the whole changelog. Otherwise an installed binary would lack changes
// that the changelog announces.
func Check(ctx context.Context, root string) error {
	for _, dir := range installable() {
		if err := check(ctx, root, dir); err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
	}
	return nil
}

func check(ctx context.Context, root, dir string) error {
	file, err := read(ctx, filepath.Join(root, dir), "mod")
	if err != nil {
		return err
	}
	if len(file.Replace) > 0 {
		return fmt.Errorf("go.mod replaces %s, which go install rejects; remove the directive and run make pin", file.Replace[0].Old.Path)
	}
	for _, m := range file.siblings() {
		commit := m.Version[strings.LastIndex(m.Version, "-")+1:]
		if _, err := run(ctx, root, nil, "git", "merge-base", "--is-ancestor", commit, "HEAD"); err != nil {
			return fmt.Errorf("%s is pinned to %s, which is not in this history; run make pin, or git fetch --unshallow in a shallow clone", m.Path, commit)
		}
		newer, err := run(ctx, root, nil, "git", "diff", "--name-only", commit, "--", "CHANGELOG.md")
		if err != nil {
			return err
		}
		if newer != "" {
			return fmt.Errorf("%s is pinned to %s, which is older than the newest entry of CHANGELOG.md; commit your work, run make pin, and commit its changes", m.Path, commit)
		}
	}
	return nil
}
