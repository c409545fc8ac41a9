package sweeper_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// clocks lists PostgreSQL's time functions with their internal names and volatility.
var clocks = map[string]struct{ code, volatility string }{
	"now": {"now", "STABLE"}, "transaction_timestamp": {"now", "STABLE"},
	"statement_timestamp": {"statement_timestamp", "STABLE"}, "clock_timestamp": {"clock_timestamp", "VOLATILE"},
}

// shiftClock moves the clock of one database relative to this machine's, and so relative to all
// services. The planner inlines the replacement functions, so the shift also reaches column
// defaults and procedures.
func shiftClock(t *testing.T, db *harness.Database, by time.Duration) {
	t.Helper()
	db.Exec(t, `CREATE SCHEMA machine`)
	db.Exec(t, `GRANT USAGE ON SCHEMA machine TO PUBLIC`)
	// pg_stat_activity keeps the machine's time, so the services would take any session that waits for its client for a stuck one.
	db.Exec(t, `REVOKE EXECUTE ON FUNCTION pg_catalog.pg_terminate_backend FROM PUBLIC`)
	for name, c := range clocks {
		db.Exec(t, fmt.Sprintf(`CREATE FUNCTION machine.%s() RETURNS timestamptz LANGUAGE internal %s AS '%s'`, name, c.volatility, c.code))
	}
	setClock(t, db, by)
	for name := range clocks {
		require.WithinDuration(t, time.Now().Add(by), harness.Value[time.Time](t, db, `SELECT pg_catalog.`+name+`()`), time.Minute, name)
	}
}

// The broker's and sweeper's clocks differ from the database's by an hour. Only the database clock
// may decide when a timer is due, how long a lease lasts and when a key expires.
func TestClockOfTheHostIsWrong(t *testing.T) {
	t.Parallel()
	for name, by := range map[string]time.Duration{"an hour behind": time.Hour, "an hour ahead": -time.Hour} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1, SweeperEnv: []string{shortLease}})
			c := newFixture(inst.Broker)
			shiftClock(t, c.DB, by)

			future := c.promise(t, schedule(c.queue, "future", "part", 1500))[0]
			at, err := time.Parse(time.RFC3339Nano, future["deliverAt"].(string))
			require.NoError(t, err)
			require.WithinDuration(t, time.Now().Add(by), at, time.Minute, "the time comes from the database")
			c.promise(t, c.backlog(t, 100, 5)...)
			harness.Eventually(t, timeout, "what is due is fired", func() bool { return c.stored(t) >= 100 })
			peek := c.Get(t, timerPath(c.queue, "future")).Object(t)
			now := harness.Value[time.Time](t, c.DB, `SELECT clock_timestamp()`)
			require.True(t, peek["found"] == true || !now.Before(at), "not before its instant")
			c.requireOnce(t)
			c.requireOrder(t)
			require.False(t, harness.Value[time.Time](t, c.DB, `SELECT max(created_at) FROM queen.log_segments`).Before(at))

			// Leases use the database clock too.
			proxy := harness.NewProxy(t, c.DB)
			for _, s := range inst.Sweepers {
				s.Kill()
			}
			doomed := harness.StartSweeper(t, c.DB, append(proxy.Env(), shortLease)...)
			held := proxy.HoldStatement(fireCall)
			now = harness.Value[time.Time](t, c.DB, `SELECT clock_timestamp()`)
			c.promise(t, renamed("leased-", c.backlog(t, 20, 5))...)
			await(t, held.Caught, "the fire")
			require.True(t, harness.Value[time.Time](t, c.DB, `SELECT max(claimed_until) FROM queen.log_timers`).After(now))
			doomed.Kill()
			harness.StartSweeper(t, c.DB, shortLease)
			c.requireOnce(t)

			a, err := c.Call(t.Context(), http.MethodPut, "/api/v1/kv/clock/k", []byte(`{"value":1,"ttlSeconds":1}`), "Content-Type", "application/json")
			require.NoError(t, err)
			require.Equal(t, http.StatusOK, a.Status, a)
			harness.Eventually(t, timeout, "the key expires and is pruned", func() bool {
				return harness.Value[int](t, c.DB, `SELECT count(*) FROM queen.kv`) == 0
			})
		})
	}
}
