package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The limits keep the manual short enough to read.
const (
	maxReadmeLines = 129
	maxGuides      = 22
	maxGuideWords  = 45_000
	maxWords       = 55_000 // of all pages that are not generated
)

func TestReadmeIsShortAndLinksToEveryPage(t *testing.T) {
	t.Parallel()
	readme := string(concat(t, "README.md"))
	require.LessOrEqual(t, strings.Count(readme, "\n"), maxReadmeLines, "move details into docs/")
	for _, page := range manualPages(t)[1:] {
		if path.Dir(page) == "docs/reference/http-api" {
			page = "docs/reference/http-api/README.md" // which lists the others
		}
		if !strings.Contains(readme, "]("+page+")") {
			t.Errorf("README.md does not link to %s", page)
		}
	}
}

func TestManualIsShort(t *testing.T) {
	t.Parallel()
	var guides, guideWords, words int
	for _, page := range writtenPages(t)[1:] {
		n := len(strings.Fields(string(concat(t, page))))
		words += n
		if path.Dir(page) == "docs" {
			guides, guideWords = guides+1, guideWords+n
		}
	}
	require.LessOrEqual(t, guides, maxGuides)
	require.LessOrEqual(t, guideWords, maxGuideWords)
	require.LessOrEqual(t, words, maxWords)
}

func TestGuidesHaveAnExampleBeforeTheirFirstSection(t *testing.T) {
	t.Parallel()
	for _, page := range manualPages(t) {
		if path.Dir(page) == "docs" && page != tutorial {
			start, _, _ := strings.Cut(string(concat(t, page)), "\n## ")
			require.Contains(t, start, "\n```", page)
		}
	}
}

func TestOnlyTheUpgradePageNamesReleases(t *testing.T) {
	t.Parallel()
	release := regexp.MustCompile(`(?i)[^\d.]0\.[1-9]\.0\b|generation \d|(earlier|older) release`)
	require.Regexp(t, release, prose(t, "docs/upgrades.md"))
	for _, page := range manualPages(t) {
		if page != "docs/upgrades.md" {
			require.Empty(t, release.FindAllString(string(concat(t, page)), -1), page)
		}
	}
}

func TestChartAndComposeInstallTheNewestRelease(t *testing.T) {
	t.Parallel()
	newest := regexp.MustCompile(`\n## (\d\S+) - (\S+)\n`).FindStringSubmatch(prose(t, "CHANGELOG.md"))
	require.NotNil(t, newest)
	version, date := newest[1], newest[2]
	for file, text := range map[string]string{
		"charts/queen/Chart.yaml":               "\nversion: " + version + "\nappVersion: " + version + "\n",
		"charts/queen/CHANGELOG.md":             newest[0],
		"charts/queen/examples/cell-split.yaml": "queen-broker:" + version + "\n",
		"deploy/compose.yaml":                   "${QUEEN_VERSION:-" + version + "}",
		"deploy/env.example":                    "QUEEN_VERSION=" + version + "\n",
		"docs/upgrades.md":                      "| " + version + " | " + date + " |",
	} {
		require.Contains(t, string(concat(t, file)), text, file)
	}
}

func TestAddressesInCodeAndSettingsExist(t *testing.T) {
	t.Parallel()
	address := regexp.MustCompile(`(?:docs|deploy/runbooks)/[a-z/-]+\.md(?:#[a-z0-9-]+)?`)
	source := regexp.MustCompile(`\.(go|tsx?|py|sql|ya?ml|json|cfg|env|service|tpl|txt)$`)
	checked := 0
	for _, file := range repositoryFiles(t) {
		if !source.MatchString(file) || strings.HasSuffix(file, "_test.go") {
			continue
		}
		text, err := fs.ReadFile(os.DirFS(root), file)
		require.NoError(t, err)
		for _, found := range address.FindAll(text, -1) {
			requireTarget(t, file, string(found))
			checked++
		}
	}
	require.Positive(t, checked)
}
