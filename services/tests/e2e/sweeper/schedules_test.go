package sweeper_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	scheduleFireCall = "log_schedules_fire_v1"
	scheduleStep     = 1000 // schedules that a sweeper fires in one commit
)

func (c *fixture) schedulePath(key string) string { return "/api/v1/schedules/" + c.queue + "/" + key }

func (c *fixture) putSchedule(t *testing.T, key, body string) object {
	t.Helper()
	a := c.Put(t, c.schedulePath(key), body)
	require.Equal(t, http.StatusOK, a.Status, a)
	return a.Object(t)
}

// awaitSchedules waits until no schedule is due and no message is staged.
func (c *fixture) awaitSchedules(t *testing.T) {
	t.Helper()
	harness.Eventually(t, longtest.Pick(timeout, 10*timeout), "every due schedule is in the log", func() bool {
		return harness.Value[bool](t, c.DB, `SELECT NOT EXISTS (SELECT FROM queen.log_schedules WHERE next_at <= now())
			AND NOT EXISTS (SELECT FROM queen.log_staged)`)
	})
}

// The queue has no dedup window, which would hide an instant that fired twice.
func TestTwoSweepersFireEachInstantOnce(t *testing.T) {
	t.Parallel()
	c := own(t)
	c.Configure(t, c.queue, `{"dedupWindowSeconds":0}`)
	n := longtest.Pick(2500, 100_000)
	c.putSchedule(t, "yearly", `{"cron":"@yearly","timezone":"Europe/Berlin","partition":"bulk","payload":1}`)
	c.DB.Exec(t, `INSERT INTO queen.log_schedules (tenant_id, queue, schedule_key, "partition", cron, timezone, payload)
		SELECT tenant_id, queue, 'k' || g, "partition", cron, timezone, payload FROM queen.log_schedules, generate_series(2, $1::int) AS g`, n)
	c.DB.Exec(t, `UPDATE queen.log_schedules SET next_at = '2020-01-01Z'`)

	// One sweeper dies with a step locked, and one right after its commit. The others do not wait for them.
	proxy := harness.NewProxy(t, c.DB)
	var doomed []*harness.Sweeper
	for _, hold := range []func(string) *harness.Held{proxy.HoldStatement, proxy.HoldResponse} {
		held := hold(scheduleFireCall)
		defer held.Release()
		doomed = append(doomed, harness.StartSweeper(t, c.DB, proxy.Env()...))
		await(t, held.Caught, "a step")
	}
	sweepers := []*harness.Sweeper{harness.StartSweeper(t, c.DB), harness.StartSweeper(t, c.DB)}
	harness.Eventually(t, timeout, "the others fire", func() bool { return c.stored(t) > scheduleStep })
	for _, s := range doomed {
		s.Kill()
	}
	proxy.Cut()
	c.awaitSchedules(t)
	require.Equal(t, n, c.stored(t))

	// An application repeats its PUT all the time.
	const payload = `{"b": 1.0,"a":2}`
	body := `{"everyMs":1000,"partition":"tick","headers":{"h":"v"},"payload":` + payload
	first := c.putSchedule(t, "a/b", body+`}`)["nextAt"]
	harness.Eventually(t, timeout, "three instants", func() bool {
		c.putSchedule(t, "a/b", body+`}`)
		return c.stored(t) >= n+3
	})
	last := c.putSchedule(t, "a/b", body+`,"paused":true}`)["lastAt"]
	c.awaitSchedules(t)
	var popped struct {
		Messages []struct {
			TransactionID string
			Headers       map[string]string
		}
	}
	a := c.Get(t, harness.PopPartitionPath(c.queue, "tick", "batch=100"))
	a.Into(t, &popped)
	require.Equal(t, len(popped.Messages), strings.Count(string(a.Body), payload))
	require.Equal(t, fmt.Sprint("schedule:a/b:", first), popped.Messages[0].TransactionID)
	require.Equal(t, fmt.Sprint("schedule:a/b:", last), popped.Messages[len(popped.Messages)-1].TransactionID)
	var previous time.Time
	for _, m := range popped.Messages {
		at, err := time.Parse(time.RFC3339, strings.TrimPrefix(m.TransactionID, "schedule:a/b:"))
		require.NoError(t, err)
		require.True(t, previous.IsZero() || at.After(previous) && at.Sub(previous)%time.Second == 0, "%s follows %s", at, previous)
		require.Equal(t, map[string]string{"h": "v"}, m.Headers)
		previous = at
	}

	// A held sweeper goes on once PostgreSQL ends its idle transaction, so its share is unknown.
	harness.Eventually(t, timeout, "the sweepers count their messages", func() bool {
		fired := int(metricOf(t, sweepers[0], "queen_schedules_fired_total") + metricOf(t, sweepers[1], "queen_schedules_fired_total"))
		return fired >= len(popped.Messages) && fired <= n+len(popped.Messages)
	})
}

func TestAScheduleWaitsForASweeperWithItsKey(t *testing.T) {
	t.Parallel()
	key := "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("5a", 32)
	c := own(t, key)
	c.Configure(t, c.queue, `{"encryptionEnabled":true}`)
	c.putSchedule(t, "k", `{"cron":"@yearly","payload":"secret"}`)
	c.DB.Exec(t, `UPDATE queen.log_schedules SET next_at = now() - INTERVAL '2 seconds'`)
	require.Equal(t, 1, harness.Value[int](t, c.DB, `SELECT count(*) FROM queen.encryption_keys_v1()`))

	keyless := harness.LaunchSweeper(t, c.DB)
	harness.Eventually(t, timeout, "the error is shown", func() bool { return c.Get(t, c.schedulePath("k")).Object(t)["lastError"] != nil })
	harness.Eventually(t, timeout, "the error is counted", func() bool {
		return metricOf(t, keyless, `queen_schedules_failed_total{reason="key_missing"}`) > 0
	})
	harness.StartSweeper(t, c.DB, key)
	c.awaitSchedules(t)
	require.Equal(t, []string{`"secret"`}, c.PopPartition(t, c.queue, "Default", "batch=10").Payloads())
	require.Nil(t, c.Get(t, c.schedulePath("k")).Object(t)["lastError"])
}
