package reports

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// PrometheusMetrics holds the database values that a broker scrape reports.
type PrometheusMetrics struct {
	// Cluster holds the lifetime totals of the installation. Its process gauges are not set.
	Cluster     store.WorkerMetrics
	Rates       []QueueRate
	DeadLetters []QueueDeadLetters
	Staging     StagingMetrics
	// Suspended counts the suspended tenants by state and then by cause.
	Suspended map[string]map[string]int64
}

// QueueRate is a queue's activity in its most recent recorded minute. The lag is the age of
// messages at delivery.
type QueueRate struct {
	Queue        string
	AgeSeconds   float64 // since that minute began
	PushRequests int64
	PushMessages int64
	PopMessages  int64
	PopEmpty     int64
	AckSuccess   int64
	AckFailed    int64
	Transactions int64
	Conflated    int64
	Parked       float64
	AvgLagMillis float64
	MaxLagMillis float64
}

// QueueDeadLetters is the number of dead letters in a queue.
type QueueDeadLetters struct {
	Queue string
	Count int64
}

// metricsColumns holds the aligned arrays that the procedure returns.
type metricsColumns struct {
	cluster                                                                             []byte
	queues, dlqQueues                                                                   []string
	pushRequests, pushMessages, popMessages, popEmpty, ackSuccess, ackFailed, txns, dlq []int64
	conflated                                                                           []int64
	ages, parked, avgLags, maxLags                                                      []float64
	staging                                                                             StagingMetrics
	suspended                                                                           map[string]map[string]int64
}

// PrometheusMetrics reads the installation totals and the rates and dead letter counts of queues
// (get_prometheus_metrics_v2), and the staging backlog (staging_metrics_v1). The maxQueues oldest
// queues are reported by name, and the rest are summed as the queue "other".
func (d Database) PrometheusMetrics(ctx context.Context, maxQueues int) (PrometheusMetrics, error) {
	var c metricsColumns
	err := sqlcall.ForAll(d.DB).Row(ctx, "read metrics", `SELECT r_cluster, r_queue, r_age_seconds, r_push_requests, r_push_messages, r_pop_messages,
			r_pop_empty, r_ack_success, r_ack_failed, r_transactions, r_parked, r_avg_lag_ms, r_max_lag_ms, r_dlq_queue, r_dead_letters,
			r_conflated, r_staged, r_staged_seconds, r_schedule_seconds, queen.suspended_counts_v1()
		FROM queen.get_prometheus_metrics_v2($1), queen.staging_metrics_v1($2)`, []any{maxQueues, StagingRowsCounted},
		&c.cluster, &c.queues, &c.ages, &c.pushRequests, &c.pushMessages, &c.popMessages,
		&c.popEmpty, &c.ackSuccess, &c.ackFailed, &c.txns, &c.parked, &c.avgLags, &c.maxLags, &c.dlqQueues, &c.dlq, &c.conflated,
		&c.staging.Messages, &c.staging.OldestSeconds, &c.staging.ScheduleLateSeconds, &c.suspended)
	if err != nil {
		return PrometheusMetrics{}, err
	}
	return c.metrics()
}

func (c *metricsColumns) metrics() (PrometheusMetrics, error) {
	m := PrometheusMetrics{Rates: make([]QueueRate, len(c.queues)), DeadLetters: make([]QueueDeadLetters, len(c.dlqQueues)), Staging: c.staging}
	m.Suspended = c.suspended
	if c.cluster != nil {
		if err := json.Unmarshal(c.cluster, &m.Cluster); err != nil {
			return m, fmt.Errorf("read metrics: %w: %w", sqlcall.ErrUnreadable, err)
		}
	}
	for i := range c.queues {
		m.Rates[i] = QueueRate{
			Queue: c.queues[i], AgeSeconds: c.ages[i], PushRequests: c.pushRequests[i], PushMessages: c.pushMessages[i],
			PopMessages: c.popMessages[i], PopEmpty: c.popEmpty[i], AckSuccess: c.ackSuccess[i], AckFailed: c.ackFailed[i],
			Transactions: c.txns[i], Conflated: c.conflated[i], Parked: c.parked[i], AvgLagMillis: c.avgLags[i], MaxLagMillis: c.maxLags[i],
		}
	}
	for i := range c.dlqQueues {
		m.DeadLetters[i] = QueueDeadLetters{Queue: c.dlqQueues[i], Count: c.dlq[i]}
	}
	return m, nil
}

// StagingMetrics describes the work that waits for a sweeper, over all tenants.
type StagingMetrics struct {
	Messages            int64   // that are due; at most StagingRowsCounted
	OldestSeconds       float64 // since the oldest of them became due
	ScheduleLateSeconds float64 // of the most overdue schedule
}
