package split_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/audit"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// drill is a cell under the checked load of three tenants, and the waiting services of a new cell,
// behind HAProxy. Its tests do not run in parallel, because an overload would be an error for those that stay.
type drill struct {
	pair
	t                *testing.T
	oldCell, newCell *harness.Installation
	proxy            *harness.HAProxy
	moving           []string
	loads            map[string]*audit.Load
	leases           map[string]harness.Popped
}

func startCell(t *testing.T, setup harness.Setup) *harness.Installation {
	t.Helper()
	key := "QUEEN_ENCRYPTION_KEY=" + strings.Repeat("5a", 32)
	setup.Sweepers, setup.Ops, setup.Spool, setup.SweeperEnv = 1, true, true, []string{key}
	setup.Env = append(harness.TenancyByClaim(), key, "QUEEN_KV_REQUIRE_GRANT=false", "QUEEN_KV_POOL_SIZE=8")
	harness.LaunchMaintainer(t, setup.Database, "RETENTION_INTERVAL=500")
	return harness.StartSetup(t, setup)
}

func startDrill(t *testing.T, moving ...string) *drill {
	t.Helper()
	d := &drill{pair: startPair(t), t: t, moving: moving, loads: map[string]*audit.Load{}, leases: map[string]harness.Popped{}}
	d.oldCell = startCell(t, harness.Setup{Database: d.from.DB, Brokers: 2})
	d.newCell = startCell(t, harness.Setup{Database: d.to.DB, Brokers: 1, NoWait: true})
	d.proxy = harness.StartHAProxy(t, map[string]*harness.Broker{"a": d.oldCell.Broker, "b": d.newCell.Broker})
	for _, tenant := range []string{alpha, beta, gamma} {
		c := d.proxy.WithToken(tenant)
		c.Configure(t, "leased", `{"leaseTime":3600}`)
		c.PushEach(t, "leased", "p", 2)
		d.leases[tenant] = c.Pop(t, "leased", "batch=1&wait=true")
		res := c.Post(t, "/api/v1/timers", `{"operations":[{"op":"schedule","queue":"reminders","timerKey":"k","txn":"k","delayMs":3600000,"payload":"MQ=="}]}`)
		require.Equal(t, http.StatusOK, res.Status, res)
		d.loads[tenant] = audit.StartTenant(t, d.oldCell, d.proxy.Client, audit.Tenant{ID: tenant, Stays: !slices.Contains(moving, tenant)})
	}
	d.awaitProgress()
	awaitLog(t, d.newCell, "the server is a standby")
	return d
}

func (d *drill) awaitProgress() {
	d.t.Helper()
	for _, load := range d.loads {
		load.AwaitProgress()
	}
}

// otherCell returns the cell in which a tenant does not live after the split.
func (d *drill) otherCell(tenant string) *harness.Installation {
	if slices.Contains(d.moving, tenant) {
		return d.oldCell
	}
	return d.newCell
}

// contents sums up what a tenant has written to a database.
func contents(t *testing.T, db *harness.Database, tenant string) string {
	t.Helper()
	return harness.Value[string](t, db, `SELECT concat_ws(E'\n',
		(SELECT string_agg(concat_ws(' ', q.name, p.name, p.last_offset,
		        (SELECT md5(string_agg(c::text, '' ORDER BY c::text)) FROM queen.log_consumers c WHERE c.partition_id = p.id)), E'\n' ORDER BY p.id)
		 FROM queen.queues q JOIN queen.log_partitions p ON p.queue_id = q.id WHERE q.tenant_id = $1),
		(SELECT 'timers ' || string_agg(timer_key, ' ' ORDER BY timer_key) FROM queen.log_timers WHERE tenant_id = $1),
		(SELECT 'staged ' || NULLIF(count(*), 0) FROM queen.log_staged WHERE tenant_id = $1),
		(SELECT 'keys ' || sum(version) FROM queen.kv WHERE tenant_id = $1),
		(SELECT 'state ' || string_agg(s.value::text, ' ') FROM queen_streams.state s JOIN queen_streams.queries q ON q.id = s.query_id WHERE q.tenant_id = $1))`, tenant)
}

// route sends the moved tenants to the new cell, and reports their pause.
func (d *drill) route() {
	t := d.t
	d.proxy.Route(t, "b", d.moving...)
	for _, tenant := range d.moving {
		d.loads[tenant].MoveTo(d.newCell)
	}
	awaitPush(t, d.proxy.Client, d.moving[0])
	logPause(t, d.from, d.moving[0])
}

func logPause(t *testing.T, from *harness.Node, tenant string) {
	t.Helper()
	began := harness.Value[time.Time](t, from.DB, `SELECT suspended_at FROM queen.suspended_tenants WHERE tenant_id = $1`, tenant)
	t.Logf("the pause from the suspension to a push in the new cell was %.1f s; the aim is under 10 s", time.Since(began).Seconds())
}

// finish follows a finished split with the operator's remaining steps, and checks the load.
func (d *drill) finish() {
	t, left := d.t, map[string]string{}
	for tenant := range d.loads {
		left[tenant] = contents(t, d.otherCell(tenant).DB, tenant)
	}
	d.route()
	for _, n := range []*harness.Node{d.from, d.to} { // each tenant's timer is now due on both sides
		require.EqualValues(t, 3, n.DB.Exec(t, `UPDATE queen.log_timers SET deliver_at = now() WHERE queue = 'reminders'`))
	}
	d.awaitProgress()
	for tenant := range d.loads {
		d.checkLeaseAndTimer(tenant)
	}
	for tenant := range d.loads {
		other := d.otherCell(tenant)
		res := other.WithToken(tenant).Post(t, "/api/v1/push", `{"items":[{"queue":"orders","payload":1}]}`)
		require.Equal(t, http.StatusServiceUnavailable, res.Status, "a stale route: %s", res)
		require.Equal(t, left[tenant], contents(t, other.DB, tenant), "%s has written in the other cell", tenant)
		harness.Eventually(t, timeout, "the erasure of "+tenant, func() bool {
			return other.WithToken(tenant).Delete(t, "/api/v1/system/tenants/"+tenant).Status == http.StatusOK
		})
		require.Empty(t, contents(t, other.DB, tenant))
	}
	for _, load := range d.loads {
		load.Finish()
	}
	require.Positive(t, harness.Value[int](t, d.to.DB, `SELECT count(*) FROM queen.log_segment_keys`), "encrypted partitions")
}

// checkLeaseAndTimer uses the lease and the timer that a tenant has had since before the split.
func (d *drill) checkLeaseAndTimer(tenant string) {
	t, c := d.t, d.proxy.WithToken(tenant)
	c.RequireNone(t, harness.PopPath("leased", "batch=1"))
	c.AckOK(t, "", d.leases[tenant].Acks("completed")...)
	require.Len(t, c.Pop(t, "leased", "batch=10&wait=true").Messages, 1)
	require.Len(t, c.Pop(t, "reminders", "batch=10&wait=true").Messages, 1)
}

func TestSplitUnderLoad(t *testing.T) {
	d := startDrill(t, alpha)
	split := d.split(t, alpha, "--applications-move")
	split.RequireExit(t, done, "Route these tenants to the new cell")
	t.Log(split.Log())
	d.finish()
}

func TestSplitUnderLoadIsKilledAfterEachStep(t *testing.T) {
	const moving = alpha + "," + beta
	d := startDrill(t, alpha, beta)
	kill := func(call, phase string) {
		t.Helper()
		d.killAfter(t, call, moving, "--applications-move")
		require.Equal(t, phase, harness.Value[string](t, d.from.DB, `SELECT queen.split_v1() ->> 'phase'`), "after %s", call)
	}
	kill("split_begin_v1", "suspending")
	d.split(t, moving, "--abandon").RequireExit(t, done)
	d.loads[alpha].AwaitProgress()

	kill("split_begin_v1", "suspending")
	kill("tenants_await_writers_v1", "suspending")
	suspended := contents(t, d.from.DB, alpha)
	operator := d.oldCell.WithToken(harness.DefaultTenant)
	require.Equal(t, http.StatusConflict, operator.Post(t, "/api/v1/system/tenants/"+alpha+"/resume?force=true", "").Status)
	require.Equal(t, http.StatusConflict, operator.Delete(t, "/api/v1/system/tenants/"+alpha).Status)
	kill("split_advance_v1", "suspended")
	kill("split_advance_v1", "promoting")
	kill("pg_promote(FALSE)", "promoting")

	// The copy is writable now, and has timers and a schedule of the tenant that stays.
	harness.Eventually(t, timeout, "the promotion", func() bool { return !isStandby(t, d.to) })
	copied := contents(t, d.to.DB, gamma)
	d.loads[gamma].AwaitProgress()
	kill("split_promoted_v1", "promoting")
	kill("split_advance_v1", "committed")
	ready, _ := d.newCell.Ready(t.Context())
	require.False(t, ready)
	require.Equal(t, suspended, contents(t, d.to.DB, alpha))

	kill("split_activate_v1", "committed")
	requireStates(t, d.from, splitting, splitting, active)
	requireStates(t, d.to, active, active, elsewhere)
	kill("split_advance_v1", "finished")
	d.split(t, moving).RequireExit(t, done, "already finished")
	require.Equal(t, copied, contents(t, d.to.DB, gamma))
	require.Equal(t, suspended, contents(t, d.from.DB, alpha))
	d.finish()
}
