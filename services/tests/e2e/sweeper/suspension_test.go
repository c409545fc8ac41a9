package sweeper_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The sweeper has claimed timers and read staged messages of two tenants when one of them is suspended.
func TestASuspensionInterruptsASweeper(t *testing.T) {
	t.Parallel()
	const tenantPath = "/api/v1/system/tenants/00000000-0000-0000-0000-000000000001"
	timers := own(t)
	db, sent, scheduled, other := timers.DB, newFixture(timers.Broker), newFixture(timers.Broker), newFixture(timers.Broker)
	timers.promise(t, timers.backlog(t, 100, 3)...)
	want := map[string][]string{}
	sent.sendRound(t, want)
	scheduled.putSchedule(t, "k", `{"cron":"@yearly","payload":1}`)
	db.Exec(t, `SELECT queen.send($1, '1', deliver_at => now() + INTERVAL '1 hour')`, scheduled.queue)
	addOthers := func() {
		db.Exec(t, `INSERT INTO queen.log_timers (tenant_id, queue, timer_key, deliver_at, txn, message_id, payload)
			VALUES (gen_random_uuid(), $1, 'k', now() - INTERVAL '1 hour', 't', gen_random_uuid(), '1')`, other.queue)
		db.Exec(t, `INSERT INTO queen.log_staged (shard, tenant_id, message_id, queue, "partition", payload)
			VALUES (queen.log_staged_shard_v1($1, 'p'), gen_random_uuid(), gen_random_uuid(), $1, 'p', '1')`, other.queue)
	}
	addOthers()

	proxy := harness.NewProxy(t, db)
	fire, move := proxy.HoldStatement(fireCall), proxy.HoldStatement(stagedMoveCall)
	s := harness.StartSweeper(t, db, append(proxy.Env(), "QUEEN_SWEEPER_LEASE_MS=600000", "QUEEN_SWEEPER_PARALLELISM=1")...)
	await(t, fire.Caught, "the fire")
	await(t, move.Caught, "the move")
	require.Equal(t, http.StatusOK, timers.Post(t, tenantPath+"/suspend", "").Status)
	db.Exec(t, `UPDATE queen.log_schedules SET next_at = '2020-01-01Z'`)
	db.Exec(t, `UPDATE queen.log_staged_delayed SET deliver_at = '2020-01-01Z'`)
	fire.Release()
	move.Release()
	addOthers()
	harness.Eventually(t, timeout, "the other tenants have their messages", func() bool { return other.stored(t) == 4 })
	harness.Eventually(t, timeout, "the metrics show the suspension and nothing overdue", func() bool {
		return timers.Metric(t, `queen_tenants_suspended{cause="operator",state="suspended"}`) == 1 &&
			timers.Metric(t, "queen_staging_backlog_messages")+timers.Metric(t, "queen_schedules_oldest_late_seconds") == 0 &&
			s.Metric(t, "queen_timers_oldest_late_seconds") == 0
	})
	require.Zero(t, timers.stored(t)+sent.stored(t)+scheduled.stored(t))
	require.Equal(t, 100, timers.claimed(t))

	// As in a new cell, the sweeper that holds the claims is gone.
	s.Kill()
	harness.StartSweeper(t, db)
	require.Equal(t, http.StatusOK, timers.Post(t, tenantPath+"/resume", "").Status)
	timers.requireOnce(t)
	timers.requireOrder(t)
	harness.Eventually(t, timeout, "the schedule and the delayed message arrive", func() bool { return scheduled.stored(t) == 2 })
	sent.moved(t)
	require.Equal(t, want, sent.messages(t))
}
