package manual

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The READMEs of the libraries are also shown by their registries, so their links are absolute.
const repositoryURL = "https://github.com/queenmq/queen/blob/main/"

func TestLinksAndAnchorsResolve(t *testing.T) {
	t.Parallel()
	link := regexp.MustCompile(`\]\(([^)\s]+)\)`)
	checked := 0
	for _, file := range markdownFiles(t) {
		for _, match := range link.FindAllStringSubmatch(prose(t, file), -1) {
			target, inRepository := strings.CutPrefix(match[1], repositoryURL)
			switch {
			case inRepository:
			case strings.Contains(target, "://"):
				continue // Tests do not use the network.
			case strings.HasPrefix(target, "#"):
				target = file + target
			default:
				target = path.Join(path.Dir(file), target)
			}
			requireTarget(t, file, target)
			checked++
		}
	}
	require.Positive(t, checked)
}

// requireTarget requires that a file exists, and that it has the heading which follows a "#".
func requireTarget(t *testing.T, source, target string) {
	t.Helper()
	file, anchor, _ := strings.Cut(target, "#")
	if _, err := fs.Stat(os.DirFS(root), file); err != nil {
		t.Errorf("%s points to %s: %v", source, target, err)
	} else if anchor != "" && !slices.Contains(anchors(t, file), anchor) {
		t.Errorf("%s points to %s, but there is no such heading", source, target)
	}
}

// anchors returns the anchors that GitHub generates for the headings of a file.
func anchors(t *testing.T, file string) []string {
	t.Helper()
	punctuation := regexp.MustCompile(`[^\pL\pN_ -]`)
	var all []string
	seen := map[string]int{}
	for _, match := range regexp.MustCompile(`(?m)^#+ (.+)$`).FindAllStringSubmatch(prose(t, file), -1) {
		anchor := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")
		if n := seen[anchor]; n > 0 {
			all = append(all, anchor+"-"+strconv.Itoa(n))
		} else {
			all = append(all, anchor)
		}
		seen[anchor]++
	}
	return all
}

// A path may be relative to the repository or, as in the architecture page, to the
// broker's internal directory.
func TestNamedPathsExist(t *testing.T) {
	t.Parallel()
	const broker = "services/broker/internal"
	quotedPath := regexp.MustCompile("`(?:\\./)?([a-z.][\\w.-]*)(/[\\w./*-]*)`")
	repository := os.DirFS(root)
	checked := 0
	for _, file := range append(writtenPages(t), "CONTRIBUTING.md") {
		for _, match := range quotedPath.FindAllStringSubmatch(prose(t, file), -1) {
			name := path.Clean(match[1] + match[2])
			if _, err := fs.Stat(repository, path.Join(broker, match[1])); err == nil {
				name = path.Join(broker, name)
			} else if match[1] == ".bin" || match[1] == ".local" || match[1] == "queenmq" {
				continue // Make creates the first two, and the third starts the name of an image.
			}
			checked++
			found, err := fs.Glob(repository, name)
			require.NoError(t, err)
			if len(found) == 0 {
				t.Errorf("%s names %s, which does not exist", file, match[0])
			}
		}
	}
	require.Positive(t, checked)
}

func TestNamedMakeTargetsExist(t *testing.T) {
	t.Parallel()
	makefile, err := os.ReadFile(path.Join(root, "Makefile"))
	require.NoError(t, err)
	command := regexp.MustCompile("(?m)(?:^|`)make ([a-z][a-z0-9-]*)")
	for _, file := range markdownFiles(t) {
		for _, b := range readBlocks(t, file) {
			for _, match := range command.FindAllStringSubmatch(b.text, -1) {
				isCode := b.fenced || strings.HasPrefix(match[0], "`")
				if isCode && !strings.Contains(string(makefile), "\n"+match[1]+":") {
					t.Errorf("%s names make %s, which is not a target", file, match[1])
				}
			}
		}
	}
}

// go test succeeds if its -run pattern matches nothing, so a stale pattern would go unnoticed.
func TestDocumentedTestCommandsSelectTests(t *testing.T) {
	t.Parallel()
	command := regexp.MustCompile(`go test (?:-v )?\./(\S+) -run (\w+)`)
	for _, file := range markdownFiles(t) {
		for _, b := range readBlocks(t, file) {
			for _, match := range command.FindAllStringSubmatch(b.text, -1) {
				if !regexp.MustCompile(`func Test\w*` + match[2]).Match(concat(t, match[1]+"/*_test.go")) {
					t.Errorf("%s: %s selects no test", file, match[0])
				}
			}
		}
	}
}

func TestNamedSQLFunctionsExist(t *testing.T) {
	t.Parallel()
	procedures := string(concat(t, "sql/procedures/*.sql")) + string(concat(t, "sql/procedures/*/*.sql"))
	function := regexp.MustCompile("`(?:queen\\.)?([a-z]\\w+_v\\d)`")
	for _, file := range append(manualPages(t), "CONTRIBUTING.md") {
		for _, match := range function.FindAllStringSubmatch(prose(t, file), -1) {
			if !strings.Contains(procedures, "FUNCTION queen."+match[1]+"(") {
				t.Errorf("%s names the function %s, which does not exist", file, match[1])
			}
		}
	}
}

// concat returns the contents of all files of the repository that match a pattern.
func concat(t *testing.T, pattern string) []byte {
	t.Helper()
	files, err := fs.Glob(os.DirFS(root), pattern)
	require.NoError(t, err)
	var all []byte
	for _, file := range files {
		text, err := fs.ReadFile(os.DirFS(root), file)
		require.NoError(t, err)
		all = append(all, text...)
	}
	return all
}
