package split_test

import (
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// snapshot holds the role of a server, and the versions of all rows that a split writes.
func snapshot(t *testing.T, n *harness.Node) string {
	t.Helper()
	return harness.Value[string](t, n.DB, `SELECT concat(pg_is_in_recovery(),
		ARRAY(SELECT (xmin, s) FROM queen.system_state s WHERE key IN ('split', 'split_from', 'cluster_id', 'suspensions') ORDER BY key),
		ARRAY(SELECT (xmin, s) FROM queen.suspended_tenants s ORDER BY tenant_id))`)
}

// changesNothing requires that the command ends with a code and a text, and leaves both servers as they are.
func (p pair) changesNothing(t *testing.T, code int, text, tenants string, options ...string) {
	t.Helper()
	both := func() string {
		if isStandby(t, p.to) { // it may still replay the test's own changes
			return snapshot(t, p.from)
		}
		return snapshot(t, p.from) + snapshot(t, p.to)
	}
	before, split := both(), p.split(t, tenants, options...)
	split.RequireExit(t, code, text)
	require.NotContains(t, split.Log(), "s3cret")
	require.Equal(t, before, both())
}

func connect(t *testing.T, url, sql string) (disconnect func()) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	disconnect = func() { _ = conn.Close(t.Context()) }
	t.Cleanup(disconnect)
	_, err = conn.Exec(t.Context(), sql)
	require.NoError(t, err)
	return disconnect
}

func TestWrongServers(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	from, to := p.from.DB.OwnerURL("PG_PASSWORD=s3cret"), p.to.DB.OwnerURL("PG_PASSWORD=s3cret")
	p.changesNothing(t, done, "all checks passed", alpha, "--dry-run", "--from", from, "--to", to)
	p.changesNothing(t, failed, "the same server", alpha, "--to", from)
	p.changesNothing(t, failed, "swapped", alpha, "--from", to, "--to", from)
	p.changesNothing(t, failed, "both must name the cell's", alpha, "--to", strings.Replace(to, p.to.DB.Name, "postgres", 1))
	p.changesNothing(t, failed, "upgrade the cell", alpha, "--from", strings.Replace(from, p.to.DB.Name, "postgres", 1))
	p.changesNothing(t, failed, "system identifiers", alpha, "--to", harness.StartUnrelated(t).DB.OwnerURL())
	p.changesNothing(t, failed, "connection refused", alpha, "--to", "postgres://u:s3cret@"+freeport.Address(freeport.For(t))+"/d")
	p.to.Promote(t)
	p.changesNothing(t, failed, "promoted or copied earlier", alpha)
	pair{p.from, p.to.AddStandby(t)}.changesNothing(t, failed, "follows another primary", alpha, "--max-lag=1ms")
}

func TestStandbysThatCannotTakeOver(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	pauseReplay(t, p.to)
	p.changesNothing(t, failed, "replay is paused", alpha)
	p.to.DB.Exec(t, `SELECT pg_wal_replay_resume()`)

	replay := harness.Value[int](t, p.to.DB, `SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'`)
	func() {
		require.NoError(t, syscall.Kill(replay, syscall.SIGSTOP))
		defer func() { require.NoError(t, syscall.Kill(replay, syscall.SIGCONT)) }()
		p.from.DB.Exec(t, `CREATE TABLE later ()`)
		p.changesNothing(t, failed, "lags behind the primary", alpha, "--max-lag=200ms")
	}()

	for _, c := range []struct {
		node                 *harness.Node
		setting, value, text string
	}{
		{p.to, "recovery_min_apply_delay", "1h", "delayed standby"},
		{p.to, "synchronous_standby_names", "ANY 1 (a, b)", "could not commit after its promotion"},
		{p.from, "synchronous_standby_names", "*", "the old cell could not commit without"},
	} {
		before := harness.Value[string](t, c.node.DB, `SELECT current_setting($1)`, c.setting)
		c.node.Set(t, c.setting, c.value)
		p.changesNothing(t, failed, c.text, alpha)
		c.node.Set(t, c.setting, before)
	}

	connect(t, p.to.DB.URL(), `SET application_name = 'queen-sweeper'`)
	p.changesNothing(t, failed, `"queen-sweeper"`, alpha, "--timeout=200ms")

	p.to.Set(t, "primary_conninfo", "")
	harness.Eventually(t, timeout, "the standby disconnects", func() bool {
		return harness.Value[bool](t, p.to.DB, `SELECT count(*) = 0 FROM pg_stat_wal_receiver`)
	})
	p.changesNothing(t, failed, "is not streaming", alpha, "--max-lag=200ms")
}

func TestTenantsThatCannotMove(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	misspelt := strings.Replace(alpha, "a", "d", 1)
	p.changesNothing(t, failed, misspelt+" has no data", alpha+","+misspelt)
	p.from.DB.Exec(t, `INSERT INTO queen.suspended_tenants (tenant_id, state) VALUES ($1, 'erasing')`, beta)
	p.changesNothing(t, failed, "is being erased", beta)

	application := p.from.DB.Application(t, alpha).URL()
	p.changesNothing(t, failed, "add --applications-move", alpha)
	const send = `BEGIN; SELECT queen.send('orders', '1')`
	disconnect := connect(t, application, send)
	p.changesNothing(t, failed, "stay open", alpha, "--applications-move", "--timeout=200ms")
	p.changesNothing(t, done, "all checks passed", gamma, "--dry-run")
	disconnect()

	// This transaction begins after the checks.
	split, release := p.holdAfter(t, "spools_holding_v1", alpha, "--applications-move", "--timeout=2s")
	connect(t, application, send)
	release()
	split.RequireExit(t, failed, "still open", "The split is abandoned")
	require.Equal(t, active, state(t, p.from, alpha))
	require.True(t, isStandby(t, p.to))
}

func TestPrivileges(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	asRole := []string{"--from", p.from.DB.URL("PG_USER=splitter"), "--to", p.to.DB.URL("PG_USER=splitter")}
	for _, c := range []struct{ grant, text string }{
		{`CREATE ROLE splitter LOGIN IN ROLE pg_read_all_data`, "lacks privileges"},
		{`REVOKE pg_read_all_data FROM splitter; SELECT queen.grant_runtime_v1('splitter')`, `GRANT pg_read_all_stats TO "splitter"`},
		{`GRANT pg_read_all_stats TO "splitter"`, `GRANT EXECUTE ON FUNCTION pg_promote TO "splitter"`},
	} {
		p.from.DB.Exec(t, c.grant)
		p.to.CatchUp(t)
		p.changesNothing(t, failed, c.text, alpha, asRole...)
	}
	p.changesNothing(t, done, "all checks passed", alpha, append(asRole, "--dry-run", "--wait-for-promotion")...)
	p.from.DB.Exec(t, `GRANT EXECUTE ON FUNCTION pg_promote TO "splitter"`)
	p.to.CatchUp(t)
	p.split(t, alpha, asRole...).RequireExit(t, done)
}

func TestSpooledMessagesAreNotLeftBehind(t *testing.T) {
	t.Parallel()
	p := startPair(t)
	b := startBroker(t, harness.Setup{Database: p.from.DB, Spool: true})
	c := b.WithToken(alpha)
	maintenance := func(on string) {
		require.Equal(t, http.StatusOK, c.Post(t, "/api/v1/system/maintenance", `{"enabled":`+on+`}`).Status)
	}
	// The message is spooled between the checks and the suspension.
	proxy := harness.NewProxy(t, p.from.DB)
	held := proxy.HoldStatement("split_begin_v1")
	split := p.split(t, alpha, "--from", p.from.DB.OwnerURL(proxy.Env()...))
	split.AwaitOutput(t, "suspending 1 tenant")
	maintenance("true")
	require.Equal(t, "buffered", c.Push(t, harness.Item{Queue: "orders", Payload: 1})[0].Status)
	held.Release()
	split.RequireExit(t, failed, "holds 1 message of these tenants", "The split is abandoned")
	requireStates(t, p.from, active, active, active)
	p.changesNothing(t, failed, "holds 1 message of these tenants", alpha, "--timeout=3s")

	b.Kill()
	p.changesNothing(t, failed, "has not reported since", beta, "--timeout=3s")
	b.Restart(t)
	maintenance("false")
	p.split(t, alpha).RequireExit(t, done)
	require.Contains(t, contents(t, p.to.DB, alpha), "orders Default 0")
	require.Zero(t, harness.Value[int](t, p.to.DB, `SELECT count(*) FROM queen.spool_reports`))
}
