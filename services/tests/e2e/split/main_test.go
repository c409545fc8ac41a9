// Package split_test runs `broker split` on real primaries and standbys.
package split_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

const (
	alpha = "aaaaaaaa-0000-4000-8000-000000000000"
	beta  = "bbbbbbbb-0000-4000-8000-000000000000"
	gamma = "cccccccc-0000-4000-8000-000000000000"

	timeout = 90 * time.Second

	// Results of state.
	active    = "active"
	splitting = "suspended split"
	elsewhere = "suspended otherCell"
)

// Exit codes.
const (
	done       = 0
	failed     = 1
	unfinished = 3
)

// pair is the two servers of a split.
type pair struct{ from, to *harness.Node }

// startPair starts a cell without services, in which each tenant has a queue, and a standby.
func startPair(t *testing.T) pair {
	t.Helper()
	from := harness.StartPrimary(t)
	from.DB.Exec(t, `INSERT INTO queen.queues (tenant_id, name) SELECT unnest($1::uuid[]), 'orders'`, []string{alpha, beta, gamma})
	return pair{from, from.AddStandby(t)}
}

// split starts the command for a list of tenants. Later options override earlier ones.
func (p pair) split(t *testing.T, tenants string, options ...string) *harness.Split {
	t.Helper()
	return harness.StartSplit(t, slices.Concat([]string{
		"--from", p.from.DB.OwnerURL(), "--to", p.to.DB.OwnerURL(), "--tenant", tenants, "--max-lag=1m", "--timeout=1m",
	}, options)...)
}

// holdAfter runs the command until a server has executed a call, and withholds the response.
func (p pair) holdAfter(t *testing.T, call, tenants string, options ...string) (split *harness.Split, release func()) {
	t.Helper()
	from, to := harness.NewProxy(t, p.from.DB), harness.NewProxy(t, p.to.DB)
	atFrom, atTo := from.HoldResponse(call), to.HoldResponse(call)
	split = p.split(t, tenants, append(options, "--from", p.from.DB.OwnerURL(from.Env()...), "--to", p.to.DB.OwnerURL(to.Env()...))...)
	select {
	case <-atFrom.Caught:
	case <-atTo.Caught:
	case <-split.Ended():
		require.FailNow(t, "split ended before "+call, split.Log())
	}
	return split, func() { atFrom.Release(); atTo.Release() }
}

func (p pair) killAfter(t *testing.T, call, tenants string, options ...string) {
	t.Helper()
	split, release := p.holdAfter(t, call, tenants, options...)
	split.Kill()
	release()
}

func state(t *testing.T, n *harness.Node, tenant string) string {
	t.Helper()
	return harness.Value[string](t, n.DB, `SELECT COALESCE((SELECT state || ' ' || cause FROM queen.suspended_tenants WHERE tenant_id = $1), 'active')`, tenant)
}

// requireStates compares the states of alpha, beta and gamma.
func requireStates(t *testing.T, n *harness.Node, want ...string) {
	t.Helper()
	require.Equal(t, want, []string{state(t, n, alpha), state(t, n, beta), state(t, n, gamma)})
}

func isStandby(t *testing.T, n *harness.Node) bool {
	t.Helper()
	return harness.Value[bool](t, n.DB, `SELECT pg_is_in_recovery()`)
}

func pauseReplay(t *testing.T, n *harness.Node) {
	t.Helper()
	n.DB.Exec(t, `SELECT pg_wal_replay_pause()`)
	harness.Eventually(t, timeout, "the replay pauses", func() bool {
		return harness.Value[bool](t, n.DB, `SELECT pg_get_wal_replay_pause_state() = 'paused'`)
	})
}

func awaitLog(t *testing.T, service interface{ Log() string }, text string) {
	t.Helper()
	harness.Eventually(t, timeout, "a service logs "+text, func() bool { return strings.Contains(service.Log(), text) })
}

// awaitPush waits until a push of a tenant is stored.
func awaitPush(t *testing.T, c *harness.Client, tenant string) {
	t.Helper()
	harness.Eventually(t, timeout, "a push of "+tenant, func() bool {
		results, err := c.WithToken(tenant).TryPush(t.Context(), harness.Item{Queue: "orders", Payload: 1})
		return err == nil && results[0].Status == "queued"
	})
}

func startBroker(t *testing.T, setup harness.Setup) *harness.Installation {
	t.Helper()
	setup.Brokers, setup.Ops, setup.Env = 1, true, append(setup.Env, harness.TenancyByClaim()...)
	return harness.StartSetup(t, setup)
}
