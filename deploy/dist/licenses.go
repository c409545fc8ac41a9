package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// bundleNotice is the file in which the dashboard's build lists the licences of what it bundles.
const bundleNotice = "NOTICE.txt"

// goPackage is the part of `go list -json` that this module reads.
type goPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	EmbedFiles      []string
	ImportMap       map[string]string
	Module          *goModule // nil in the standard library
}

type goModule struct {
	Path, Version, Dir string
	Main               bool // a module of the workspace
}

// linkedPackages returns the packages of the programs for a platform, each after its imports.
func linkedPackages(ctx context.Context, o options, p platform) ([]goPackage, error) {
	args := []string{"list", "-deps", "-buildvcs=false", "-tags=" + o.tags, "-json=ImportPath,Dir,GoFiles,EmbedFiles,ImportMap,Module"}
	for _, prog := range o.programs {
		args = append(args, prog.pkg)
	}
	out, err := output(goCommand(ctx, p, args...))
	if err != nil {
		return nil, err
	}
	var packages []goPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var pkg goPackage
		if err := decoder.Decode(&pkg); err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
		}
		packages = append(packages, pkg)
	}
	return packages, nil
}

// thirdPartyLicenses returns the licences and notices of Go, of every linked module and of the
// dashboard's npm packages as one text.
func thirdPartyLicenses(ctx context.Context, o options, p platform) ([]byte, error) {
	packages, err := linkedPackages(ctx, o, p)
	if err != nil {
		return nil, err
	}
	out, err := output(goCommand(ctx, p, "env", "GOVERSION", "GOROOT"))
	if err != nil {
		return nil, err
	}
	version, root, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	if _, err := os.Stat(filepath.Join(root, "LICENSE")); err != nil && filepath.Base(root) == "libexec" {
		root = filepath.Dir(root) // Homebrew keeps Go's licence above GOROOT
	}
	return licenseText(packages, goModule{Path: "Go runtime and standard library", Version: version, Dir: root})
}

// licenseText joins the licence files in the folder of each package and in the folders above it,
// because a module may contain copied code under another licence. A module without one is an error.
func licenseText(packages []goPackage, std goModule) ([]byte, error) {
	folders := map[goModule]map[string]bool{}
	for _, pkg := range packages {
		module := std
		if pkg.Module != nil {
			module = *pkg.Module
		}
		if module.Main {
			continue
		}
		if folders[module] == nil {
			folders[module] = map[string]bool{".": true}
		}
		dir, err := filepath.Rel(module.Dir, pkg.Dir)
		if err != nil {
			return nil, err
		}
		for ; dir != "."; dir = filepath.Dir(dir) {
			folders[module][dir] = true
		}
	}
	text := []byte("Queen's programs contain the following software, under the licences below.\n")
	rule := strings.Repeat("=", 80)
	for _, module := range slices.SortedFunc(maps.Keys(folders), func(a, b goModule) int { return strings.Compare(a.Path, b.Path) }) {
		names, err := licenseFiles(module.Dir, slices.Sorted(maps.Keys(folders[module])))
		if err != nil {
			return nil, err
		}
		if len(names) == 0 {
			return nil, fmt.Errorf("%s has no licence file in %s", module.Path, module.Dir)
		}
		for _, name := range names {
			data, err := os.ReadFile(filepath.Join(module.Dir, name))
			if err != nil {
				return nil, err
			}
			text = fmt.Appendf(text, "\n%s\n%s %s: %s\n%s\n\n%s\n", rule, module.Path, module.Version, name, rule, bytes.TrimRight(data, "\r\n"))
		}
	}
	for _, pkg := range packages {
		for _, name := range pkg.EmbedFiles {
			if pkg.Module == nil || !pkg.Module.Main || path.Base(name) != bundleNotice {
				continue
			}
			data, err := os.ReadFile(filepath.Join(pkg.Dir, name))
			if err != nil {
				return nil, err
			}
			text = fmt.Appendf(text, "\n%s\nSoftware embedded in %s\n%s\n\n%s\n", rule, pkg.ImportPath, rule, bytes.TrimRight(data, "\r\n"))
		}
	}
	return text, nil
}

// licenseFiles returns the licence files in the given folders, relative to root.
func licenseFiles(root string, folders []string) ([]string, error) {
	license := regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying|copyright|notice|patents)\b`)
	var names []string
	for _, folder := range folders {
		entries, err := os.ReadDir(filepath.Join(root, folder))
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if !e.IsDir() && license.MatchString(e.Name()) && filepath.Ext(e.Name()) != ".go" {
				names = append(names, filepath.Join(folder, e.Name()))
			}
		}
	}
	return names, nil
}
