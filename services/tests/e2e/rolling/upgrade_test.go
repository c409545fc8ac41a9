package rolling_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// newer is a generation that no build under test has.
const newer = 1000

// record selects the whole content of queen.schema_files.
const record = `SELECT string_agg(f::text, ' ' ORDER BY name) FROM queen.schema_files AS f`

func exec(t *testing.T, db *harness.Database, sql string) {
	t.Helper()
	_, err := db.Pool.Exec(t.Context(), sql)
	require.NoError(t, err)
}

// admit makes the database look as if a newer version had applied its schema, including a file
// unknown to this one. least is the minimum compatible generation.
func admit(t *testing.T, db *harness.Database, least int) {
	t.Helper()
	exec(t, db, fmt.Sprintf(`UPDATE queen.schema_files SET sha256 = 'newer', generation = %d, min_compatible = %d`, newer, least))
	exec(t, db, fmt.Sprintf(`INSERT INTO queen.schema_files VALUES ('099_unheard_of.sql', 'newer', %d, %d) ON CONFLICT DO NOTHING`, newer, least))
}

// A binary that the newer schema admits keeps serving and applies nothing. One that is not admitted
// turns unready if it is running and exits if it is starting, and in both cases says why.
func TestAnOlderVersionBesideANewerSchema(t *testing.T) {
	t.Parallel()
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, Ops: true, Owner: true}).Broker
	own := harness.Value[int](t, b.DB, `SELECT max(generation) FROM queen.schema_files`)
	admit(t, b.DB, own)
	before := harness.Value[string](t, b.DB, record)

	b.Terminate(t)
	b.Restart(t)
	require.Contains(t, b.Log(), fmt.Sprintf("generation=%d own=%d", newer, own))
	ids := b.PushEach(t, "q", "p", 2)
	require.Equal(t, ids, b.Pop(t, "q", "batch=2").IDs())
	m, s := harness.StartMaintainer(t, b.DB), harness.StartSweeper(t, b.DB)
	require.Equal(t, before, harness.Value[string](t, b.DB, record), "nothing was applied")

	admit(t, b.DB, own+1)
	rejection := fmt.Sprintf("it is of generation %d and admits binaries from %d, this one is %d", newer, own+1, own)
	for name, ready := range map[string]func() (bool, string){
		"broker":     func() (bool, string) { return b.Ready(t.Context()) },
		"maintainer": func() (bool, string) { return m.Ready(t) },
		"sweeper":    func() (bool, string) { return s.Ready(t) },
	} {
		var why string
		harness.Eventually(t, timeout, "the "+name+" is unready", func() bool {
			var is bool
			is, why = ready()
			return !is
		})
		require.Contains(t, why, rejection, name)
	}
	harness.Eventually(t, timeout, "the broker logs why", func() bool { return strings.Contains(b.Log(), rejection) })

	b.Terminate(t)
	m.Terminate(t)
	s.Terminate(t)
	for name, run := range map[string]func(testing.TB, []string, ...string) (string, error){"broker": b.Run, "maintainer": m.Run, "sweeper": s.Run} {
		out, err := run(t, nil)
		require.ErrorContains(t, err, "exit code 1", name)
		require.Contains(t, out, rejection, name)
	}
	out, err := b.Run(t, nil, "migrate")
	require.ErrorContains(t, err, "exit code 1")
	require.Contains(t, out, rejection)
}

// Sweepers and maintainers may be upgraded before the brokers. They do nothing until the schema has
// reached their generation.
func TestANewerVersionWaitsForItsSchema(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	harness.Migrate(t, db)
	own := harness.Value[int](t, db, `SELECT max(generation) FROM queen.schema_files`)
	exec(t, db, `UPDATE queen.schema_files SET generation = generation - 1`)
	m, s := harness.LaunchMaintainer(t, db), harness.LaunchSweeper(t, db)
	why := fmt.Sprintf("generation %d is needed, the database has %d", own, own-1)
	for name, ready := range map[string]func(testing.TB) (bool, string){"maintainer": m.Ready, "sweeper": s.Ready} {
		harness.Eventually(t, timeout, "the "+name+" says why it is unready", func() bool {
			_, reason := ready(t)
			return strings.Contains(reason, why)
		})
	}
	harness.Migrate(t, db)
	for name, ready := range map[string]func(testing.TB) (bool, string){"maintainer": m.Ready, "sweeper": s.Ready} {
		harness.Eventually(t, timeout, "the "+name+" is ready", func() bool {
			is, _ := ready(t)
			return is
		})
	}
}
