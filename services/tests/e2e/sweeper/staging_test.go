package sweeper_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// These procedure names identify the statements of the staging loop.
const (
	stagedProbeCall = "log_staged_probe_v1"
	stagedMoveCall  = "log_staged_move_v1"
)

// sendRound sends ten messages to each of three partitions in one transaction, and appends their ids
// to want.
func (c *fixture) sendRound(t *testing.T, want map[string][]string) {
	t.Helper()
	ids := harness.Value[[]string](t, c.DB,
		`SELECT array_agg(queen.send($1, to_jsonb(g), 'part-' || g % 3)::TEXT) FROM generate_series(0, 29) AS g`, c.queue)
	for i, id := range ids {
		partition := fmt.Sprint("part-", i%3)
		want[partition] = append(want[partition], id)
	}
}

func (c *fixture) moved(t *testing.T) {
	t.Helper()
	harness.Eventually(t, timeout, "nothing is staged", func() bool {
		return harness.Value[bool](t, c.DB, `SELECT NOT EXISTS (SELECT FROM queen.log_staged)`)
	})
}

// Wherever a sweeper stops in a move, each message is stored once and in order, without a dedup window.
func TestSweeperFailsDuringAMove(t *testing.T) {
	t.Parallel()
	c := own(t)
	want := map[string][]string{}
	c.DB.Exec(t, `SELECT queen.log_provision_v1('{00000000-0000-0000-0000-000000000001}', ARRAY[$1], '{part-0}')`, c.queue)
	c.DB.Exec(t, `UPDATE queen.queues SET dedup_window_seconds = 0`)
	proxy := harness.NewProxy(t, c.DB)
	s := harness.StartSweeper(t, c.DB, proxy.Env()...)

	lost := proxy.DropResponse(stagedMoveCall)
	c.sendRound(t, want)
	await(t, lost, "the response to the move")
	for _, hold := range []func(string) *harness.Held{proxy.HoldStatement, proxy.HoldResponse} {
		c.moved(t)
		held := hold(stagedMoveCall)
		c.sendRound(t, want)
		await(t, held.Caught, "the move")
		s.Kill()
		s.Restart(t)
	}
	c.moved(t)

	// A frozen sweeper delays no other, and what it stores when it continues is stale.
	frozen := proxy.HoldStatement(stagedMoveCall)
	c.sendRound(t, want)
	await(t, frozen.Caught, "the move")
	other := harness.StartSweeper(t, c.DB)
	c.sendRound(t, want)
	c.moved(t)
	probes := s.Metric(t, "queen_staging_probes_total")
	frozen.Release()
	harness.Eventually(t, timeout, "both have finished", func() bool {
		return s.Metric(t, "queen_staging_probes_total") > probes && other.Metric(t, "queen_staging_lateness_seconds_count") == 60
	})
	require.Equal(t, want, c.messages(t))
	require.Equal(t, 150, c.stored(t))
}

// While nothing is ready, the staging loop runs one statement ten times a second, and no other.
func TestAnIdleStagingLoopOnlyProbes(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true})
	c := newFixture(inst.Broker)
	c.logStatements(t)
	c.DB.Exec(t, `SELECT queen.send($1, '1', deliver_at => now() + INTERVAL '1 hour')`, c.queue)
	began := time.Now()
	s := harness.StartSweeper(t, c.DB, "PG_USER=sweeper")
	harness.Eventually(t, timeout, "it has probed three times", func() bool { return s.Metric(t, "queen_staging_probes_total") >= 3 })
	// The shutdown cancels a probe only now and then, so cause that.
	lock, err := c.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	_, err = lock.Exec(t.Context(), `LOCK TABLE queen.log_staged`)
	require.NoError(t, err)
	harness.Eventually(t, timeout, "a probe waits", func() bool {
		return harness.Value[bool](t, c.DB, `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE usename = 'sweeper' AND wait_event_type = 'Lock')`)
	})
	s.Terminate(t)
	require.NoError(t, lock.Rollback(t.Context()))
	seconds := int(time.Since(began).Seconds())
	log := c.loggedStatements(t)
	probes := strings.Count(log, stagedProbeCall)
	require.GreaterOrEqual(t, probes, 2)
	require.LessOrEqual(t, probes, 10*(seconds+1))
	require.Equal(t, probes, strings.Count(log, "queen.log_staged"))
	require.NotContains(t, log, "queen.log_schedule")
}
