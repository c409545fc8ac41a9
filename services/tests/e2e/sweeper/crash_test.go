package sweeper_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A sweeper that is killed between its claim and its fire leaves only a lease. When that expires,
// another sweeper fires the timers.
func TestSweeperKilledBetweenClaimAndFire(t *testing.T) {
	t.Parallel()
	c := own(t)
	s, _, _ := c.holdFire(t)
	s.Kill()
	require.Positive(t, c.claimed(t))
	require.Zero(t, c.stored(t))
	key := harness.Value[string](t, c.DB, `SELECT min(timer_key) FROM queen.log_timers WHERE claim_token IS NOT NULL`)
	a := c.Delete(t, timerPath(c.queue, key))
	require.Equal(t, "too_late", a.Object(t)["status"], a)
	harness.StartSweeper(t, c.DB)
	c.endLeases(t)
	c.requireOnce(t)
}

// A sweeper that is killed after its fire commits, but before it gets the response, leaves nothing
// to redo.
func TestSweeperKilledBetweenFireAndResponse(t *testing.T) {
	t.Parallel()
	c := own(t)
	proxy := harness.NewProxy(t, c.DB)
	s := harness.StartSweeper(t, c.DB, proxy.Env()...)
	held := proxy.HoldResponse(fireCall)
	c.promise(t, c.backlog(t, 60, 6)...)
	await(t, held.Caught, "the response to the fire")
	s.Kill()
	require.Positive(t, c.stored(t))
	s.Restart(t)
	c.requireOnce(t)
}

// A sweeper that does not know whether its fire committed does not fire again. It releases unfired
// timers at once, without waiting for the lease to end.
func TestSweeperLosesTheResponseToAFire(t *testing.T) {
	t.Parallel()
	c := own(t)
	proxy := harness.NewProxy(t, c.DB)
	s := harness.StartSweeper(t, c.DB, append(proxy.Env(), "QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS=10")...)
	for round := range 3 {
		lost := proxy.DropResponse(fireCall)
		var ops []object
		for i := range 40 {
			ops = append(ops, schedule(c.queue, fmt.Sprintf("round-%d-%02d", round, i), fmt.Sprintf("part-%d", i%4), 0))
		}
		c.promise(t, ops...)
		await(t, lost, "the response to the fire")
		c.fired(t)
	}
	c.requireOnce(t)
	harness.Eventually(t, timeout, "what was delivered is counted", func() bool {
		return metricOf(t, s, `queen_timers_fired_total{result="fired"}`) == 120
	})
}

// The sweeper's connections are reset in the middle of a fire.
func TestSweeperLosesItsConnectionInAFire(t *testing.T) {
	t.Parallel()
	c := own(t)
	s, proxy, _ := c.holdFire(t, "QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS=10")
	proxy.Cut()
	claims := c.claimed(t)
	require.Positive(t, claims)
	require.Zero(t, c.stored(t))
	harness.Eventually(t, timeout, "it notices", func() bool { return strings.Contains(s.Log(), "response to a fire was lost") })
	began := time.Now()
	proxy.Heal()
	c.requireOnce(t)
	require.Less(t, time.Since(began), 20*time.Second, "long before the lease ends")
}

// PostgreSQL restarts while a fire waits for a partition lock.
func TestPostgreSQLRestartedDuringAFire(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{pglocal.ModeFast, pglocal.ModeImmediate} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true})
			c := newFixture(inst.Broker)
			c.promise(t, c.backlog(t, 20, 4)...)
			harness.StartSweeper(t, c.DB, shortLease, "QUEEN_SWEEPER_TRANSIENT_BACKOFF_MS=10")
			c.fired(t)
			release := holdPartitions(t, c)
			c.promise(t, renamed("again-", c.backlog(t, 60, 4))...)
			awaitWaiting(t, c, 1)
			require.NoError(t, inst.Server.Restart(t.Context(), mode))
			release()
			c.DB.Pool.Reset()
			c.requireOnce(t)
		})
	}
}

// holdPartitions locks every partition of the test's queue until the function is called.
func holdPartitions(t *testing.T, c *fixture) func() {
	t.Helper()
	tx, err := c.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	tag, err := tx.Exec(t.Context(), `SELECT p.id FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id
		WHERE q.name = $1 ORDER BY p.id FOR NO KEY UPDATE OF p`, c.queue)
	require.NoError(t, err)
	require.Positive(t, tag.RowsAffected())
	return func() { _ = tx.Rollback(t.Context()) } // the session may be gone
}

// awaitWaiting waits until the given number of fires are waiting for a lock.
func awaitWaiting(t *testing.T, c *fixture, fires int) {
	t.Helper()
	harness.Eventually(t, timeout, "fires wait for a lock", func() bool {
		return harness.Value[int](t, c.DB, `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()
			AND wait_event_type = 'Lock' AND query LIKE '%log_timers_fire_v1%'`) >= fires
	})
}

// renamed prefixes the timer keys of the operations.
func renamed(prefix string, ops []object) []object {
	for _, op := range ops {
		op["timerKey"] = prefix + op["timerKey"].(string)
	}
	return ops
}

// The broker is killed after a schedule commits and before it responds. The timer exists, and a
// client that retries replaces it.
func TestBrokerKilledBetweenScheduleAndResponse(t *testing.T) {
	t.Parallel()
	for name, again := range map[string]bool{"the client gives up": false, "the client asks again": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true})
			c := newFixture(inst.Broker)
			ops := []object{schedule(c.queue, "a", "part", 0), schedule(c.queue, "b", "part", 1)}
			held := inst.Proxy.HoldResponse(applyCall)
			response := make(chan error, 1)
			go func() {
				_, err := c.operate(t.Context(), ops...)
				response <- err
			}()
			await(t, held.Caught, "the response to the schedule")
			c.Kill()
			require.Error(t, <-response)
			require.Equal(t, 2, c.pending(t))
			c.Restart(t)
			if again {
				a, err := c.operate(t.Context(), ops...)
				require.NoError(t, err)
				for _, r := range a.Object(t)["results"].([]any) {
					require.Equal(t, "rescheduled", r.(object)["status"])
					c.note(t, r.(object), "part")
				}
			} else {
				for _, key := range []string{"a", "b"} {
					peek := c.Get(t, timerPath(c.queue, key)).Object(t)
					require.Equal(t, true, peek["found"])
					c.note(t, peek, "part")
				}
			}
			harness.StartSweeper(t, c.DB)
			c.requireOnce(t)
			c.requireOrder(t)
		})
	}
}

// The broker is killed after a transaction commits and before it responds. A precondition makes the
// retry safe.
func TestBrokerKilledBetweenTransactionAndResponse(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Proxy: true})
	c := newFixture(inst.Broker)
	body := fmt.Sprintf(`{"operations":[{"type":"push","items":[{"queue":%q,"payload":1}]}],
		"kv":[{"op":"putIfAbsent","ns":"gates","key":"g","value":true,"forever":true,"required":true}],
		"timers":[{"op":"schedule","queue":%q,"timerKey":"k","partition":"part","delayMs":0,"txn":"t","payload":"e30="}]}`, c.queue+"-pushed", c.queue)
	held := inst.Proxy.HoldResponse("log_transaction")
	response := make(chan error, 1)
	go func() {
		_, err := c.Call(t.Context(), http.MethodPost, txPath, []byte(body), "Content-Type", "application/json")
		response <- err
	}()
	await(t, held.Caught, "the response to the transaction")
	c.Kill()
	require.Error(t, <-response)
	c.Restart(t)
	o := c.Post(t, txPath, body).Object(t)
	require.Equal(t, []any{false, "kv_precondition", "exists"}, []any{o["success"], o["reason"], o["kvReason"]}, o)
	c.note(t, c.Get(t, timerPath(c.queue, "k")).Object(t), "part")
	require.Equal(t, 1, c.stored(t), "the push happened once")
	harness.StartSweeper(t, c.DB)
	c.fired(t)
	require.Len(t, c.messages(t)["part"], 1)
	require.Equal(t, 2, c.stored(t))
}

// If the response to a claim is lost, the sweeper releases its timers and does not wait for the lease
// to end, which here takes an hour.
func TestSweeperLosesTheResponseToAClaim(t *testing.T) {
	t.Parallel()
	c := own(t)
	proxy := harness.NewProxy(t, c.DB)
	c.promise(t, c.backlog(t, 40, 4)...)
	lost := proxy.DropResponse(claimCall)
	harness.StartSweeper(t, c.DB, append(proxy.Env(), "QUEEN_SWEEPER_LEASE_MS=3600000")...)
	await(t, lost, "the response to the claim")
	c.requireOnce(t)
}
