package sweeper_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// logStatements makes the server log the statements of the new role sweeper.
func (c *fixture) logStatements(t *testing.T) {
	t.Helper()
	c.DB.Exec(t, `CREATE ROLE sweeper SUPERUSER LOGIN`)
	c.DB.Exec(t, `ALTER ROLE sweeper SET log_statement = 'all'`)
	c.DB.Exec(t, `ALTER SYSTEM SET log_line_prefix = '%u|'`)
	c.DB.Exec(t, `SELECT pg_reload_conf()`)
}

var statementEntry = regexp.MustCompile(`(?m)^sweeper\|(?:LOG:  (?:execute|statement)|DETAIL:  [Pp]arameters).*(?:\n\t.*)*`)

// loggedStatements returns the statements that the role sweeper sent, with their parameters. It leaves out errors: one for
// a statement that was cancelled at shutdown quotes the body of its function.
func (c *fixture) loggedStatements(t *testing.T) string {
	t.Helper()
	log, err := os.ReadFile(harness.Value[string](t, c.DB, `SHOW data_directory`) + ".log")
	require.NoError(t, err)
	return strings.Join(statementEntry.FindAllString(string(log), -1), "\n")
}

// The test reads all of a sweeper's statements from the server log, in a run with timers, keys and
// failures.
func TestStatementsOfASweeper(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true})
	c := newFixture(inst.Broker)
	c.logStatements(t)
	breakPartition(t, c.DB, "poison", "22000")
	c.put(t, "k", 3)
	c.expire(t, "")
	c.put(t, "alive", 1) // the timers may be gone before the first rollup
	c.promise(t, c.backlog(t, 40, 4)...)
	(&fixture{Broker: c.Broker, queue: c.queue}).promise(t, schedule(c.queue, "p", "poison", 0))
	s := harness.StartSweeper(t, c.DB, append(quickAttempts, "PG_USER=sweeper", "QUEEN_KV_USAGE_EVERY_MS=1000")...)
	c.requireOnce(t)
	harness.Eventually(t, timeout, "everything was done once", func() bool {
		return c.keys(t) == 1 && s.Metric(t, "queen_timers_dlq_total") == 1 &&
			harness.Value[int](t, c.DB, `SELECT count(*) FROM queen.kv_usage`) == 1
	})
	s.Terminate(t)
	statements := c.loggedStatements(t)
	for _, call := range []string{probeCall, claimCall, fireCall, "log_timers_fail_v1", "log_timers_dlq_v1", "kv_expire_step_v1", "kv_usage_step_v1"} {
		require.Contains(t, statements, call)
	}
	require.NotRegexp(t, `(?i)\b(LISTEN|NOTIFY|pg_notify|pg_advisory\w*|pg_try_advisory\w*)\b`, statements)
	// The sweeper never passes its own clock, so the database decides the time.
	for _, call := range []string{probeCall, claimCall} {
		require.Regexp(t, call+`\(\$1, NULL,`, statements)
	}
	require.Regexp(t, `[Pp]arameters: `, statements)
	require.NotRegexp(t, `[Pp]arameters: .*'\d{4}-\d\d-\d\d \d\d:`, statements, "an instant")
}
