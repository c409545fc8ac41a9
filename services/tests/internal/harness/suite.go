package harness

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/contract"
	"github.com/queenmq/queen/services/tests/internal/process"
)

const (
	// startTimeout bounds building, initdb and the first boot.
	startTimeout = 5 * time.Minute

	// parallelTests is the number of tests that run at once. They often wait for a server, so the
	// default of one per processor is too few. With more, the tests that run a load slow the others
	// until the services' own timeouts expire.
	parallelTests = "6"

	dataPattern = "queen-e2e-data-"
)

// These variables change the installations under test.
const (
	// variableBrokers is the number of brokers behind one client, unless a test sets it.
	variableBrokers = "QUEEN_TEST_BROKERS"
	// variableBrokerEnv holds space-separated NAME=value settings for every broker. A test's own
	// settings take precedence.
	variableBrokerEnv = "QUEEN_TEST_BROKER_ENV"

	maxBrokers = 9
)

// suite holds what the tests of one binary share: the built services, the PostgreSQL server, and
// the brokers for tests that need no configuration of their own.
type suite struct {
	dir string
	// data holds the PostgreSQL servers' files, and dir the built binaries.
	data string

	// The environment is read lazily, because go test's cache ignores what is read before the tests
	// start.
	run func() (run, error)

	broker     func() (string, error) // path of the binary
	maintainer func() (string, error)
	sweeper    func() (string, error)
	queenctl   func() (string, error)
	seed       func() (string, error) // data folder that private servers are copied from
	postgres   func() (*postgres, error)
	template   func() (string, error) // database with the schema, to copy
	shared     func() (*Broker, error)
	contract   func() (*contract.Contract, error)

	mu         sync.Mutex // protects closers, errs and deviations
	closers    []func()   // run last to first
	errs       []error    // found outside any test
	deviations int        // responses that differ from the OpenAPI description
}

// current is the test binary's suite. It is global because the testing package has no other way to
// pass state from TestMain to a test.
var current *suite

// Main runs the tests of a package, stops what they started, and returns the exit code. The code is
// non-zero if a service crashed or reported a data race, even if every assertion held.
// sharedEnv holds NAME=value for the brokers of Shared.
func Main(m *testing.M, sharedEnv ...string) int { return runSuite(m, Setup{Env: sharedEnv}) }

func runSuite(m *testing.M, shared Setup) int {
	flag.Parse()
	// When fuzzing, the flag counts worker processes, each of which starts a PostgreSQL and a broker.
	if f := flag.Lookup("test.parallel"); f != nil && !flagGiven("test.parallel") && !flagGiven("test.fuzz") {
		_ = f.Value.Set(parallelTests)
	}
	dir, err := os.MkdirTemp("", "queen-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "create a folder:", err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	pglocal.RemoveStale(context.Background(), dataPattern)
	data, err := pglocal.MakeScratch(dataPattern)
	if err != nil {
		fmt.Fprintln(os.Stderr, "create a folder for PostgreSQL:", err)
		return 1
	}
	defer func() { _ = os.RemoveAll(data) }()
	current = newSuite(dir, data, shared)
	code := m.Run()
	for _, recordError := range current.close() {
		fmt.Fprintln(os.Stderr, "FAIL:", recordError)
		code = max(code, 1)
	}
	return code
}

// skipIfShort limits go test -short to the shared installation. The other tests take most of a suite's time.
func skipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("needs a database of its own: run make test FULL=1")
	}
}

func flagGiven(name string) bool {
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == name })
	return given
}

// owner reports whether services run as the owner of the schema.
func (s *suite) owner() bool { return os.Getenv(variableOwner) == "1" }

// run holds the settings from the environment that apply to all installations.
type run struct {
	brokers   int
	brokerEnv []string
}

func readRun() (run, error) {
	r := run{brokers: 1, brokerEnv: strings.Fields(os.Getenv(variableBrokerEnv))}
	text := os.Getenv(variableBrokers)
	if text == "" {
		return r, nil
	}
	var err error
	if r.brokers, err = strconv.Atoi(text); err != nil || r.brokers < 1 || r.brokers > maxBrokers {
		return r, fmt.Errorf("%s=%s: a number from 1 to %d is allowed", variableBrokers, text, maxBrokers)
	}
	return r, nil
}

func newSuite(dir, data string, shared Setup) *suite {
	s := &suite{dir: dir, data: data, run: sync.OnceValues(readRun)}
	s.broker = sync.OnceValues(func() (string, error) { return s.build("broker", "QUEEN_BROKER_BIN") })
	s.maintainer = sync.OnceValues(func() (string, error) { return s.build("maintainer", "QUEEN_MAINTAINER_BIN") })
	s.sweeper = sync.OnceValues(func() (string, error) { return s.build("sweeper", "QUEEN_SWEEPER_BIN") })
	s.queenctl = sync.OnceValues(func() (string, error) { return s.build("queenctl", "QUEEN_CTL_BIN") })
	s.seed = sync.OnceValues(s.makeSeed)
	s.postgres = sync.OnceValues(s.startPostgres)
	s.template = sync.OnceValues(s.makeTemplate)
	s.shared = sync.OnceValues(func() (*Broker, error) { return s.startShared(shared) })
	s.contract = sync.OnceValues(readContract)
	return s
}

// maxVerifiedBytes is the size of the largest response that the quick tests check against the
// description. Larger ones have the same shape as small ones and take seconds to check.
const maxVerifiedBytes = 64 << 10

// maxDeviations is the maximum number of deviations that a run reports.
const maxDeviations = 20

// verify checks a broker's response against the OpenAPI description. A deviation fails the whole
// run and not the current test, which may be about something else.
func (s *suite) verify(req *http.Request, a Response) {
	if len(a.Body) > maxVerifiedBytes && !longtest.Enabled() {
		return
	}
	c, err := s.contract()
	if err == nil {
		err = c.Verify(req, contract.Response(a))
	}
	if err == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.deviations++; s.deviations <= maxDeviations {
		s.errs = append(s.errs, fmt.Errorf("%s %s returned %s\nwhich does not match %s:\n%w", req.Method, req.URL, a, descriptionPath, err))
	}
}

// descriptionPath is the broker's OpenAPI file, relative to the workspace.
const descriptionPath = "services/broker/internal/httpapi/openapi.yaml"

func readContract() (*contract.Contract, error) {
	root, err := workspaceRoot()
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(root, descriptionPath))
	if err != nil {
		return nil, err
	}
	return contract.Parse(text)
}

// onClose registers something to stop at the end of the run.
func (s *suite) onClose(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closers = append(s.closers, fn)
}

func (s *suite) recordError(err error) {
	if err == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errs = append(s.errs, err)
}

func (s *suite) close() []error {
	for i := len(s.closers) - 1; i >= 0; i-- {
		s.closers[i]()
	}
	return s.errs
}

// Race reports whether the services are built with the race detector.
func Race() bool { return os.Getenv("QUEEN_TEST_RACE") == "1" }

// build returns the path of a service's binary: the one that the variable names, or else a new
// build. QUEEN_TEST_RACE=1 builds it with the race detector.
func (s *suite) build(service, variable string) (string, error) {
	if path := os.Getenv(variable); path != "" {
		return filepath.Abs(path)
	}
	root, err := workspaceRoot()
	if err != nil {
		return "", err
	}
	flags := []string{"-ldflags=-w"} // debug information doubles the link time
	if Race() {
		flags = append(flags, "-race")
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	out := filepath.Join(s.dir, "queen-"+service)
	return out, process.Build(ctx, root, "./services/"+service, out, flags...)
}

// workspaceRoot returns the nearest parent folder that holds go.work.
func workspaceRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.work")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("no go.work above the test package")
		}
		dir = parent
	}
}

// crashTexts returns texts that a healthy service never logs.
func crashTexts() []string {
	return []string{"WARNING: DATA RACE", "panic:", "fatal error:", "goroutine stack exceeds"}
}

// checkLog reports a crash or a data race that the assertions may have missed.
func checkLog(service, text string) error {
	for _, match := range crashTexts() {
		if i := strings.Index(text, match); i >= 0 {
			return fmt.Errorf("the %s's log holds %q:\n%s", service, match, text[i:min(len(text), i+4000)])
		}
	}
	return nil
}
