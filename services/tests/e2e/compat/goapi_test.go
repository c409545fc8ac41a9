package compat_test

import (
	"os"
	"path/filepath"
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

// goBreaks lists the incompatible changes of a module between two folders.
func goBreaks(t *testing.T, tool, module, before, after string) []string {
	t.Helper()
	exported := filepath.Join(t.TempDir(), "api")
	_, err := run(t.Context(), before, tool, "-m", "-w", exported, module)
	require.NoError(t, err)
	report, err := run(t.Context(), after, tool, "-m", "-incompatible", exported, module)
	require.NoError(t, err)
	var breaks []string
	for line := range strings.Lines(report) {
		if change := strings.TrimPrefix(strings.TrimSpace(line), "- "); !strings.HasPrefix(change, generationChange) {
			breaks = append(breaks, change)
		}
	}
	return breaks
}

// A released package can never be removed, so new shared code belongs in services/internal.
func TestPkgGainsNoPackage(t *testing.T) {
	t.Parallel()
	packages := func(t *testing.T, root string) []string {
		list, err := run(t.Context(), root, "go", "list", "-find", "-f",
			`{{if eq .Module.Path "github.com/queenmq/queen/pkg"}}{{.ImportPath}}{{end}}`, "./pkg/...")
		require.NoError(t, err)
		require.NotEmpty(t, list)
		return strings.Fields(list)
	}
	eachRelease(t, 6, func(t *testing.T, released version) {
		require.ElementsMatch(t, packages(t, released.root), packages(t, current.root), "put a new package in services/internal")
	})
}

func TestExportedGoNames(t *testing.T) {
	t.Parallel()
	tool := apidiff(t)
	for dir, since := range map[string]int{"pkg": 5, "sql": 5, "pkg/client": 6} {
		t.Run(dir, func(t *testing.T) {
			t.Parallel()
			eachRelease(t, since, func(t *testing.T, released version) {
				requireCompatible(t, goBreaks(t, tool, "github.com/queenmq/queen/"+dir, released.root, current.root))
			})
		})
	}

	t.Run("planted breaks are found", func(t *testing.T) {
		t.Parallel()
		module := func(source string) string {
			dir := t.TempDir()
			require.NoError(t, os.Mkdir(filepath.Join(dir, "schema"), 0o755))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module example.com/m\ngo 1.26\n"), 0o644))
			require.NoError(t, os.WriteFile(filepath.Join(dir, "schema", "schema.go"), []byte("package schema\n"+source), 0o644))
			return dir
		}
		before := module("const Generation, MinCompatible = 5, 4; func Gone() {}; func Changed(int) {}")
		after := module("const Generation, MinCompatible = 6, 5; func Added() {}; func Changed(string) {}")
		require.ElementsMatch(t, []string{
			"./schema.Changed: changed from func(int) to func(string)",
			"./schema.Gone: removed",
			"./schema.MinCompatible: value changed from 4 to 5",
		}, goBreaks(t, tool, "example.com/m", before, after))
	})
}
