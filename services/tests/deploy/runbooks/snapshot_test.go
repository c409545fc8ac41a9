package runbooks_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// reader opens a reporting session that reads once and then keeps its snapshot.
func reader(t *testing.T, inst *harness.Installation) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), inst.Server.URL("postgres")+"&application_name=report")
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	_, err = conn.Exec(t.Context(), "BEGIN ISOLATION LEVEL REPEATABLE READ")
	require.NoError(t, err)
	_, err = conn.Exec(t.Context(), "SELECT count(*) FROM queen.log_consumers")
	require.NoError(t, err)
	return conn
}

// rows returns the result of a runbook's statement.
func rows(t *testing.T, db *harness.Database, statement string) []map[string]any {
	t.Helper()
	response, err := db.Pool.Query(t.Context(), statement)
	require.NoError(t, err)
	all, err := pgx.CollectRows(response, pgx.RowToMap)
	require.NoError(t, err, statement)
	return all
}

// gauge waits until a maintainer exports a gauge without labels, and returns its value.
func gauge(t *testing.T, m *harness.Maintainer, name string) (value float64) {
	t.Helper()
	harness.Eventually(t, timeout, name+" is there", func() bool {
		series := harness.Families(t, m.Client)[name].GetMetric()
		if len(series) == 1 {
			value = series[0].GetGauge().GetValue()
		}
		return len(series) == 1
	})
	return value
}

// vacuumed repeats the runbook's vacuum until the presence of dead cursor rows matches dead.
func vacuumed(t *testing.T, db *harness.Database, statement string, dead bool) {
	t.Helper()
	harness.Eventually(t, timeout, fmt.Sprintf("vacuum leaves dead rows: %t", dead), func() bool {
		db.Exec(t, statement)
		left := harness.Value[int64](t, db, "SELECT n_dead_tup FROM pg_stat_user_tables WHERE relid = 'queen.log_consumers'::regclass")
		return left > 0 == dead
	})
}

// The runbook's statements find and end an old snapshot, and the metrics that it names show that
// snapshot.
func TestAnOldSnapshotIsFoundAndEnded(t *testing.T) {
	t.Parallel()
	steps := blocks(t, "old-snapshot", "sql")
	require.Len(t, steps, 3)
	find, _, _ := strings.Cut(steps[0], ";")
	end := steps[1]
	vacuum, _, _ := strings.Cut(steps[2], ";")
	for _, name := range []string{"queen_postgres_oldest_snapshot_seconds", "QueenIdleTransaction", "log_consumers"} {
		require.Contains(t, page(t, "old-snapshot"), name)
	}
	inst := harness.StartSetup(t, harness.Setup{Server: true, Owner: true, Brokers: 1})
	inst.PushEach(t, "reports", "part", 5)
	session := reader(t, inst)
	for range 5 {
		p := inst.Pop(t, "reports", "batch=1&consumerGroup=g&partitions=1")
		inst.AckOK(t, "g", p.Acks("completed")...)
	}

	m := harness.StartMaintainer(t, inst.DB)
	held := gauge(t, m, "queen_postgres_oldest_snapshot_seconds")
	idle := gauge(t, m, "queen_postgres_longest_idle_transaction_seconds")
	require.Positive(t, idle)
	vacuumed(t, inst.DB, vacuum, true)
	oldest := rows(t, inst.DB, find)[0]
	require.EqualValues(t, session.PgConn().PID(), oldest["pid"])
	require.Equal(t, []any{"report", "idle in transaction"}, []any{oldest["application_name"], oldest["state"]})

	require.Empty(t, rows(t, inst.DB, end), "a session of less than ten minutes is left alone")
	ended := rows(t, inst.DB, strings.Replace(end, "'10 minutes'", "'10 milliseconds'", 1))
	require.Equal(t, []map[string]any{{"pg_terminate_backend": true}}, ended)
	require.Error(t, session.Ping(t.Context()))
	vacuumed(t, inst.DB, vacuum, false)
	m.Terminate(t)
	m.Restart(t)
	// A single poll may see a slow statement that is older than the session was.
	harness.Eventually(t, timeout, "the metrics fall", func() bool {
		return gauge(t, m, "queen_postgres_oldest_snapshot_seconds") < held && gauge(t, m, "queen_postgres_longest_idle_transaction_seconds") < idle
	})
}
