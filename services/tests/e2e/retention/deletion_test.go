package retention_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func (c *fixture) recordTrace(t *testing.T, pid, id string) {
	t.Helper()
	c.Post(t, "/api/v1/traces", `{"partitionId":"`+pid+`","transactionId":"`+id+`","traceNames":["`+c.queue+`"],"data":{}}`)
}

func TestALargeQueueDisappearsAtOnceAndIsRemovedLater(t *testing.T) {
	t.Parallel()
	x := own(t)
	ids := x.push(t, 3)
	require.True(t, x.AckOK(t, "readers", x.lease(t, "readers", 1).Acks("dlq")...)[0].DLQ)
	leased := x.lease(t, "readers", 1)
	pid, id := leased.PartitionID, harness.Value[string](t, x.DB, `SELECT id::TEXT FROM queen.queues`)
	x.recordTrace(t, pid, ids[0])
	require.Len(t, x.Get(t, "/api/v1/traces/"+pid+"/"+ids[0]).Object(t)["traces"], 1)
	x.DB.Exec(t, `INSERT INTO queen.log_partitions (queue_id, name) SELECT id, g FROM queen.queues, generate_series(1, 1200) AS g`)
	refresh := func() { x.Post(t, "/api/v1/stats/refresh", "").Object(t) }
	refresh()

	require.Equal(t, true, x.DeleteQueue(t, x.queue)["deleted"])
	require.Equal(t, 3, harness.Value[int](t, x.DB, `SELECT count(*) FROM queen.log_segments`))
	require.False(t, x.Ack(t, "readers", leased.Acks("completed")...)[0].Success)
	require.Equal(t, http.StatusNotFound, x.Get(t, "/api/v1/messages/"+pid+"/"+ids[2]).Status)
	require.Empty(t, x.Get(t, "/api/v1/traces/"+pid+"/"+ids[0]).Object(t)["traces"])
	for range 2 { // with the old statistics, and with new ones
		for _, path := range []string{
			"/api/v1/resources/queues", "/api/v1/resources/namespaces", "/api/v1/consumer-groups", "/api/v1/messages", "/api/v1/dlq",
			"/api/v1/traces/names", "/api/v1/status/queues", "/metrics/prometheus",
		} {
			response := x.Get(t, path)
			require.Equal(t, http.StatusOK, response.Status, path)
			for _, text := range []string{x.queue, id, pid, "readers"} {
				require.NotContains(t, string(response.Body), text, path)
			}
		}
		require.Subset(t, x.Get(t, "/api/v1/resources/overview").Object(t), map[string]any{"queues": 0.0, "partitions": 0.0})
		status := x.Get(t, "/api/v1/status").Object(t)
		require.Subset(t, status["queues"], map[string]any{"total": 0.0})
		require.Subset(t, status["messages"], map[string]any{"total": 0.0, "pending": 0.0})
		require.Subset(t, status["leases"], map[string]any{"active": 0.0})
		require.Subset(t, status["deadLetterQueue"], map[string]any{"currentMessages": 0.0, "affectedPartitions": 0.0})
		refresh()
	}

	x.PushQueued(t, harness.Item{Queue: x.queue, Partition: partition, TransactionID: ids[0], Payload: 7})
	// Each cycle is another process.
	for cycles := 0; harness.Value[int](t, x.DB, `SELECT count(*) FROM queen.queues`) > 1; cycles++ {
		require.Less(t, cycles, 10)
		x.cycle(t)
	}
	require.Equal(t, []string{"7"}, x.all(t, "readers"))
	require.Zero(t, harness.Value[int](t, x.DB, `SELECT (SELECT count(*) FROM queen.log_dlq) + (SELECT count(*) FROM queen.message_traces)`))
}

func TestTracesHaveAnOptionalMaximumAge(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.push(t, 1)
	for _, hours := range []string{"47", "49", "9000"} {
		x.recordTrace(t, x.pid(t, partition), hours)
	}
	x.DB.Exec(t, `UPDATE queen.message_traces SET created_at = now() - transaction_id::INT * INTERVAL '1 hour'`)
	const left = `SELECT string_agg(transaction_id, ' ' ORDER BY created_at DESC) FROM queen.message_traces`
	x.cycle(t)
	require.Equal(t, "47 49 9000", harness.Value[string](t, x.DB, left))
	x.cycle(t, "QUEEN_TRACE_RETENTION_DAYS=2", "RETENTION_BATCH_SIZE=1")
	require.Equal(t, "47", harness.Value[string](t, x.DB, left))
	require.Equal(t, 1, harness.Value[int](t, x.DB, `SELECT count(*) FROM queen.message_trace_names`))
}

func TestMetricsAreKeptForTheirNumberOfDays(t *testing.T) {
	t.Parallel()
	x := own(t)
	x.DB.Exec(t, `INSERT INTO queen.retention_history (retention_type, executed_at)
		SELECT 'retention', now() - make_interval(days => d) FROM generate_series(80, 99) AS d`)
	const left = `SELECT count(*) FROM queen.retention_history`
	x.cycle(t)
	require.Equal(t, 10, harness.Value[int](t, x.DB, left), "those of the last 89 days")
	x.cycle(t, "METRICS_RETENTION_DAYS=85")
	require.Equal(t, 5, harness.Value[int](t, x.DB, left))
}
