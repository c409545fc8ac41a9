package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// inspectServices visits the syntax of all Go code of the three services, without its tests.
func inspectServices(visit func(file string, n ast.Node)) error {
	for _, folder := range []string{"services/internal", "services/broker", "services/maintainer", "services/sweeper"} {
		err := filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && (slices.Contains([]string{"web", "testdata"}, entry.Name()) || strings.HasPrefix(entry.Name(), "client")):
				return fs.SkipDir
			case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
				return nil
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Inspect(file, func(n ast.Node) bool { visit(filepath.ToSlash(path), n); return true })
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// literal returns the value of a string literal, or the literals of a sum that begins with one.
func literal(e ast.Expr) (string, bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(e.Value)
		return text, err == nil && e.Kind == token.STRING
	case *ast.BinaryExpr:
		left, ok := literal(e.X)
		right, _ := literal(e.Y)
		return left + right, ok
	}
	return "", false
}
