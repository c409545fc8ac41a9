package manual

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
	"github.com/queenmq/queen/services/tests/internal/process"
)

const (
	tutorial = "docs/tutorial.md"
	// stepTimeout only ends a test that would otherwise hang.
	stepTimeout = 3 * time.Minute
)

// The first "sh" block starts Queen. The others run in one shell, apart from those of the other
// languages, and each must print the "text" block that follows it.
func TestTutorialPrintsTheOutputShown(t *testing.T) {
	t.Parallel()
	needPrograms(t, "bash", "curl", "psql")
	blocks := readBlocks(t, tutorial)
	first := slices.IndexFunc(blocks, func(b block) bool { return b.language == "sh" })
	for _, language := range []string{"ts", "python", "go"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			w := newWorkspace(t)
			installWorker(t, w.dir, w.url, language, "billing", codeByLanguage(t, tutorial)[language][0])
			databaseURL := w.startQueen(t, blocks[first].text)
			local := strings.NewReplacer("DATABASE_URL", databaseURL, "node billing.ts", "node billing.js")
			shell := w.startShell(t)
			for i, b := range blocks {
				if i <= first || b.language != "sh" {
					continue
				}
				where, commands := fmt.Sprintf("%s:%d", tutorial, b.line), local.Replace(b.text)
				if program := blocks[i-1]; program.fenced {
					// The first line installs the library from its registry, which installWorker has replaced.
					if _, function, _ := strings.Cut(commands, "\n"); program.language == language {
						shell.run(t, where, function, "")
					}
					continue
				}
				require.Equal(t, "text", blocks[i+1].language, where)
				shell.run(t, where, commands, blocks[i+1].text)
			}
			require.Contains(t, w.get(t, "/"), "<title>Queen")
		})
	}
}

// bySubject groups lines by the text before their colon, which for a worker is the
// partition. Queen promises an order only within that.
func bySubject(text string) map[string][]string {
	lines := map[string][]string{}
	for line := range strings.Lines(text) {
		subject, rest, _ := strings.Cut(line, ":")
		lines[subject] = append(lines[subject], rest)
	}
	return lines
}

// workspace is the folder and the environment in which the tutorial's commands run.
type workspace struct {
	dir, url string
	env      []string
}

func newWorkspace(t *testing.T) *workspace {
	t.Helper()
	// Under root, PostgreSQL runs as another user, who could not enter t.TempDir.
	dir, err := os.MkdirTemp("", "queen-tutorial-") //nolint:usetesting // See above.
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	require.NoError(t, os.Chmod(dir, 0o755))

	port := freeport.For(t)
	w := &workspace{dir: dir, url: "http://" + freeport.Address(port)}
	w.env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "HOME=" + dir, "QUEEN_SERVER=" + w.url, fmt.Sprint("PORT=", port)}
	for _, variable := range []string{"OPS_PORT", "MAINTAINER_OPS_PORT", "SWEEPER_OPS_PORT", "MESH_PORT", "SWEEPER_MESH_PORT"} {
		w.env = append(w.env, fmt.Sprint(variable, "=", freeport.For(t)))
	}
	return w
}

// startQueen builds the programs that the commands install, from the checkout. It then runs the
// last command until the test ends, and returns the URL of PostgreSQL.
func (w *workspace) startQueen(t *testing.T, commands string) string {
	t.Helper()
	install := regexp.MustCompile(`go install (\S+/(\w+))@latest\n`)
	for _, m := range install.FindAllStringSubmatch(commands, -1) {
		require.NoError(t, process.Build(t.Context(), root, m[1], filepath.Join(w.dir, m[2]), "-ldflags=-w"))
	}
	output := newTranscript(t)
	queen, err := process.StartAs(nil, w.dir, "bash", w.env, output.File, "-c", "exec "+install.ReplaceAllString(commands, ""))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, queen.Stop()) })
	harness.Eventually(t, stepTimeout, "Queen is ready", func() bool { return strings.Contains(output.text(t), "Queen is ready") })
	database := regexp.MustCompile(`PostgreSQL is up at (\S+),`).FindStringSubmatch(output.text(t))
	require.NotNil(t, database)
	return database[1]
}

// startShell starts a shell that exits when a command fails.
func (w *workspace) startShell(t *testing.T) *runningShell {
	t.Helper()
	output := newTranscript(t)
	shell := exec.Command("bash", "-e")
	// The page does not show the SDK's log, which goes to standard error.
	shell.Dir, shell.Env, shell.Stdout, shell.Stderr = w.dir, w.env, output.File, t.Output()
	shell.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := shell.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, shell.Start())
	t.Cleanup(func() {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGKILL) // The group includes the background jobs.
		_ = shell.Wait()
	})
	return &runningShell{input: input, output: output}
}

// runningShell runs the commands of one page.
type runningShell struct {
	input  io.Writer
	output transcript
	want   string // what all commands so far must have printed
}

// run enters commands, and waits until they or the background jobs have printed the given lines.
func (s *runningShell) run(t *testing.T, where, commands, lines string) {
	t.Helper()
	_, err := io.WriteString(s.input, commands)
	require.NoError(t, err, where)
	s.want += lines
	harness.Eventually(t, stepTimeout, where+" prints its lines", func() bool {
		return strings.Count(s.output.text(t), "\n") >= strings.Count(s.want, "\n")
	})
	require.Equal(t, bySubject(s.want), bySubject(s.output.text(t)), where)
}

func (w *workspace) get(t *testing.T, path string) string {
	t.Helper()
	return runExample(t, path, "curl -s "+address+path, w.url, w.dir)
}

// transcript is a file that collects the output of running processes. A failed test logs it.
type transcript struct{ *os.File }

func newTranscript(t *testing.T) transcript {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	require.NoError(t, err)
	output := transcript{file}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(output.text(t))
		}
		_ = file.Close()
	})
	return output
}

func (o transcript) text(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(o.Name())
	require.NoError(t, err)
	return string(text)
}
