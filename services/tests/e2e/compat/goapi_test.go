package compat_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// generationChange is the prefix of the one incompatible change that every release makes.
const generationChange = "./schema.Generation: value changed from "

// apidiff returns the binary of the tool, in the version that .tools/go.mod pins.
func apidiff(t *testing.T) string {
	t.Helper()
	path, err := run(t.Context(), filepath.Join(current.root, ".tools"), "env", "GOWORK=off", "go", "tool", "-n", "apidiff")
	require.NoError(t, err)
	return path
}

// goChanges lists the incompatible changes of a module between two folders, and the names that it has gained.
func goChanges(t *testing.T, tool, module, before, after string) (breaks, added []string) {
	t.Helper()
	exported := filepath.Join(t.TempDir(), "api")
	_, err := run(t.Context(), before, tool, "-m", "-w", exported, module)
	require.NoError(t, err)
	report, err := run(t.Context(), after, tool, "-m", exported, module)
	require.NoError(t, err)
	compatible := false
	for line := range strings.Lines(report) {
		change, isChange := strings.CutPrefix(strings.TrimSpace(line), "- ")
		name, isNew := strings.CutSuffix(change, ": added")
		switch {
		case !isChange:
			compatible = change == "Compatible changes:"
		case !compatible && !strings.HasPrefix(change, generationChange):
			breaks = append(breaks, change)
		case isNew && !strings.HasPrefix(name, "package ") && !inSDK(strings.TrimPrefix(name, "./")): // newPackages finds packages
			added = append(added, name)
		}
	}
	return breaks, added
}

// inSDK reports whether a folder or a qualified name, relative to pkg/, belongs to an SDK.
func inSDK(path string) bool {
	if end := strings.IndexAny(path, "/."); end >= 0 {
		path = path[:end]
	}
	return slices.Contains([]string{"client", "client-ts", "client-py"}, path)
}

// newPackages lists the Go packages outside the SDKs that only the second folder has. It reads the
// folders, because apidiff would not see a new module.
func newPackages(t *testing.T, before, after string) []string {
	t.Helper()
	packages := func(root string) (dirs []string) {
		require.NoError(t, fs.WalkDir(os.DirFS(root), ".", func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
			case entry.IsDir() && (inSDK(path) || entry.Name() == "testdata"):
				return fs.SkipDir
			case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") && !slices.Contains(dirs, filepath.Dir(path)):
				dirs = append(dirs, filepath.Dir(path))
			}
			return err
		}))
		require.NotEmpty(t, dirs)
		return dirs
	}
	return missing(packages(after), packages(before))
}

// plantModule writes a module with one file in each of some folders, and returns its own folder.
func plantModule(t *testing.T, sources map[string]string) string {
	t.Helper()
	root := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(root, "go.mod"), []byte("module example.com/m\ngo 1.26\n"), 0o644))
	for dir, source := range sources {
		require.NoError(t, os.MkdirAll(filepath.Join(root, dir), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(root, dir, "p.go"), []byte("package p\n"+source), 0o644))
	}
	return root
}

func TestExportedGoNames(t *testing.T) {
	t.Parallel()
	tool := apidiff(t)
	for dir, since := range map[string]int{"pkg": 5, "sql": 5, "pkg/client": 6} {
		t.Run(dir, func(t *testing.T) {
			t.Parallel()
			eachRelease(t, since, func(t *testing.T, released version) {
				breaks, added := goChanges(t, tool, "github.com/queenmq/queen/"+dir, released.root, current.root)
				requireCompatible(t, breaks)
				if dir == "pkg" && released.name == releases[len(releases)-1].name {
					added = append(added, newPackages(t, filepath.Join(released.root, dir), filepath.Join(current.root, dir))...)
					require.Empty(t, added, "a released name can never be removed, so put new code in an internal package of the services")
				}
			})
		})
	}

	t.Run("planted names are found", func(t *testing.T) {
		t.Parallel()
		const kept = "type I interface{ m() }; func New() *hidden { return nil }; type hidden struct{}; "
		before := plantModule(t, map[string]string{"store": kept + "type T struct{}", "client": ""})
		after := plantModule(t, map[string]string{
			"store": kept + `type T struct{ Field, field int }; func (*T) Method() {}; func (*hidden) Reachable() {}
				func Function() {}; type Type int; const Constant = 1; var Variable, variable int`,
			"fresh": "", "clients": "", "store/internal/deep": "",
			"client": "func Allowed() {}", "client/more": "", "client-ts": "", "client-py/tools": "",
		})
		breaks, added := goChanges(t, tool, "example.com/m", before, after)
		require.Empty(t, breaks)
		require.ElementsMatch(t, []string{
			"./store.T.Field", "./store.(*T).Method", "./store.(*hidden).Reachable", "./store.Function", "./store.Type", "./store.Constant", "./store.Variable",
		}, added)
		require.ElementsMatch(t, []string{"fresh", "clients", "store/internal/deep"}, newPackages(t, before, after))
	})

	t.Run("planted breaks are found", func(t *testing.T) {
		t.Parallel()
		before := plantModule(t, map[string]string{"schema": "const Generation, MinCompatible = 5, 4; func Gone() {}; func Changed(int) {}"})
		after := plantModule(t, map[string]string{"schema": "const Generation, MinCompatible = 6, 5; func Added() {}; func Changed(string) {}"})
		breaks, _ := goChanges(t, tool, "example.com/m", before, after)
		require.ElementsMatch(t, []string{
			"./schema.Changed: changed from func(int) to func(string)",
			"./schema.Gone: removed",
			"./schema.MinCompatible: value changed from 4 to 5",
		}, breaks)
	})
}
