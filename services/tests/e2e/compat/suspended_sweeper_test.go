package compat_test

import (
	"net/http"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestAReleasedSweeperObeysASuspension(t *testing.T) {
	t.Parallel()
	eachRelease(t, 6, obeysASuspension)
}

func obeysASuspension(t *testing.T, released version) {
	t.Helper()
	db := harness.NewDatabaseFor(t, true)
	b := current.StartBroker(t, db, "QUEEN_TENANCY_HEADER=true", "QUEEN_KV_TRUSTED_PROXY=true", "QUEEN_KV_REQUIRE_GRANT=false")
	leaving, staying := uuid.NewString(), "00000000-0000-0000-0000-000000000001"
	for tenant, sender := range map[string]*harness.Database{leaving: db.Application(t, leaving), staying: db} {
		c := b.WithTenantHeader(tenant)
		require.Equal(t, http.StatusOK, c.Post(t, "/api/v1/timers", `{"operations":[`+timer("q", "k", 0, "1")+`]}`).Status)
		put, err := c.Call(t.Context(), http.MethodPut, "/api/v1/schedules/q/k", []byte(`{"cron":"@yearly","payload":2}`), "Content-Type", "application/json")
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, put.Status, put)
		conn, err := pgx.Connect(t.Context(), sender.URL())
		require.NoError(t, err)
		_, err = conn.Exec(t.Context(), `SELECT queen.send('q', '3'), queen.send('q', '4', deliver_at => now() + INTERVAL '1 hour')`)
		require.NoError(t, err)
		require.NoError(t, conn.Close(t.Context()))
	}
	stored := func(tenant string) int {
		return harness.Value[int](t, db, `SELECT COALESCE(sum(p.last_offset + 1), 0)::int
			FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE q.tenant_id = $1`, tenant)
	}

	proxy := harness.NewProxy(t, db)
	fire, move := proxy.HoldStatement("log_timers_fire_v1"), proxy.HoldStatement("log_staged_move_v1")
	s := released.StartSweeper(t, db, append(proxy.Env(), "QUEEN_SWEEPER_LEASE_MS=600000", "QUEEN_SWEEPER_PARALLELISM=1")...)
	awaitCaught(t, fire)
	awaitCaught(t, move)
	post(t, b, "/api/v1/system/tenants/"+leaving+"/suspend", "")
	db.Exec(t, `UPDATE queen.log_schedules SET next_at = '2020-01-01Z'`)
	db.Exec(t, `UPDATE queen.log_staged_delayed SET deliver_at = '2020-01-01Z'`)
	fire.Release()
	move.Release()
	harness.Eventually(t, timeout, "the active tenant has its messages, and the scans have advanced", func() bool {
		return stored(staying) == 4 && harness.Value[bool](t, db, `SELECT count(*) = 4 FROM queen.scan_starts WHERE 0 < ALL (starts)`)
	})
	require.Zero(t, stored(leaving))
	require.Zero(t, harness.Value[int](t, db, `SELECT attempts FROM queen.log_timers`))

	post(t, b, "/api/v1/system/tenants/"+leaving+"/resume", "")
	harness.Eventually(t, timeout, "the resumed tenant has its messages", func() bool { return stored(leaving) == 4 })
	require.NotContains(t, s.Log(), "suspended")
}
