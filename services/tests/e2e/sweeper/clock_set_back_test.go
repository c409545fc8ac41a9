package sweeper_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// setClock changes the shift of a database on which shiftClock has run. PostgreSQL does not expect its
// own functions to change, so the sessions are ended to be rid of their plans.
func setClock(t *testing.T, db *harness.Database, by time.Duration) {
	t.Helper()
	all := ""
	for name, c := range clocks {
		all += fmt.Sprintf(`CREATE OR REPLACE FUNCTION pg_catalog.%[1]s() RETURNS timestamptz LANGUAGE sql %[2]s
			AS $$ SELECT machine.%[1]s() + interval '%[3]d seconds' $$;`, name, c.volatility, int(by.Seconds()))
	}
	db.Exec(t, all)
	db.Pool.Reset()
	db.Exec(t, `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'queen-%'`)
	// A pool tests a connection only if it has been idle for a second, and a write of a timer is not repeated.
	time.Sleep(1100 * time.Millisecond)
}

func TestEverythingGoesOnAfterTheClockIsSetBack(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Sweepers: 1})
	c := newFixture(inst.Broker)
	c.Configure(t, "delayed", `{"delayedProcessing":1}`)
	c.Configure(t, "leased", `{"leaseTime":2}`)
	c.Configure(t, "retried", `{"retryDelay":2000}`)
	c.putSchedule(t, "beat", `{"everyMs":1000,"payload":1}`)
	c.putSchedule(t, "hourly", `{"cron":"@hourly","payload":1}`)
	shiftClock(t, c.DB, 0)

	setClock(t, c.DB, 24*time.Hour)
	harness.Eventually(t, timeout, "the schedules fire", func() bool {
		return harness.Value[bool](t, c.DB, `SELECT min(next_at) > now() - interval '1 hour' FROM queen.log_schedules`)
	})
	queues := []string{"delayed", "leased", "retried", "shop.orders"}
	for _, queue := range queues {
		c.PushEach(t, queue, "p", 1)
	}
	const discover = "namespace=shop&consumerGroup=g&subscriptionMode=new"
	c.Discover(t, discover).RequireEmpty(t)
	require.Len(t, c.Pop(t, "leased", "wait=true").IDs(), 1)
	c.AckOK(t, "", c.Pop(t, "retried", "wait=true").Acks("failed")...)
	c.promise(t, schedule("timed", "k", "p", 600_000))
	var changed struct {
		SafeTime time.Time `json:"safeTime"`
	}
	c.Post(t, "/api/v1/partitions/changed", `{"entries":[{"queue":"leased"}]}`).Into(t, &changed)
	require.WithinRange(t, changed.SafeTime, time.Now().Add(-time.Hour), time.Now())

	setClock(t, c.DB, 0)
	for _, queue := range queues[:3] {
		c.PushEach(t, queue, "p", 1)
		got := 0
		harness.Eventually(t, timeout, "both messages of "+queue+" arrive", func() bool {
			got += len(c.Pop(t, queue, "autoAck=true&wait=true&timeout=1000").IDs())
			return got == 2
		})
	}
	require.Equal(t, c.PushEach(t, "shop.orders", "new", 1), c.Discover(t, discover+"&wait=true").IDs())
	harness.Eventually(t, timeout, "the broker moves the timer back", func() bool {
		return harness.Value[bool](t, c.DB, `SELECT deliver_at < now() + interval '1 hour' FROM queen.log_timers`)
	})
	ticks := c.stored(t)
	harness.Eventually(t, timeout, "the schedules go on", func() bool {
		return c.stored(t) > ticks && harness.Value[bool](t, c.DB, `SELECT max(next_at) <= now() + interval '2 hours' FROM queen.log_schedules`)
	})
}
