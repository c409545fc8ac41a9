package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// module writes a Go module into a new folder and makes that the working directory.
func module(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("GOWORK", "off")
	require.NoError(t, os.WriteFile("go.mod", []byte("module example.com/app\ngo 1.26\n"), 0o644))
	for name, text := range files {
		require.NoError(t, writeFiles(filepath.Dir(name), file{filepath.Base(name), 0o644, []byte(text)}))
	}
}

// application is a program that prints its version and links one of two packages of a dependency.
func application() map[string]string {
	return map[string]string{
		"go.mod":  "module example.com/app\ngo 1.26\nrequire example.com/lib v1.0.0\nreplace example.com/lib => ./lib\n",
		"main.go": "package main\nimport _ \"example.com/lib/used\"\nvar version string\nfunc main() { print(version) }\n",
		"LICENSE": "own terms", "README.md": "readme", "CHANGELOG.md": "changes",
		"lib/go.mod": "module example.com/lib\n", "lib/used/a.go": "package used\n", "lib/unused/a.go": "package unused\n",
	}
}

func build(t *testing.T) (string, error) {
	t.Helper()
	out := t.TempDir()
	o, err := parse([]string{
		"-out", out, "-version", "1.2.3", "-created", "1700000000", "-ldflags", "-X main.version=v1.2.3",
		"-platforms", runtime.GOOS + "/" + runtime.GOARCH, "queen=.",
	})
	require.NoError(t, err)
	return out, run(t.Context(), o)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	require.NoError(t, err)
	return string(data)
}

func TestArchive(t *testing.T) {
	files := application()
	files["lib/LICENSE.txt"], files["lib/NOTICE"] = "terms of the module", "notice of the module"
	files["lib/used/COPYING"], files["lib/unused/COPYING"] = "terms of linked code", "terms of other code"
	files["page.go"] = "package main\nimport \"embed\"\n//go:embed dist\nvar dist embed.FS\n"
	files["dist/NOTICE.txt"] = "terms of bundled scripts"
	files["README.md"] = "[a](docs/a.md#b) ![c](docs/c.png) [d](#d) [e](https://example.com/e)"
	module(t, files)
	out, err := build(t)
	require.NoError(t, err)

	name := fmt.Sprintf("queen_1.2.3_%s_%s", runtime.GOOS, runtime.GOARCH)
	sums := read(t, out, "SHA256SUMS")
	require.Equal(t, fmt.Sprintf("%x  %s.tar.gz\n", sha256.Sum256([]byte(read(t, out, name+".tar.gz"))), name), sums)

	require.NoError(t, exec.Command("tar", "-xzf", filepath.Join(out, name+".tar.gz"), "-C", out).Run())
	version, err := exec.Command(filepath.Join(out, name, "queen")).CombinedOutput()
	require.NoError(t, err)
	require.Equal(t, "v1.2.3", string(version))
	require.Equal(t, "own terms", read(t, out, name, "LICENSE"))
	require.Equal(t, "[a](https://github.com/queenmq/queen/blob/v1.2.3/docs/a.md#b) "+
		"![c](https://github.com/queenmq/queen/raw/v1.2.3/docs/c.png) [d](#d) [e](https://example.com/e)", read(t, out, name, "README.md"))
	licenses := read(t, out, name, "THIRD_PARTY_LICENSES")
	for _, want := range []string{"example.com/lib v1.0.0", "terms of the module", "notice of the module", "terms of linked code", "terms of bundled scripts", "The Go Authors"} {
		require.Contains(t, licenses, want)
	}
	require.NotContains(t, licenses, "terms of other code")

	module(t, files)
	again, err := build(t)
	require.NoError(t, err)
	require.Equal(t, sums, read(t, again, "SHA256SUMS"), "a build in another folder gives the same bytes")
}

func TestDependencyWithoutALicenseIsAnError(t *testing.T) {
	module(t, application())
	_, err := build(t)
	require.ErrorContains(t, err, "example.com/lib has no licence file")
}

func TestBadArguments(t *testing.T) {
	for args, want := range map[string]string{
		"-version 1 -platforms linux/amd64 a=b":          "-out names no folder",
		"-out x -version a/b -platforms linux/amd64 a=b": `version "a/b"`,
		"-out x -version 1 -platforms linux/mips a=b":    `platform "linux/mips": allowed are linux/amd64`,
		"-out x -version 1 a=b":                          "no platform is named",
		"-out x -version 1 -platforms linux/amd64 a":     "NAME=PACKAGE is allowed",
		"-out x -version 1 -platforms linux/amd64":       "no program is named",
	} {
		_, err := parse(strings.Fields(args))
		require.ErrorContains(t, err, want)
	}
}
