package schema

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// readmeRows returns the cells, without backquotes, of the table under a heading of sql/README.md.
func readmeRows(t *testing.T, heading string) (rows [][]string) {
	t.Helper()
	text, err := os.ReadFile("../../../sql/README.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(text), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for line := range strings.Lines(section) {
		if strings.HasPrefix(line, "| `") {
			rows = append(rows, strings.Split(strings.Trim(strings.ReplaceAll(line, "`", ""), "| \n"), " | "))
		}
	}
	require.NotEmpty(t, rows, heading)
	return rows
}

// createdIn maps each object of a kind, named without "queen.", to the file that creates it.
func createdIn(t *testing.T, form *regexp.Regexp) map[string]string {
	t.Helper()
	found := map[string]string{}
	for _, f := range filesIn(t, "") {
		for _, statement := range split(f.text) {
			if m := form.FindStringSubmatch(statement); m != nil {
				found[strings.TrimPrefix(m[1], "queen.")] = f.name
			}
		}
	}
	return found
}

func TestReadmeListsTheSubjects(t *testing.T) {
	t.Parallel()
	entries, err := os.ReadDir("../../../sql/procedures")
	require.NoError(t, err)
	var subjects, listed []string
	for _, e := range entries {
		subjects = append(subjects, strings.TrimSuffix(e.Name(), ".sql"))
	}
	for _, row := range readmeRows(t, "Procedures") {
		listed = append(listed, row[0])
	}
	require.Equal(t, subjects, listed)
}

func TestReadmeNamesTheFilesOfTablesAndPublicFunctions(t *testing.T) {
	t.Parallel()
	listed := map[string]string{"schema_files": "schema.sql"}
	for _, row := range readmeRows(t, "Tables") {
		for table := range strings.SplitSeq(row[1], ", ") {
			listed[table] = "tables/" + row[0]
		}
	}
	require.Equal(t, createdIn(t, regexp.MustCompile(`^CREATE TABLE IF NOT EXISTS (\S+)`)), listed)
	functions := createdIn(t, functionForm)
	for _, row := range readmeRows(t, "Public functions") {
		require.Equal(t, functions[row[0]], "procedures/"+row[1], row[0])
	}
}

// sqlTexts returns the definition of each function, and the other statements that may call one. Each is one line, without comments.
func sqlTexts(t *testing.T) (functions map[string]string, statements []string) {
	t.Helper()
	comment := regexp.MustCompile(`(?m)(^| )-- .*`)
	functions = map[string]string{}
	for _, f := range filesIn(t, "") {
		for _, statement := range split(f.text) {
			statement = strings.Join(strings.Fields(comment.ReplaceAllString(statement, "")), " ")
			if m := functionForm.FindStringSubmatch(statement); m != nil {
				functions[m[1]] = statement
			} else if !strings.HasPrefix(statement, "DROP") {
				statements = append(statements, statement)
			}
		}
	}
	return functions, statements
}

// goTexts returns, without comment lines, the Go code through which the services run SQL.
func goTexts(t *testing.T) (texts []string) {
	t.Helper()
	comment := regexp.MustCompile(`(?m)^\s*//.*`)
	sqlPackages := regexp.MustCompile(`^\.\./(pgdb|schema|store)/`)
	for _, pattern := range []string{
		"../*/*.go", "../../*/internal/*/*.go", "../../*/internal/*/*/*.go",
	} {
		paths, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, path := range paths {
			text, err := os.ReadFile(path)
			require.NoError(t, err)
			runsSQL := sqlPackages.MatchString(path) || strings.HasPrefix(filepath.Base(path), "store") || strings.Contains(string(text), `/sqlcall"`)
			if runsSQL && !strings.HasSuffix(path, "_test.go") {
				texts = append(texts, comment.ReplaceAllString(string(text), ""))
			}
		}
	}
	return texts
}

// requiredFunctions returns the functions of testdata/required.txt.
func requiredFunctions(t *testing.T) (names []string) {
	t.Helper()
	text, err := os.ReadFile("testdata/required.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if name, ok := strings.CutPrefix(line, "function "); ok {
			names = append(names, name)
		}
	}
	return names
}

func TestEveryFunctionHasACaller(t *testing.T) {
	t.Parallel()
	functions, callers := sqlTexts(t)
	callers = slices.Concat(callers, goTexts(t), requiredFunctions(t))
	for _, row := range readmeRows(t, "Public functions") {
		callers = append(callers, "queen."+row[0])
	}
	reference := regexp.MustCompile(`queen\.\w+`)
	used := map[string]bool{}
	for ; len(callers) > 0; callers = callers[1:] {
		for _, name := range reference.FindAllString(callers[0], -1) {
			if !used[name] {
				used[name] = true
				callers = append(callers, functions[name])
			}
		}
	}
	for name, file := range createdIn(t, functionForm) {
		if !used["queen."+name] && file != "procedures/099_previous.sql" {
			t.Errorf("%s in %s has no caller: see \"Removing a function\" in sql/README.md", name, file)
		}
	}
}
