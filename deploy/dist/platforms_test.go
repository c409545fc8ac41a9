package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// Compiling for another system takes minutes with a cold cache. Type-checking takes seconds, and it
// finds the same mistakes, such as a system call that does not exist there.
func TestProgramsTypeCheckOnOtherSystems(t *testing.T) {
	t.Chdir("../..")
	t.Setenv("GOWORK", "")
	portable := []program{{pkg: "./services/broker"}, {pkg: "./services/maintainer"}, {pkg: "./services/sweeper"}, {pkg: "./services/queenctl"}}
	require.Empty(t, typeErrors(t, platform{"windows", "amd64"}, portable...))
	require.Empty(t, typeErrors(t, platform{"darwin", "arm64"}, append(portable, program{pkg: "./services/queen"})...))
}

func TestTypeCheckFindsAMissingSystemCall(t *testing.T) {
	module(t, map[string]string{"main.go": "package main\nimport \"syscall\"\nfunc main() { _ = syscall.Getrusage(0, nil) }\n"})
	require.Empty(t, typeErrors(t, platform{"darwin", "arm64"}, program{pkg: "."}))
	errs := typeErrors(t, platform{"windows", "amd64"}, program{pkg: "."})
	require.Len(t, errs, 1)
	require.ErrorContains(t, errs[0], "undefined: syscall.Getrusage")
}

type importer func(path string) *types.Package

func (i importer) Import(path string) (*types.Package, error) { return i(path), nil }

// typeErrors type-checks the programs from source. It skips the function bodies of dependencies.
func typeErrors(t *testing.T, p platform, programs ...program) []error {
	t.Helper()
	packages, err := linkedPackages(t.Context(), options{tags: "grpcnotrace", programs: programs}, p)
	require.NoError(t, err)
	var errs []error
	positions := token.NewFileSet()
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, pkg := range packages {
		if checked[pkg.ImportPath] != nil {
			continue
		}
		var files []*ast.File
		for _, name := range pkg.GoFiles {
			f, err := parser.ParseFile(positions, filepath.Join(pkg.Dir, name), nil, parser.SkipObjectResolution)
			require.NoError(t, err)
			files = append(files, f)
		}
		config := types.Config{
			IgnoreFuncBodies: pkg.Module == nil || !pkg.Module.Main,
			Sizes:            types.SizesFor("gc", p.arch),
			Error:            func(err error) { errs = append(errs, err) },
			Importer: importer(func(path string) *types.Package {
				if vendored, ok := pkg.ImportMap[path]; ok {
					path = vendored
				}
				return checked[path]
			}),
		}
		checked[pkg.ImportPath], _ = config.Check(pkg.ImportPath, positions, files, nil) // Error has collected the errors
	}
	return errs
}
