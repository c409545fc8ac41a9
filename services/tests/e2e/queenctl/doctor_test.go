package queenctl_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// awaitFindings runs doctor until it prints all texts, because some states take a moment to show.
func (c *ctl) awaitFindings(t *testing.T, code int, flags string, texts ...string) {
	t.Helper()
	var last result
	defer func() {
		if t.Failed() {
			t.Log(last)
		}
	}()
	harness.Eventually(t, 30*time.Second, "doctor prints "+strings.Join(texts, ", "), func() bool {
		last = c.run(t, "", strings.Fields("doctor -o table "+flags)...)
		for _, text := range texts {
			if !strings.Contains(last.stdout, text) {
				return false
			}
		}
		return true
	})
	last.exits(t, code)
}

func TestDoctorFindsNothingInAFreshStack(t *testing.T) {
	t.Parallel()
	c := ownBroker(t)
	harness.StartMaintainer(t, c.broker.DB)
	c.awaitFindings(t, 0, "", "Nothing is wrong.", "postgres, metrics")
	require.Subset(t, c.ok(t, "doctor").object(t), map[string]any{"status": "ok", "findings": []any{}, "skipped": []any{}})
	newCtl(t, c.broker, harness.Tenant()).awaitFindings(t, 0, "", "skipped  spool, maintenance, switches, postgres, metrics")
}

func TestDoctorFindsTroubleInQueuesAndServices(t *testing.T) {
	t.Parallel()
	c := ownBroker(t, "FILE_BUFFER_DIR="+t.TempDir())
	post := func(path, body string) {
		response := c.Post(t, "/api/v1"+path, body)
		require.Equal(t, http.StatusOK, response.Status, response.String())
	}
	c.Configure(t, "orders", `{"retryLimit":0,"onExhausted":"halt"}`)
	c.PushTogether(t, "orders", "p", 3)
	for group, status := range map[string]string{"halts": "failed", "gives-up": "dlq", "rests": "completed"} {
		c.Ack(t, group, c.Pop(t, "orders", "batch=1&consumerGroup="+group).Acks(status)...)
	}
	post("/consumer-groups/rests/queues/orders/pause", `{}`)
	c.Configure(t, "unread", `{"retentionEnabled":true,"completedRetentionSeconds":1}`)
	c.PushTogether(t, "unread", "p", 3)
	c.awaitFindings(t, 2, "", "No maintainer has run yet", `"halts" in queue "orders" is halted in 1 partition`,
		"queenctl resume orders --cg rests", `"orders" has 1 dead letter`)

	post("/stats/refresh", `{}`)
	post("/timers", `{"operations":[{"op":"schedule","queue":"later","timerKey":"k","txn":"t","delayMs":0,"payload":"MQ=="}]}`)
	_, err := c.Call(t.Context(), http.MethodPut, "/api/v1/schedules/ticks/k", []byte(`{"everyMs":1000,"payload":1}`))
	require.NoError(t, err)
	c.broker.DB.Exec(t, `SELECT queen.send('staged', '1')`)
	c.awaitFindings(t, 2, "--max-lag 0s --max-overdue 0s --max-retained 2", "No maintainer has updated the statistics",
		`A timer of queue "later"`, `A schedule of queue "ticks"`, `"staged" has 1 staged message`, "Start queen-sweeper",
		`behind, with 2 messages pending`, `"orders" holds 3 messages and has no retention`, `"unread" keeps 3 messages`)
	require.NotContains(t, c.run(t, "", "doctor", "--max-retained", "3").stdout, "has no retention")

	post("/system/kv-timers", `{"timersFire":false}`)
	post("/system/ephemeral", `{"enabled":false}`)
	post("/system/maintenance/pop", `{"enabled":true}`)
	post("/system/maintenance", `{"enabled":true}`)
	c.Push(t, harness.Item{Queue: "orders", Payload: 1})
	c.awaitFindings(t, 2, "", "timersFire is off", "Ephemeral queues are switched off", "Pop maintenance is on",
		"Push maintenance is on", "spool holds 1 message")
}

func TestDoctorExitsWithOneForWarnings(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	c.Post(t, "/api/v1/stats/refresh", `{}`)
	c.PushTogether(t, "orders", "p", 1)
	c.AckOK(t, "g", c.Pop(t, "orders", "consumerGroup=g").Acks("dlq")...)
	require.Equal(t, "warning", c.run(t, "", "doctor").exits(t, 1).object(t)["status"])
}

func TestDoctorShowsAdviceWithoutFailing(t *testing.T) {
	t.Parallel()
	c := ownBroker(t)
	harness.StartMaintainer(t, c.broker.DB)
	c.PushTogether(t, "orders", "p", 1)
	c.awaitFindings(t, 0, "", "info ", "queenctl queue configure orders --retry-limit 10 --retry-delay 2s --retry-backoff 2", "Nothing is wrong.")
	require.Len(t, c.ok(t, "doctor").object(t)["findings"], 1)
	c.ok(t, "queue", "configure", "orders", "--retry-limit", "10", "--retry-delay", "2s", "--retry-backoff", "2")
	require.Empty(t, c.ok(t, "doctor").object(t)["findings"])
}

func TestDoctorShowsTheBrokersFindingsUnchanged(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	c.PushTogether(t, "orders", "p", 3)
	c.Configure(t, "orders", `{"maxSize":3}`)
	c.awaitFindings(t, 2, "", `"orders" rejects pushes: it has 3 messages pending`, "--max-size")

	c.Post(t, "/api/v1/stats/refresh", `{}`)
	fromBroker := c.Get(t, "/api/v1/findings?fresh=true").Object(t)
	require.Subset(t, c.run(t, "", "doctor").exits(t, 2).object(t),
		map[string]any{"status": "error", "findings": fromBroker["findings"], "skipped": fromBroker["skipped"]})
}

func TestDoctorReportsAnErrorIfItGetsNoFindings(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	for status, want := range map[int]string{
		http.StatusNotFound:  "does not serve GET /api/v1/findings",
		http.StatusForbidden: "does not serve GET /api/v1/findings",
		http.StatusOK:        "is not that of a Queen broker",
	} {
		server := c.proxy(t, "/api/v1/findings", func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { http.Error(w, `{}`, status) })
		out := c.run(t, "", "doctor", "--server", server).exits(t, 2)
		require.Contains(t, out.stdout, want)
		require.Subset(t, out.object(t), map[string]any{"status": "error", "passed": []any{"connection", "token"}})
	}
}

func TestDoctorFindsPausedPartitionsAndFailingTimers(t *testing.T) {
	t.Parallel()
	c, queue := ownBroker(t), "orders"
	c.PushTogether(t, queue, "p", 1)
	c.ok(t, "pop", queue, "--cg", "g")
	c.ok(t, "pause", queue, "--cg", "g", "--partition", "p")
	c.ok(t, "timer", "set", queue, "k", "1", "--in", "1d")
	c.broker.DB.Exec(t, `UPDATE queen.log_timers SET attempts = 1`)
	c.broker.DB.Exec(t, `UPDATE queen.queues SET encryption_enabled = TRUE`) // as a broker with a key would
	c.ok(t, "cg", "refresh-stats")
	c.awaitFindings(t, 2, "--max-lag 1d", "is paused in 1 partition", `"orders" has 1 stuck timer`, "has no key, so it rejects")
}

func TestDoctorExplainsWhyItCannotConnect(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	other, untrusted := httptest.NewServer(http.NotFoundHandler()), httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(other.Close)
	t.Cleanup(untrusted.Close)
	c.awaitFindings(t, 1, "--server ftp://localhost", "configuration: ")
	c.awaitFindings(t, 2, "--server "+other.URL, "leads to a broker's API")
	c.awaitFindings(t, 2, "--server "+untrusted.URL, "issuer is not trusted")
	c.awaitFindings(t, 2, "--server "+strings.Replace(untrusted.URL, "https", "http", 1), "Try https://")
	c.awaitFindings(t, 2, "--server "+strings.Replace(other.URL, "http", "https", 1), "Use http://")
	c.awaitFindings(t, 3, "--token wrong", "token is missing or not accepted")
	c.with("QUEEN_TOKEN=").awaitFindings(t, 3, "", "queenctl login")
}

func TestDoctorFindsTroubleInPostgreSQL(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	harness.Migrate(t, db)
	proxy := harness.NewProxy(t, db)
	host, port, _ := strings.Cut(proxy.Addr(), ":")
	c := newCtl(t, harness.StartOn(t, db, append(db.Monitor(t), "PG_HOST="+host, "PG_PORT="+port)...), harness.DefaultTenant)
	c.Post(t, "/api/v1/stats/refresh", `{}`)
	idle, err := db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = idle.Rollback(t.Context()) }()
	c.awaitFindings(t, 1, "--max-overdue 0s", fmt.Sprintf("session %d has been idle in a transaction", idle.Conn().PgConn().PID()))

	proxy.Cut()
	c.awaitFindings(t, 2, "", "cannot reach its database", "failed   maintenance, switches")
	proxy.Heal()
	c.broker.Terminate(t)
	c.awaitFindings(t, 2, "", "No broker responds", "Start a broker")
}

func TestDoctorFindsFailingLogins(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	harness.Migrate(t, db)
	role := db.Name + "_broker"
	db.Exec(t, `CREATE ROLE `+role+` LOGIN SUPERUSER PASSWORD 'secret'`)
	c := newCtl(t, harness.StartOn(t, db, "PG_USER="+role, "PG_PASSWORD=secret"), harness.DefaultTenant)
	c.Post(t, "/api/v1/stats/refresh", `{}`)
	db.Exec(t, `ALTER ROLE `+role+` NOLOGIN`)
	c.awaitFindings(t, 2, "", "New logins to the database fail")
}
