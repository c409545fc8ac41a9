package main

import (
	"path"
	"regexp"
	"strings"
)

const repository = "https://github.com/queenmq/queen"

// linkToRepository rewrites the relative links of the Markdown files, whose targets are not
// packaged, to the repository at the version's tag or commit. The files' names are relative to folder.
func linkToRepository(files []file, folder, version string) {
	link := regexp.MustCompile(`(!\[[^\]]*)?\]\(([^)\s#:]+)(#[^)\s]*)?\)`)
	for i, f := range files {
		if path.Ext(f.name) != ".md" {
			continue
		}
		files[i].data = []byte(link.ReplaceAllStringFunc(string(f.data), func(text string) string {
			m := link.FindStringSubmatch(text)
			image, target, anchor := m[1], path.Join(folder, path.Dir(f.name), m[2]), m[3]
			view := "blob" // GitHub redirects this to the listing of a folder.
			if image != "" {
				view = "raw"
			}
			return image + "](" + repository + "/" + path.Join(view, revisionOf(version), target) + anchor + ")"
		}))
	}
}

// revisionOf returns the commit or tag in the output of `git describe`, which lacks its leading v.
// For any other version it returns the main branch.
func revisionOf(version string) string {
	version = strings.TrimSuffix(version, "-dirty")
	if m := regexp.MustCompile(`(?:^|-\d+-g)([0-9a-f]{7,})$`).FindStringSubmatch(version); m != nil {
		return m[1]
	}
	if regexp.MustCompile(`^\d+\.\d+\.\d+`).MatchString(version) {
		return "v" + version
	}
	return "main"
}
