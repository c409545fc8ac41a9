package e2e_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestEverythingWorksThroughAProxyThatPinsSessions(t *testing.T) {
	t.Parallel()
	db := harness.NewBareDatabase(t, "")
	proxy := harness.StartPinningProxy(t, db)
	ended := harness.RunBroker(t, db, proxy, "migrate")
	require.Zero(t, ended.Code, ended.Stdout+ended.Stderr)
	requireEverythingWorks(t, db, proxy...)
	harness.StartMaintainer(t, db, proxy...)

	// The proxy drops cancel requests. Only a cancelled statement has this error, and the server's own
	// timeout comes after the broker has closed the connection.
	b := harness.StartOn(t, db, append(proxy, shortStatements)...)
	b.PushEach(t, "stuck", "p", 1)
	lockTable(t, b, "log_consumers")
	// The cancellation needs a new connection, which on a busy machine can come too late.
	harness.Eventually(t, time.Minute, "a claim is cancelled", func() bool {
		b.Get(t, harness.PopPartitionPath("stuck", "p", ""))
		return strings.Contains(b.Log(), "57014")
	})
}

// Invariant connection-timeouts.
func TestABrokerThatFreezesDuringALargePopLosesItsLocks(t *testing.T) {
	t.Parallel()
	for _, route := range []string{"directly", "through PgBouncer"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			db := harness.NewBareDatabase(t, "")
			var env []string
			if route != "directly" {
				env = harness.StartPgBouncer(t, db)
			}
			// With this timeout, the other broker does not end the session.
			other := harness.StartOn(t, db, "QUEEN_STMT_TIMEOUT_MS=100000")
			other.Configure(t, "q", `{"leaseTime":1}`)
			var payload strings.Builder
			for payload.Len() < 900_000 {
				payload.WriteString(rand.Text())
			}
			for range 30 {
				other.Post(t, "/api/v1/push", `{"items":[{"queue":"q","partition":"p","payload":"`+payload.String()+`"}]}`)
			}
			frozen := harness.StartOn(t, db, env...)
			release := lockTable(t, other, "log_consumers")
			ctx, cancel := context.WithCancel(t.Context())
			pop := park(ctx, frozen, harness.PopPartitionPath("q", "p", "batch=30"))
			defer func() { frozen.Kill(); cancel(); <-pop.done }()
			claimWaitsFor := func(event string) func() bool {
				return func() bool {
					return harness.Value[bool](t, db, `SELECT EXISTS (SELECT FROM pg_stat_activity
						WHERE datname = current_database() AND wait_event = $1 AND query LIKE '%log_pop%')`, event)
				}
			}
			harness.Eventually(t, time.Minute, "the claim waits", claimWaitsFor("relation"))
			frozen.Pause(t)
			release()
			harness.Eventually(t, time.Minute, "the result fills the buffers", claimWaitsFor("ClientWrite"))
			harness.Eventually(t, time.Minute, "another broker delivers", func() bool {
				return len(other.PopPartition(t, "q", "p", "batch=1").Messages) > 0
			})
		})
	}
}

func TestServicesWorkWhereTheServerWithholdsFunctions(t *testing.T) {
	t.Parallel()
	const raise = `CREATE FUNCTION pg_catalog.%[2]s() RETURNS %[3]s LANGUAGE plpgsql AS $f$ BEGIN RAISE SQLSTATE '%[4]s'; END $f$;`
	const hide = `ALTER FUNCTION pg_catalog.%[1]s RENAME TO hidden_%[2]s;`
	for name, change := range map[string]string{
		"they raise an error": hide + raise + `
			CREATE OR REPLACE VIEW pg_catalog.pg_stat_archiver AS SELECT s.* FROM pg_catalog.pg_stat_get_archiver() AS s WHERE pg_catalog.%[2]s() IS NULL;`,
		"they are missing": hide + `DROP VIEW IF EXISTS pg_catalog.pg_stat_archiver;`,
		"they are denied":  `REVOKE ALL ON FUNCTION pg_catalog.%[1]s, pg_catalog.pg_stat_get_archiver, pg_catalog.pg_stat_get_last_analyze_time FROM PUBLIC;`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := harness.NewBareDatabase(t, "")
			db.AsSchemaOwner(t)
			for _, f := range [][2]string{{"pg_current_wal_lsn", "55000"}, {"pg_control_system", "58P01"}, {"pg_current_wal_flush_lsn", "0A000"}} {
				db.Exec(t, fmt.Sprintf(change, f[0], f[0], "pg_lsn", f[1]))
			}
			db.Exec(t, `REVOKE ALL ON FUNCTION pg_catalog.pg_relation_size(regclass) FROM PUBLIC`)
			ended := harness.RunBroker(t, db, nil, "migrate")
			require.Zero(t, ended.Code, ended.Stdout+ended.Stderr)
			b := harness.StartOn(t, db)
			harness.StartSweeper(t, db)
			harness.StartMaintainer(t, db)
			ids := b.PushEach(t, "q", "p", 1)
			require.Equal(t, ids, b.Pop(t, "q", "").IDs())
			require.Equal(t, http.StatusOK, b.Get(t, "/health").Status)
			require.NotContains(t, b.Log(), "the database has changed")
			require.False(t, harness.Value[bool](t, db, `SELECT r_inactive FROM queen.split_cell_v1()`))
		})
	}
}

func TestServicesOnACopyWithoutRows(t *testing.T) {
	t.Parallel()
	db := harness.NewBareDatabase(t, "")
	require.Zero(t, harness.RunBroker(t, db, nil, "migrate").Code)
	// This leaves what a restore of pg_dump --schema-only has.
	db.Exec(t, harness.Value[string](t, db, `SELECT 'TRUNCATE ' || string_agg(r_table, ', ') FROM queen.runtime_tables_v1()`))
	harness.StartSweeper(t, db)
	b := harness.StartOn(t, db, "QUEEN_APPLY_SCHEMA=0")
	db.ExecAsApplication(t, `SELECT queen.send('q', '1')`)
	require.Equal(t, []string{"1"}, b.Pop(t, "q", "wait=true&timeout=30000").Payloads())

	db.Exec(t, `TRUNCATE queen.log_segments`)
	for name, ended := range map[string]harness.Ended{
		"broker":                     harness.RunBroker(t, db, nil),
		"broker that does not apply": harness.RunBroker(t, db, []string{"QUEEN_APPLY_SCHEMA=0"}),
		"migrate":                    harness.RunBroker(t, db, nil, "migrate"),
		"maintainer":                 harness.Maintain(t, db, nil),
		"sweeper":                    harness.Sweep(t, db, nil),
	} {
		require.Equal(t, 1, ended.Code, name)
		require.Contains(t, ended.Stdout+ended.Stderr, "table queen.log_segments lacks rows", name)
	}
}
