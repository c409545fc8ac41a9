package queenctl_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestChecklistNamesTheSettingsOfATrial(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true, Owner: true, NoMesh: true, Env: []string{"JWT_ENABLED=false", "JWT_TENANT_CLAIM="}})
	harness.StartMaintainer(t, inst.DB)
	c := newCtl(t, inst.Broker, harness.DefaultTenant)
	c.PushTogether(t, "orders", "p", 1)
	c.ok(t, "queue", "configure", "empty")
	inst.DB.Exec(t, `ALTER SYSTEM SET autovacuum = off`)
	inst.DB.Exec(t, `SELECT pg_reload_conf()`)
	c.awaitFindings(t, 1, "--production", "authentication: Anyone who reaches", "New queues give a failed message up", "New queues never delete",
		"is in no mesh", "QUEEN_SHUTDOWN_DELAY_MS", "No sweeper", "with fsync off", "with autovacuum off", "as a superuser",
		`warning  retries: 2 queues`, `"orders" has no retention`, `"empty" has no retention`)
	require.NotContains(t, c.run(t, "", "doctor", "--production", "--max-retained", "1").stdout, "has no retention")
	c.awaitFindings(t, 0, "", "Nothing is wrong.")
}

func TestChecklistPassesOnlyWhenAllOfItHasRun(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{
		Brokers: 2, Sweepers: 1, Server: true, Settings: map[string]string{"fsync": "on"}, Env: []string{"QUEEN_SHUTDOWN_DELAY_MS=1", harness.BuiltInDefaults},
	})
	harness.StartMaintainer(t, inst.DB)
	c := newCtl(t, inst.Each[0], harness.DefaultTenant)
	c.ok(t, "defaults", "set", "--recommended")
	c.PushTogether(t, "orders", "p", 1)
	c.awaitFindings(t, 0, "--production", "authentication, defaults, brokers, sweeper, postgres-settings", "Nothing is wrong.")

	newCtl(t, c.broker, harness.Tenant()).awaitFindings(t, 1, "--production", "may not run all of the checklist", "New queues never delete")

	require.Equal(t, http.StatusBadRequest, c.Get(t, "/api/v1/findings?production=perhaps").Status)

	inst.Each[1].Terminate(t)
	c.awaitFindings(t, 1, "--production", "sees no other broker")
}

func TestChecklistNeedsATenantWhereAHeaderSelectsIt(t *testing.T) {
	t.Parallel()
	c := ownBroker(t, harness.TenancyByHeader()...).with("QUEEN_TOKEN=")
	harness.StartMaintainer(t, c.broker.DB)
	c.awaitFindings(t, 1, "--production", "configuration: The broker needs a tenant", "--tenant", harness.DefaultTenant)
	c.awaitFindings(t, 1, "--production --tenant "+harness.DefaultTenant, "No sweeper", "QUEEN_SHUTDOWN_DELAY_MS")
}
