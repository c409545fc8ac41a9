package main

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPackagedDocumentsLinkToFilesOfTheRepository(t *testing.T) {
	inRepository := regexp.MustCompile(`^` + repository + `/(?:blob|raw)/v1\.2\.3/([^#]+)`)
	for name, folder := range map[string]string{"README.md": "", "CHANGELOG.md": "", "queen/README.md": path.Dir(chartSource)} {
		files := []file{{name: name, data: []byte(read(t, "../..", folder, name))}}
		linkToRepository(files, folder, "1.2.3")
		require.Contains(t, string(files[0].data), repository+"/blob/v1.2.3/docs/", name)
		for _, rest := range strings.Split(string(files[0].data), "](")[1:] {
			target, _, _ := strings.Cut(rest, ")")
			require.Regexp(t, `^(#|https?://)`, target, name)
			if m := inRepository.FindStringSubmatch(target); m != nil {
				_, err := os.Stat(path.Join("../..", m[1]))
				require.NoError(t, err, name)
			}
		}
	}
}

func TestRevisionOf(t *testing.T) {
	for version, want := range map[string]string{
		"1.2.3": "v1.2.3", "1.2.3-rc.1": "v1.2.3-rc.1", "1.2.3-dirty": "v1.2.3",
		"1.2.3-4-g7a14fc4": "7a14fc4", "7a14fc4-dirty": "7a14fc4", "devel": "main",
	} {
		require.Equal(t, want, revisionOf(version), version)
	}
}
