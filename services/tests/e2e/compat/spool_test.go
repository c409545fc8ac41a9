package compat_test

import (
	"path/filepath"
	"testing"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestRollbackKeepsTheSpooledMessagesOfASuspendedTenant(t *testing.T) {
	t.Parallel()
	eachRelease(t, 6, func(t *testing.T, released version) {
		db, dir := harness.NewDatabaseFor(t, true), t.TempDir()
		start := func(v version, name string) *harness.Broker {
			return v.StartBroker(t, db, "FILE_BUFFER_DIR="+dir, "METRICS_FLUSH_MS=1000", "QUEEN_SERVER_ID="+name)
		}
		b := start(current, "current")
		post(t, b, "/api/v1/system/maintenance", `{"enabled":true}`)
		b.Push(t, withHeaders(items("q", "p", "m", "1", "2"))...)
		db.Exec(t, `SELECT queen.tenants_suspend_v1(ARRAY[$1::UUID], 'operator')`, harness.DefaultTenant)
		post(t, b, "/api/v1/system/maintenance", `{"enabled":false}`)
		harness.Eventually(t, timeout, "the messages are set aside", func() bool {
			files, err := filepath.Glob(filepath.Join(dir, "*.buf"))
			return err == nil && len(files) == 0
		})
		b.Terminate(t)

		b = start(released, "released")
		if released.generation > 6 { // it knows of suspensions, so it drains the messages itself
			post(t, b, "/api/v1/system/tenants/"+harness.DefaultTenant+"/resume", "")
			requireNext(t, b, "q", "1", "2")
			return
		}
		harness.Eventually(t, timeout, "a split learns of the messages and of the broker that does not report", func() bool {
			return harness.Value[string](t, db, `SELECT string_agg(r_broker || ':' || r_messages, ' ' ORDER BY r_broker)
				FROM queen.spools_holding_v1(ARRAY[$1::UUID], now())`, harness.DefaultTenant) == "current:2 released:0"
		})
		db.Exec(t, `SELECT queen.tenants_resume_v1(ARRAY[$1::UUID])`, harness.DefaultTenant)
		b.Terminate(t)
		requireNext(t, start(current, "current"), "q", "1", "2")
	})
}
