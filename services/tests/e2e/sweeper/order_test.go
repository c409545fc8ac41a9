package sweeper_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestSeveralSweepersKeepTheOrderOfABacklog(t *testing.T) {
	t.Parallel()
	c := own(t)
	c.flip(t, `{"timersFire":false}`)
	ops := make([]object, longtest.Pick(750, 10_000))
	for i, key := range rand.Perm(len(ops)) {
		// Each request has only three due times, so most timers are ordered by their position.
		ops[i] = schedule(c.queue, fmt.Sprint("k", key), fmt.Sprint("part-", rand.IntN(8)), -1000*rand.IntN(3))
	}
	c.promise(t, ops...)
	for range 3 {
		harness.StartSweeper(t, c.DB, "QUEEN_SWEEPER_CLAIM_BATCH=20", "QUEEN_SWEEPER_MAX_FIRE_BYTES=500", "QUEEN_SWEEPER_PARALLELISM=2")
	}
	c.flip(t, `{"timersFire":true}`)
	c.requireOnce(t)
	c.requireOrder(t)
}

func TestAFrozenSweeperHoldsUpOnlyItsPartitions(t *testing.T) {
	t.Parallel()
	c := own(t)
	c.promise(t, c.backlog(t, 600, 1)...)
	proxy := harness.NewProxy(t, c.DB)
	held := proxy.HoldStatement(fireCall)
	harness.StartSweeper(t, c.DB, append(proxy.Env(), "QUEEN_SWEEPER_LEASE_MS=3600000")...)
	await(t, held.Caught, "the fire")

	harness.StartSweeper(t, c.DB)
	c.promise(t, schedule(c.queue, "other", "other", 0))
	harness.Eventually(t, timeout, "the other partition gets its timer", func() bool { return c.stored(t) > 0 })
	require.Equal(t, 1, c.stored(t))
	c.endLeases(t)
	c.fired(t)
	held.Release()
	c.requireOnce(t)
	c.requireOrder(t)
}

func TestTimersAreChangedWhileTheyFire(t *testing.T) {
	t.Parallel()
	c := own(t)
	c.promise(t, schedule(c.queue, "route", "p", 0), schedule(c.queue, "transaction", "p", 0), schedule(c.queue, "cancelled", "p", 0))
	c.promises = c.promises[:2]
	proxy := harness.NewProxy(t, c.DB)
	held := proxy.HoldStatement(fireCall)
	harness.StartSweeper(t, c.DB, proxy.Env()...)
	await(t, held.Caught, "the fire")

	c.promise(t, schedule(c.queue, "route", "p", 0))
	response := c.Post(t, txPath, marshal(t, object{"timers": []object{
		schedule(c.queue, "transaction", "moved", 0), {"op": "cancel", "queue": c.queue, "timerKey": "cancelled"},
	}}))
	var transaction struct {
		Results []object `json:"results"`
	}
	response.Into(t, &transaction)
	require.Len(t, transaction.Results, 2, response)
	require.Equal(t, []any{"scheduled", "cancelled"}, []any{transaction.Results[0]["status"], transaction.Results[1]["status"]})
	c.note(t, transaction.Results[0], "moved")
	held.Release()
	c.requireOnce(t)
	c.requireOrder(t)
}

func TestSeveralSweepersKeepTheOrderOfDelayedMessages(t *testing.T) {
	t.Parallel()
	c := own(t)
	const messages = 12_000 // more than two promotions take
	for range 3 {
		harness.StartSweeper(t, c.DB)
	}
	c.DB.Exec(t, `SELECT count(queen.send($1, to_jsonb(g), deliver_at => now() + INTERVAL '1 hour' - g / 3 * INTERVAL '1 ms'))
		FROM generate_series(0, $2 - 1) AS g`, c.queue, messages)
	c.DB.Exec(t, `UPDATE queen.log_staged_delayed SET deliver_at = deliver_at - INTERVAL '1 hour'`)
	harness.Eventually(t, timeout, "all are stored", func() bool { return c.stored(t) == messages })

	var want, got []string
	for due := messages/3 - 1; due >= 0; due-- {
		want = append(want, fmt.Sprint(3*due), fmt.Sprint(3*due+1), fmt.Sprint(3*due+2))
	}
	for len(got) < messages {
		got = append(got, c.PopPartition(t, c.queue, "Default", "autoAck=true&batch=1000&wait=true").Payloads()...)
	}
	require.True(t, slices.Equal(want, got), "by due time, and then in the order of the calls")
}
