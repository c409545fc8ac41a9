package split_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestBothCellsCanBeSplitAgain(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	p.from.DB.Exec(t, `INSERT INTO queen.system_state (key, value) VALUES ('cluster_id', to_jsonb(gen_random_uuid()))`)
	p.from.DB.Exec(t, `SELECT queen.tenants_suspend_v1($1, 'operator')`, []string{beta, gamma})
	p.split(t, alpha+","+beta).RequireExit(t, done, "stay so in the new cell: "+beta)
	requireStates(t, p.to, active, "suspended operator", elsewhere)
	require.Equal(t, elsewhere, state(t, p.to, harness.DefaultTenant))

	first, second := pair{p.from, p.from.AddStandby(t)}, pair{p.to, p.to.AddStandby(t)}
	pair{first.from, second.to}.changesNothing(t, failed, "belongs to another cell", gamma)
	first.changesNothing(t, failed, "lives in another cell", alpha)
	first.split(t, gamma).RequireExit(t, done)
	second.split(t, alpha).RequireExit(t, done)
	requireStates(t, first.from, elsewhere, elsewhere, elsewhere)
	requireStates(t, first.to, elsewhere, elsewhere, "suspended operator")
	requireStates(t, second.from, elsewhere, "suspended operator", elsewhere)
	requireStates(t, second.to, active, elsewhere, elsewhere)

	value := func(n *harness.Node, key string) string {
		return harness.Value[string](t, n.DB, `SELECT value::text FROM queen.system_state WHERE key = $1`, key)
	}
	for _, p := range []pair{p, first, second} {
		require.Equal(t, value(p.from, "cluster_id"), value(p.to, "split_from"))
		require.NotEqual(t, value(p.from, "cluster_id"), value(p.to, "cluster_id"))
	}
}

// The broker lists the copy before the standby that takes over.
func TestOldCellFailsOverDuringASplit(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	successor := p.from.AddStandby(t)
	b := startBroker(t, harness.Setup{Database: harness.AnyOf(t, p.from, p.to, successor)})
	p.untilPromotion(t, alpha).Kill()
	p.to.Promote(t)
	successor.CatchUp(t)
	p.from.Kill(t)
	successor.Promote(t)
	awaitPush(t, b.Client, beta)
	require.NotEmpty(t, contents(t, successor.DB, beta))
	require.Empty(t, contents(t, p.to.DB, beta))

	p.split(t, alpha, "--from", b.DB.OwnerURL()).RequireExit(t, done)
	requireStates(t, successor, elsewhere, active, active)
	requireStates(t, p.to, active, elsewhere, elsewhere)

	// The new cell is now the only primary among the broker's hosts.
	successor.Stop(t)
	awaitLog(t, b, "belongs to another cell")
	successor.Start(t)
	awaitPush(t, b.Client, beta)
}

func TestOldCellFailsOverToTheStandbyOfTheSplit(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	b := startBroker(t, harness.Setup{Database: harness.AnyOf(t, p.from, p.to)})
	p.untilPromotion(t, alpha).Kill()
	p.from.Kill(t)
	p.to.Promote(t)
	awaitLog(t, b, inactiveCopy)
	pair{p.to, p.from}.split(t, alpha, "--abandon", "--force").RequireExit(t, done)
	awaitPush(t, b.Client, alpha)
	awaitPush(t, b.Client, beta)
}

func TestApplicationThatStaysNeverWritesToTheCopy(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	p.from.DB.Exec(t, `CREATE ROLE shop; SELECT queen.grant_application('shop', '`+beta+`')`)
	send := func() {
		t.Helper()
		const sql = `SET LOCAL SESSION AUTHORIZATION shop; SELECT queen.send('orders', '1')`
		p.from.DB.Exec(t, sql)
		_, err := p.to.DB.Pool.Exec(t.Context(), sql)
		require.ErrorContains(t, err, "the tenant is suspended")
	}
	p.untilPromotion(t, alpha).Kill()
	p.to.Promote(t)
	send()
	p.killAfter(t, "split_promoted_v1", alpha)
	p.to.Kill(t) // the copy is recognized even without its server ids
	p.to.Start(t)
	send()
	p.split(t, alpha).RequireExit(t, done)
	send()
}

func TestStandbyWithANameAndASlotCrashes(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	p.from.DB.Exec(t, `SELECT pg_create_physical_replication_slot('cell_b')`)
	p.to.DB.Exec(t, `ALTER SYSTEM SET primary_slot_name = 'cell_b'`)
	p.to.DB.Exec(t, `ALTER SYSTEM SET cluster_name = 'cell_b'`)
	p.to.Start(t)
	split := p.untilPromotion(t, alpha)
	p.to.Kill(t)
	p.to.Start(t)
	p.to.Promote(t)
	split.RequireExit(t, done, `drop the replication slot "cell_b"`)
}

func TestBothSidesReplicateSynchronously(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	p.from.AddStandby(t)
	last := p.from.AddStandby(t)
	last.Set(t, "primary_conninfo", p.to.DB.OwnerURL())
	harness.Eventually(t, timeout, "the standby has a standby", func() bool {
		return harness.Value[bool](t, p.to.DB, `SELECT count(flush_lsn) = 1 FROM pg_stat_replication WHERE state = 'streaming'`)
	})
	p.from.Set(t, "synchronous_standby_names", "ANY 1 (*)")
	p.to.Set(t, "synchronous_standby_names", "ANY 1 (*)")
	p.split(t, alpha).RequireExit(t, done)
	p.to.Kill(t)
	last.Promote(t)
	requireStates(t, last, active, elsewhere, elsewhere)
}

func TestOnlyServicesWaitForASplitWithoutALimit(t *testing.T) {
	t.Parallel()
	p, shortWait := startPair(t), []string{"QUEEN_BOOT_DB_WAIT_MS=3000"}
	b := startBroker(t, harness.Setup{Database: p.to.DB, NoWait: true, Env: shortWait})
	awaitLog(t, b, "the server is a standby")
	require.Contains(t, harness.RunBroker(t, p.to.DB, shortWait, "migrate").Stderr, "the server is a standby")
	p.split(t, alpha).RequireExit(t, done)
	awaitPush(t, b.Client, alpha)
}
