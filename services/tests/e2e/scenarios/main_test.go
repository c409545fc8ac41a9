// Package scenarios drives the Go, TypeScript and Python SDKs through one table of scenarios, against
// real brokers. Each SDK runs in a small adapter program, whose handler asks the test what to do.
package scenarios

import (
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	root = "../../../.."
	// goAdapterArgument makes the test binary the adapter of the Go SDK.
	goAdapterArgument = "adapter"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == goAdapterArgument {
		os.Exit(runGoAdapter(os.Args[2]))
	}
	if longtest.Enabled() {
		_ = os.Setenv("QUEEN_TEST_BROKERS", "3")
		_ = os.Setenv("QUEEN_TEST_AUTH", "1")
	}
	os.Exit(harness.Main(m))
}

// adapters returns the command of each SDK's adapter.
func adapters(t *testing.T) map[string][]string {
	t.Helper()
	return map[string][]string{
		"go":         {os.Args[0], goAdapterArgument},
		"typescript": {"node", built(t, "pkg/client-ts/build/adapter/adapter.js")},
		"python":     {python(t), built(t, "pkg/client-py/adapter/adapter.py"), "threads"},
		"asyncio":    {python(t), built(t, "pkg/client-py/adapter/adapter.py"), "asyncio"},
	}
}

// The subtests run at once without t.Parallel. Each would otherwise hold one of the few slots while the processors idle.
func TestScenariosThatWait(t *testing.T) {
	t.Parallel()
	var running sync.WaitGroup
	for sdk, command := range adapters(t) {
		for _, scenario := range waitingScenarios() {
			running.Go(func() {
				t.Run(sdk+"/"+scenario.name, func(t *testing.T) { scenario.run(newRun(t, command, scenario.setup)) })
			})
		}
	}
	running.Wait()
}

func TestScenarios(t *testing.T) {
	t.Parallel()
	for sdk, command := range adapters(t) {
		for _, scenario := range scenarios() {
			t.Run(sdk+"/"+scenario.name, func(t *testing.T) {
				t.Parallel()
				scenario.run(newRun(t, command, scenario.setup))
			})
		}
	}
}

// Each library has tests of its own for the calls that involve no fault, and for its examples.
func TestLibrariesPassTheirOwnTests(t *testing.T) {
	t.Parallel()
	for folder, command := range map[string][]string{
		"client-ts": {"npm", "run", "--silent", "test:broker"},
		"client-py": {python(t), "-m", "pytest", "--quiet", "--tb=short", "tests/broker"},
	} {
		t.Run(folder, func(t *testing.T) {
			t.Parallel()
			inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1, Env: []string{"JWT_ENABLED=false"}})
			application := inst.DB.Application(t, harness.DefaultTenant)
			inst.DB.Exec(t, "GRANT pg_read_all_settings TO "+inst.DB.Name+"_application") // a role without Queen's grant
			tests := exec.CommandContext(t.Context(), command[0], command[1:]...)
			tests.Dir = filepath.Join(root, "pkg", folder)
			tests.Env = append(os.Environ(), "QUEEN_SERVER="+inst.URL, "DATABASE_URL="+application.URL())
			output, err := tests.CombinedOutput()
			require.NoError(t, err, "%s", output)
		})
	}
}

func python(t *testing.T) string { return built(t, ".bin/venv/bin/python") }

// built returns the absolute path of a file in the checkout.
func built(t *testing.T, path string) string {
	t.Helper()
	absolute, err := filepath.Abs(filepath.Join(root, path))
	require.NoError(t, err)
	require.FileExists(t, absolute, "run make libraries")
	return absolute
}
