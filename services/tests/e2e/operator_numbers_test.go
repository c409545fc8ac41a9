package e2e_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestPendingCountsWorkersWithoutAGroupWhileTheyPop(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t), queueName(t)
	b.PushTogether(t, q, "a", 10)
	b.PushTogether(t, q, "b", 20)
	b.AckOK(t, "named", b.Pop(t, q, "consumerGroup=named&batch=100&partitions=2").Acks("completed")...)
	requirePending := func(want int) {
		t.Helper()
		require.Equal(t, http.StatusOK, b.Post(t, "/api/v1/stats/refresh", `{}`).Status)
		for route, path := range map[string]string{
			"queues/" + q: "totals.pending", "queues/" + q + "/depth": "pending", "queues?sort=pending": "queues.0.messages.pending", "overview": "messages.pending",
		} {
			require.EqualValues(t, want, gjson.GetBytes(b.Get(t, "/api/v1/resources/"+route).Body, path).Int(), route)
		}
		require.Zero(t, harness.Value[int](t, b.DB, `SELECT (queen.queues_pending_v1(ARRAY[id]))[1] FROM queen.queues`), "maxSize")
	}
	requirePending(0)
	b.AckOK(t, "", b.Pop(t, q, "batch=4").Acks("completed")...)
	requirePending(26)

	harness.Eventually(t, time.Minute, "the pop is recorded", func() bool {
		return harness.Value[bool](t, b.DB, `SELECT EXISTS (SELECT FROM queen.consumer_polls WHERE consumer_group = '__QUEUE_MODE__')`)
	})
	b.Terminate(t) // a pop that was recorded while it ran would be recorded again
	b.DB.Exec(t, `UPDATE queen.consumer_polls SET polled_at = now() - INTERVAL '8 days' WHERE consumer_group = '__QUEUE_MODE__'`)
	b.Restart(t)
	b.DB.Exec(t, `UPDATE queen.consumer_groups_metadata SET created_at = now() - INTERVAL '8 days' WHERE consumer_group = '__QUEUE_MODE__'`)
	requirePending(0)
}

func TestAcksWithoutEffectAreNotCounted(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t), queueName(t)
	b.PushTogether(t, q, "a", 15)
	b.PushTogether(t, q, "b", 15)
	b.AckOK(t, "", b.PopPartition(t, q, "a", "batch=15").Acks("retry")...)
	var operations []any
	for _, ack := range b.PopPartition(t, q, "b", "batch=15").Acks("retry") {
		operations = append(operations, harness.AckOp(ack))
	}
	b.Commit(t, harness.Transaction{Operations: operations})
	require.Equal(t, 2.0, b.Metric(t, "queen_process_ack_messages_total"), "only the first message of each batch was handed back")
	require.Equal(t, 14.0, b.Metric(t, `queen_ack_items_total{outcome="unapplied",status="retry"}`))
}

func TestPushRatesCountWhatASweeperStoresOnce(t *testing.T) {
	t.Parallel()
	const flush = "METRICS_FLUSH_MS=1000"
	b, q := harness.StartOne(t, flush), queueName(t)
	sweeper := harness.StartSweeper(t, b.DB, flush)
	b.DB.ExecAsApplication(t, `SELECT queen.send('`+q+`', '1')`)
	b.Post(t, "/api/v1/push", `{"items":[{"queue":"`+q+`","payload":2,"delayMs":1}]}`)
	for range 2 {
		b.Push(t, harness.Item{Queue: q, TransactionID: "same", Payload: 3})
	}
	require.EqualValues(t, 2, gjson.GetBytes(b.Get(t, "/metrics").Body, "messages.total").Int(), "a duplicate is not pushed")
	harness.Eventually(t, time.Minute, "all are counted", func() bool { return countedOf(t, b.DB, q).PushMessages >= 3 })
	b.Terminate(t)
	sweeper.Terminate(t)
	require.EqualValues(t, 3, countedOf(t, b.DB, q).PushMessages)
}

func TestFindingsNameABackupAndNeverAdviseEndingIt(t *testing.T) {
	t.Parallel()
	// Only the default tenant sees the findings about PostgreSQL.
	b := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true, Owner: true, Env: []string{"JWT_ENABLED=false"}})
	dump, err := b.DB.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = dump.Rollback(t.Context()) }()
	_, err = dump.Exec(t.Context(), `SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET LOCAL application_name = pg_dump; SELECT pg_sleep(2)`)
	require.NoError(t, err)
	_, err = dump.Exec(t.Context(), `SELECT FROM queen.queues`) // a new statement under the old snapshot
	require.NoError(t, err)
	found := readFindings(t, b.Client, "fresh=true&maxOverdueMs=2000")
	require.Equal(t, []string{"session"}, found.kinds("postgres"))
	text := fmt.Sprint(found.Findings)
	require.Contains(t, text, fmt.Sprintf("(pg_dump) in PostgreSQL session %d has kept a transaction open", dump.Conn().PgConn().PID()))
	require.NotContains(t, text, "pg_terminate_backend")
}

func TestEphemeralCallsAreRejectedBesideABrokerOutsideTheMesh(t *testing.T) {
	t.Parallel()
	first := harness.StartOne(t, "QUEEN_EPHEMERAL_REQUIRE_GRANT=false")
	q := ephemeralQueue{t, first.Client, queueName(t)}
	q.push("", "1")
	second := first.Sibling(t, "QUEEN_EPHEMERAL_REQUIRE_GRANT=false")
	res := second.Get(t, q.popPath(""))
	q.fails(res, http.StatusServiceUnavailable, "ephemeral_unavailable")
	require.Contains(t, string(res.Body), "QUEEN_MESH_PEERS")
	await := func(what string, status int) {
		harness.Eventually(t, ephemeralTimeout, what, func() bool { return q.tryDepth("").Status == status })
	}
	await("the first broker rejects calls too", http.StatusServiceUnavailable)
	second.Kill()
	await("it serves again", http.StatusOK)
	q.pop("", "1")

	first.Kill()
	first.Restart(t)
	q.push("", "2")
}
