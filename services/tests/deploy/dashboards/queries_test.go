package dashboards_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// mayBeEmpty lists the panels that are empty on a healthy system, or when the role lacks the
// privilege to read their data.
func mayBeEmpty() map[string]bool {
	return map[string]bool{
		"Failures by route": true, "Dead letters by queue": true, "Stored bytes by queue": true, "Write-ahead log kept": true,
		"Failures": true, "Who holds the horizon": true, "Lateness": true, "Suspended tenants": true, "Failing webhooks": true,
	}
}

// TestEveryQueryReturnsData evaluates the dashboards and alerts over an installation that has used
// every feature.
func TestEveryQueryReturnsData(t *testing.T) {
	t.Parallel()
	i := install(t, allowLoopback)
	i.putWebhook(t, "mixed", nil)
	i.Put(t, "/api/v1/consumer-groups/limited/queues/limited/limits", `{"maxRunning":20}`)
	i.everything(t)
	i.awaitCalm(t)
	i.everything(t)
	i.pollGroups(t)
	harness.Eventually(t, soon, "the collectors have flushed and the statistics are made", func() bool {
		return len(i.eval(`queen_queue_pending_messages`)) > 0 && len(i.eval(`queen_consumer_group_lag_messages`)) > 0 &&
			len(i.eval(`rate(queen_process_push_messages_total[1m]) > 0`)) > 0 && len(i.eval(`rate(queen_webhook_attempt_duration_seconds_count[1m])`)) > 0 &&
			len(i.eval(`rate(queen_sqs_requests_total{code!="ok"}[1m])`)) > 0 && len(i.eval(`queen_consumer_group_max_running == 20`)) > 0
	})
	require.Len(t, i.eval(`group by (job) (queen_db_pool_max)`), 3, "each service makes its cell known")
	names := i.metricNames()
	for _, d := range readDashboards(t) {
		for _, v := range d.Templating.List {
			if v.Type != "query" {
				continue
			}
			require.Regexp(t, `label_values\((queen_db_pool_max, cell|[a-z_]+\{cell=~\\"\$cell\\"\}, instance)\)`, string(v.Query))
		}
		for _, p := range d.Panels {
			responses := 0
			for _, target := range p.Targets {
				expr := query(target.Expr)
				requireKnown(t, names, expr, d.Title+": "+p.Title)
				responses += len(i.eval(expr))
			}
			if p.Type != "row" && !mayBeEmpty()[p.Title] {
				require.Positive(t, responses, "%s: %s", d.Title, p.Title)
			}
		}
	}
	for name, expr := range i.alerts {
		requireKnown(t, names, expr, name)
	}
	for name, rule := range readAlerts(t) {
		for _, found := range quotedSQL.FindAllStringSubmatch(runbook(rule), -1) {
			_, err := i.DB.Pool.Exec(t.Context(), found[1])
			require.NoError(t, err, "%s: %s", name, found[1])
		}
	}
}

// unknownUntilItHappens lists the metrics that are exported only after their first event.
func unknownUntilItHappens() map[string]bool {
	return map[string]bool{
		"queen_postgres_wal_size_bytes": true, "queen_dlq_depth_by_queue": true, "queen_queue_retained_bytes": true, "queen_schedules_failed_total": true,
		"queen_webhook_failing": true, "queen_consumer_group_expiring_partitions": true,
	}
}

// requireKnown requires that some service exports every metric in an expression.
func requireKnown(t *testing.T, names map[string]bool, expr, where string) {
	t.Helper()
	e, err := newParser().ParseExpr(expr)
	require.NoError(t, err, where)
	parser.Inspect(e, func(n parser.Node, _ []parser.Node) error {
		v, ok := n.(*parser.VectorSelector)
		if !ok {
			return nil
		}
		for _, m := range v.LabelMatchers {
			if m.Name == model.MetricNameLabel && !unknownUntilItHappens()[m.Value] {
				require.True(t, names[m.Value], "%s: no service exports %s", where, m.Value)
			}
		}
		return nil
	})
}

// everything uses each main feature once.
func (i *installation) everything(t *testing.T) {
	t.Helper()
	i.push(t, "mixed", 20)
	i.push(t, "left", 5)
	i.consume(t, "mixed", "completed")
	i.Pop(t, "left", "consumerGroup=readers")
	i.Post(t, "/api/v1/transaction", `{"operations":[{"type":"push","items":[{"queue":"mixed","payload":1}]}]}`)
	queryID := i.Post(t, "/streams/v1/queries", `{"name":"totals","source_queue":"mixed","config_hash":"1"}`).Object(t)["query_id"]
	partition := harness.Value[string](t, i.DB, `SELECT id::TEXT FROM queen.log_partitions LIMIT 1`)
	i.Post(t, "/streams/v1/cycle", fmt.Sprintf(`{"query_id":%q,"partition_id":%q}`, queryID, partition))
	i.Post(t, "/api/v1/ephemeral/push", `{"queue":"signals","messages":[{"payload":1}]}`)
	i.Post(t, "/api/v1/kv", `{"operations":[{"op":"incr","ns":"n","key":"k","delta":1,"ttlSeconds":1}]}`)
	i.Post(t, "/api/v1/timers", `{"operations":[{"op":"schedule","queue":"left","timerKey":"t","txn":"t","delayMs":0,"payload":"e30="}]}`)
	i.CallSQS(t, "Action=CreateQueue&QueueName=jobs", http.StatusOK)
	i.CallSQS(t, "Action=SendMessage&QueueUrl=jobs&MessageBody=1", http.StatusOK)
	i.CallSQS(t, "Action=GetQueueUrl&QueueName=missing", http.StatusBadRequest)
	harness.Eventually(t, 30*time.Second, "the timer fires", func() bool { return i.sweeper.Metric(t, `queen_timers_fired_total{result="fired"}`) > 0 })
}
