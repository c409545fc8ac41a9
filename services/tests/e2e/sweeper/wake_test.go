package sweeper_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// A schedule on any broker, by the timer route or in a transaction, wakes a sleeping sweeper. The
// sweeper then notifies all brokers of what it fired.
func TestScheduleWakesASleepingSweeper(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 2, Sweepers: 1, SweeperEnv: []string{
		// Only a hint can end its sleep.
		"QUEEN_SWEEPER_MAX_SLEEP_MS=3600000", "QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS=3600000", "QUEEN_KV_EXPIRE_EVERY_MS=3600000", "QUEEN_KV_USAGE_EVERY_MS=3600000",
	}})
	c := newFixture(inst.Broker)
	for i, b := range inst.Each {
		// The sweeper may know of a broker before the broker knows of it.
		harness.Eventually(t, timeout, "the broker knows the sweeper", func() bool { return b.Metric(t, `queen_mesh_members{role="sweeper"}`) == 1 })
		one := &fixture{Broker: b, queue: fmt.Sprintf("%s-%d", c.queue, i)}
		popped := park(t, inst.Each[1-i], harness.PopPath(one.queue, "wait=true&timeout=30000&autoAck=true&batch=2"))
		r := one.promise(t, schedule(one.queue, "route", "part", 0))
		require.Equal(t, r[0]["messageId"], (<-popped).Messages[0].ID)

		popped = park(t, inst.Each[1-i], harness.PopPath(one.queue, "wait=true&timeout=30000&autoAck=true&batch=2"))
		a := b.Post(t, txPath, marshal(t, object{"operations": []any{}, "timers": []any{schedule(one.queue, "in-transaction", "part", 200)}}))
		require.Equal(t, true, a.Object(t)["success"], a)
		require.Len(t, (<-popped).Messages, 1)
	}
	harness.Eventually(t, timeout, "the sweeper sent a hint", func() bool {
		return inst.Sweepers[0].Metric(t, `queen_mesh_hints_sent_total{kind="pushed"}`) > 0
	})
}

// park starts a long poll in the background.
func park(t *testing.T, b *harness.Broker, path string) <-chan harness.Popped {
	t.Helper()
	popped := make(chan harness.Popped, 1)
	go func() {
		p, err := b.TryPop(t.Context(), path)
		if err != nil || len(p.Messages) == 0 {
			t.Errorf("%v %s", err, p.Response)
			p.Messages = make([]harness.Message, 1)
		}
		popped <- p
	}()
	return popped
}

// Hints are optional. Without them a sweeper finds any broker's timer within its maximum sleep,
// however long it has been idle.
func TestTimersNeedNoHints(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 2, Sweepers: 1, NoMesh: true, SweeperEnv: []string{"QUEEN_SWEEPER_IDLE_AFTER_CYCLES=1"}})
	s := inst.Sweepers[0]
	harness.Eventually(t, timeout, "it has nothing to do", func() bool { return metricOf(t, s, `queen_sweeper_sleeps_total{band="idle"}`) >= 3 })
	for i, b := range inst.Each {
		one := &fixture{Broker: b, queue: fmt.Sprintf("apart-%d", i)}
		popped := park(t, inst.Each[1-i], harness.PopPath(one.queue, "wait=true&timeout=30000&autoAck=true"))
		began := time.Now()
		r := one.promise(t, schedule(one.queue, "k", "part", 0))
		require.Equal(t, r[0]["messageId"], (<-popped).Messages[0].ID)
		took := time.Since(began)
		t.Logf("arrived after %s", took)
		require.Less(t, took, longtest.Pick(20*time.Second, 5*time.Second), "1.1 s on an idle machine")
	}
}

// Sweepers share a backlog, and killing one midway orphans no timer.
func TestSweepersShareABacklog(t *testing.T) {
	t.Parallel()
	c := own(t)
	c.flip(t, `{"timersFire":false}`)
	timers := longtest.Pick(400, 1500)
	c.promise(t, c.backlog(t, timers, 20)...)
	var all []*harness.Sweeper
	for range 3 {
		s := harness.StartSweeper(t, c.DB, "QUEEN_SWEEPER_CLAIM_BATCH=20", "QUEEN_SWEEPER_MAX_FIRE_BYTES=200", shortLease)
		harness.Eventually(t, timeout, "it sees the backlog", func() bool { return s.Metric(t, "queen_timers_due") >= float64(timers) })
		all = append(all, s)
	}
	// Each sweeper sees the switch at a different moment. The lock keeps the first from finishing
	// before the others start.
	tx, err := c.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.WithoutCancel(t.Context())) }()
	_, err = tx.Exec(t.Context(), `LOCK TABLE queen.log_segments IN SHARE MODE`)
	require.NoError(t, err)
	c.flip(t, `{"timersFire":true}`)
	awaitWaiting(t, c, len(all))
	require.NoError(t, tx.Rollback(t.Context()))
	harness.Eventually(t, timeout, "all of them fire", func() bool {
		for _, s := range all {
			if metricOf(t, s, `queen_timers_fired_total{result="fired"}`) == 0 && c.pending(t) > 0 {
				return false
			}
		}
		return true
	})
	all[0].Kill()
	c.requireOnce(t)
	for i, s := range all[1:] {
		require.Positive(t, metricOf(t, s, `queen_timers_fired_total{result="fired"}`), "sweeper %d", i+1)
	}
}

func TestMetricsOfLatenessAndRejectedReads(t *testing.T) {
	t.Parallel()
	c := own(t)
	s := harness.StartSweeper(t, c.DB)
	c.promise(t, schedule(c.queue, "k", "part", -1500))
	c.requireOnce(t)
	harness.Eventually(t, timeout, "the lag of a fire is noted", func() bool {
		return metricOf(t, s, `queen_timers_lateness_seconds_count`) == 1 && metricOf(t, s, `queen_timers_lateness_seconds_sum`) >= 1.5
	})
	a, err := c.Call(t.Context(), http.MethodGet, "/metrics/prometheus", nil)
	require.NoError(t, err)
	for _, reason := range []string{"rate_limited", "quota", "pool", "disabled"} {
		require.Contains(t, string(a.Body), `queen_kv_read_rejected_total{reason="`+reason+`"}`)
	}
}
