package manual

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// address is the broker's address in the examples.
const address = "localhost:6632"

// prelude makes an example fail on an HTTP error, and keeps curl from using a proxy or
// the user's configuration file.
const prelude = `set -euo pipefail
curl() { command curl -q --noproxy '*' --show-error --fail-with-body --max-time 120 "$@"; }
`

var callsQueen = regexp.MustCompile(`(?m)curl |^queenctl `)

func TestExamplesReturnTheResponsesShown(t *testing.T) {
	t.Parallel()
	needPrograms(t, "bash", "curl", "jq")
	url := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1, Env: []string{harness.BuiltInDefaults}}).URL
	dir := t.TempDir()
	compared := 0
	for _, page := range writtenPages(t) {
		if page == webhooksPage || page == tutorial {
			continue // They have tests of their own.
		}
		blocks := readBlocks(t, page)
		for i, b := range blocks {
			if b.language != "sh" || !callsQueen.MatchString(b.text) {
				continue
			}
			where := fmt.Sprintf("%s:%d", page, b.line)
			output := runExample(t, where, b.text, url, dir)
			if i+1 == len(blocks) || blocks[i+1].language != "json" {
				// Queen reports some failures with a 2xx status.
				require.NotRegexp(t, `"(success|ok)": ?false|"status": ?"failed"`, output, where)
				continue
			}
			compared++
			if want, got := normalize(t, where, blocks[i+1].text), normalize(t, where, output); want != got {
				t.Errorf("%s shows\n%s\nbut the command printed\n%s", where, want, got)
			}
		}
	}
	require.Positive(t, compared)
}

// needPrograms skips the test if a program is missing. In CI it fails the test instead.
func needPrograms(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		_, err := exec.LookPath(program)
		if err != nil && os.Getenv("CI") == "" {
			t.Skipf("the test needs %s", program)
		}
		require.NoError(t, err)
	}
}

// runExample runs a script in dir against the broker at url, and returns its output.
func runExample(t *testing.T, where, script, url, dir string) string {
	t.Helper()
	require.Equal(t, strings.Count(script, "curl "), strings.Count(script, address),
		"%s: every curl command must call %s", where, address)
	cmd := exec.CommandContext(t.Context(), "bash", "-c", prelude+strings.ReplaceAll(script, address, strings.TrimPrefix(url, "http://")))
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + filepath.Dir(harness.Queenctl(t)) + ":" + os.Getenv("PATH"), "HOME=" + dir, "QUEEN_SERVER=" + url}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	require.NoError(t, err, "%s: %s%s", where, output, &stderr)
	return string(output)
}

// normalize rewrites a sequence of JSON values with sorted fields, one value per line,
// and replaces the parts that differ between runs.
func normalize(t *testing.T, where, text string) string {
	t.Helper()
	var lines []byte
	for decoder := json.NewDecoder(strings.NewReader(text)); decoder.More(); {
		var value any
		require.NoError(t, decoder.Decode(&value), "%s: %s", where, text)
		line, err := json.Marshal(value)
		require.NoError(t, err)
		lines = append(append(lines, line...), '\n')
	}
	lines = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`).ReplaceAll(lines, []byte("ID"))
	lines = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+(Z|\+00:00)`).ReplaceAll(lines, []byte("TIME"))
	return string(regexp.MustCompile(`"version":[1-9]\d*`).ReplaceAll(lines, []byte(`"version":VERSION`)))
}
