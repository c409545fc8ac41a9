package queenctl_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestKV(t *testing.T) {
	t.Parallel()
	c, ns := shared(t), unique("kv")
	const key, value = "a/b?c", `{"n":9007199254740993,"s":"\u001b"}`

	c.run(t, "", "kv", "put", ns, key, value).exits(t, 1, "ttl")
	c.run(t, "", "kv", "put", ns, key, "text", "--forever").exits(t, 1, "not JSON")
	c.run(t, "1", "kv", "put", ns, key, "1", "-f", "-", "--forever").exits(t, 1, "once")
	require.Equal(t, true, c.run(t, "\ufeff"+value, "key", "put", ns, key, "-f", "-", "--ttl", "1d").exits(t, 0).object(t)["applied"])
	require.Contains(t, c.ok(t, "kv", "get", ns, key).stdout, "9007199254740993")
	require.Contains(t, c.ok(t, "kv", "list", ns, "-o", "wide").stdout, `\u001b`)
	c.run(t, "", "kv", "put", ns, key, "1", "--forever", "--if-absent").exits(t, 1, "it exists")

	require.Contains(t, c.ok(t, "kv", "incr", ns, "n", "--by", "2.5", "--forever", "-o", "table").stdout, "is now 2.5")
	c.run(t, "", "kv", "incr", ns, "n", "--by", "-3", "--min", "0", "--forever").exits(t, 1, "out of bounds")
	require.Len(t, c.ok(t, "kv", "ls", ns, "--prefix", "n", "-o", "ndjson").lines(), 1)
	require.Contains(t, c.ok(t, "kv", "namespaces").stdout, ns)
	require.Contains(t, c.complete(t, "kv", "get", "kv-"), ns)

	c.run(t, "", "kv", "delete", ns, key).exits(t, 1, "--yes")
	c.run(t, "", "kv", "delete", ns, key, "--yes", "--expect", "987654321").exits(t, 1, "another version")
	c.ok(t, "kv", "delete", ns, key, "--yes")
	c.run(t, "", "kv", "delete", ns, key, "--yes").exits(t, 4)
	c.run(t, "", "kv", "get", ns, key).exits(t, 4)
	c.run(t, "", "kv", "get", ns, key, "--token", "wrong").exits(t, 3)
}

func TestTimer(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("timer")

	c.run(t, "", "timer", "set", queue, "k", "1", "--at", "5m").exits(t, 1, "in the past")
	require.Equal(t, "scheduled", c.ok(t, "timer", "set", queue, "k", `{"cart":7}`, "--in", "1d", "--header", "a=b").object(t)["status"])
	require.Contains(t, c.ok(t, "timer", "get", queue, "k", "-o", "table").stdout, `{"cart":7}`)
	require.Contains(t, c.ok(t, "timer", "list", queue, "-o", "ndjson").stdout, `"headers":{"a":"b"}`)
	require.Contains(t, c.ok(t, "timer", "list").stdout, queue)
	require.JSONEq(t, `{"count":1}`, c.ok(t, "timer", "count", queue, "k").stdout)
	require.JSONEq(t, `[]`, c.ok(t, "timer", "stuck", queue).stdout)
	c.broker.DB.Exec(t, `UPDATE queen.log_timers SET attempts = 1 WHERE queue = $1`, queue)
	require.Contains(t, c.ok(t, "timer", "stuck").stdout, queue)

	c.ok(t, "queue", "configure", queue)
	require.Equal(t, "cancelled", c.ok(t, "timer", "cancel", queue, "k", "--yes").object(t)["status"])
	c.run(t, "", "timer", "cancel", queue, "k", "--yes").exits(t, 4)
	c.run(t, "", "timer", "get", queue, "k").exits(t, 4)
}

func TestSchedule(t *testing.T) {
	t.Parallel()
	c, queue := shared(t), unique("schedule")

	c.run(t, "", "schedule", "set", queue, "k", "1", "--cron", "often").exits(t, 1, "cron")
	require.Equal(t, "@yearly", c.ok(t, "schedule", "set", queue, "k", "9007199254740993", "--cron", "@yearly").object(t)["cron"])
	require.Equal(t, true, c.ok(t, "schedule", "pause", queue, "k").object(t)["paused"])
	require.Contains(t, c.ok(t, "schedule", "resume", queue, "k", "-o", "table").stdout, "fires next at")
	require.Contains(t, c.ok(t, "schedule", "get", queue, "k").stdout, "9007199254740993")
	require.Contains(t, c.ok(t, "schedule", "list", queue, "-o", "table").stdout, "@yearly")
	require.Contains(t, c.ok(t, "schedule", "list").stdout, queue)

	c.ok(t, "queue", "configure", queue)
	require.Equal(t, true, c.ok(t, "schedule", "delete", queue, "k", "--yes").object(t)["deleted"])
	c.run(t, "", "schedule", "delete", queue, "k", "--yes").exits(t, 4)
	c.run(t, "", "schedule", "get", queue, "k").exits(t, 4)
}

func TestALimitIsNoErrorOfAuthentication(t *testing.T) {
	t.Parallel()
	shared(t).run(t, "", "timer", "set", unique("timer"), "k", "1", "--in", "91d").exits(t, 1, "horizon", "HTTP 403")
	c := newTenant(t)
	c.run(t, "", "ephemeral", "push", "inbox", "--data", "1").exits(t, 1, "HTTP 403")
	c.run(t, "", "maintenance", "get").exits(t, 3, "HTTP 403")
}

func TestListsOfTimersAndSchedulesHaveAllPages(t *testing.T) {
	t.Parallel()
	const count = 1001 // the SDK asks for pages of 1000
	c, queue := shared(t), unique("many")
	var timers []string
	for i := range count {
		timers = append(timers, fmt.Sprintf(`{"op":"schedule","queue":%q,"timerKey":"k%d","txn":"t","delayMs":86400000,"payload":"MQ=="}`, queue, i))
	}
	for some := range slices.Chunk(timers, 100) {
		require.Equal(t, http.StatusOK, c.Post(t, "/api/v1/timers", `{"operations":[`+strings.Join(some, ",")+`]}`).Status)
	}
	c.broker.DB.Exec(t, `INSERT INTO queen.log_schedules (tenant_id, queue, schedule_key, every_ms, payload)
		SELECT $1, $2, 'k' || n, 1000, '1' FROM generate_series(1, $3::int) n`, harness.DefaultTenant, queue, count)
	for _, noun := range []string{"timer", "schedule"} {
		lines := c.ok(t, noun, "list", queue, "-o", "ndjson").lines()
		slices.Sort(lines)
		require.Len(t, lines, count, noun)
		require.Len(t, slices.Compact(lines), count, noun)
	}
}

func TestTx(t *testing.T) {
	t.Parallel()
	c := shared(t)
	file := c.file(t, "tx.json", `{"operations":[{"type":"push","items":[{"queue":"`+unique("tx")+`","transactionId":"a","payload":1}]}]}`)

	require.Contains(t, c.ok(t, "tx", "-f", file, "--dry-run", "-o", "table").stdout, "would commit pushes=1 acks=0")
	require.Equal(t, true, c.ok(t, "tx", "-f", file).object(t)["success"])
	require.Equal(t, "duplicate", c.run(t, "", "tx", "-f", file).exits(t, 0, "nothing was committed").object(t)["reason"])
	c.run(t, `{"operations":[{"type":"ack","transactionId":"a","partitionId":"`+uuid.NewString()+`"}]}`, "tx", "-f", "-").exits(t, 1, "nothing was committed")
	c.run(t, `{"keys":[]}`, "tx", "-f", "-", "--dry-run").exits(t, 1, `unknown member "keys"`)
	c.run(t, `{"operations":[{"type":"pop"}]}`, "tx", "-f", "-").exits(t, 1, "operation 0")
	c.run(t, "\n", "tx", "-f", "-").exits(t, 4)
}
