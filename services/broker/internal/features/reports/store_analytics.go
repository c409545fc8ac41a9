package reports

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// TimeseriesFilter selects the points of a time series. Zero values do not filter. The default
// range is the last hour, or the last day for a series with an Interval.
type TimeseriesFilter struct {
	sqlcall.Scope
	Queue     string    `json:"queue,omitempty"`
	Namespace string    `json:"namespace,omitempty"`
	Task      string    `json:"task,omitempty"`
	Hostname  string    `json:"hostname,omitempty"`
	Worker    *int      `json:"workerId,omitempty"`
	From      time.Time `json:"from,omitzero"`
	To        time.Time `json:"to,omitzero"`
	Interval  string    `json:"interval,omitempty"` // minute, hour or day
	GroupBy   string    `json:"groupBy,omitempty"`  // namespace, task or queue
}

// LivenessFilter selects queues by name and label. A nil field does not filter, and an empty string
// matches the empty label.
type LivenessFilter struct {
	sqlcall.Scope
	Queue     *string `json:"queue,omitempty"`
	Namespace *string `json:"namespace,omitempty"`
	Task      *string `json:"task,omitempty"`
	Limit     int     `json:"limit,omitzero"` // default 20, at most 200
}

// SignatureFilter selects the dead letters of a queue.
type SignatureFilter struct {
	sqlcall.Scope
	Queue string `json:"queue"`
	Limit int    `json:"limit,omitzero"` // sample size: default 200, at most 1000
}

// filtered calls a read procedure that takes its filters as a JSON object.
func (d Database) filtered(ctx context.Context, scope sqlcall.Scope, name, call string, filter any) (json.RawMessage, error) {
	doc, err := json.Marshal(filter)
	if err != nil {
		return nil, fmt.Errorf("%s: write the filters: %w", name, err)
	}
	return sqlcall.Within(d.DB, scope).JSON(ctx, name, call, string(doc))
}

// Analytics returns the message volume over time (get_analytics_v1).
func (d Database) Analytics(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read message volume", `SELECT queen.get_analytics_v1($1)`, f)
}

// BacklogSeries returns the pending messages of a queue or a tenant over time (backlog_series_v1).
func (d Database) BacklogSeries(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read backlog", `SELECT queen.backlog_series_v1($1)`, f)
}

// QueueLag returns the age of messages at delivery over time (get_queue_lag_v1).
func (d Database) QueueLag(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read queue lag", `SELECT queen.get_queue_lag_v1($1)`, f)
}

// QueueOps returns the operation counts of queues over time (get_queue_ops_v1).
func (d Database) QueueOps(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read queue operations", `SELECT queen.get_queue_ops_v1($1)`, f)
}

// QueueParkedReplicas returns the waiting pops per replica over time
// (get_queue_parked_replicas_v1).
func (d Database) QueueParkedReplicas(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read parked pops", `SELECT queen.get_queue_parked_replicas_v1($1)`, f)
}

// RetentionTimeseries returns the messages deleted by retention over time
// (get_retention_timeseries_v1).
func (d Database) RetentionTimeseries(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read retention series", `SELECT queen.get_retention_timeseries_v1($1)`, f)
}

// Workload returns the workload per label and for the whole tenant (get_workload_v1).
func (d Database) Workload(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read workload", `SELECT queen.get_workload_v1($1)`, f)
}

// WorkerMetrics returns the request counts of the processes over time (get_worker_metrics_v1).
func (d Database) WorkerMetrics(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read worker metrics", `SELECT queen.get_worker_metrics_v1($1)`, f)
}

// SystemMetrics returns the resource usage of the processes over time (get_system_metrics_v1).
func (d Database) SystemMetrics(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read system metrics", `SELECT queen.get_system_metrics_v1($1)`, f)
}

// Status returns the status summary of the installation (get_status_v1).
func (d Database) Status(ctx context.Context, f TimeseriesFilter) (json.RawMessage, error) {
	return listing.TopError.Opening(d.DB.Keys(), "deadLetterQueue", "topErrors")(
		d.filtered(ctx, f.Scope, "read status", `SELECT queen.get_status_v1($1)`, f))
}

// PartitionLiveness returns how many partitions of the largest queues were written recently
// (get_partition_liveness_v1).
func (d Database) PartitionLiveness(ctx context.Context, f LivenessFilter) (json.RawMessage, error) {
	return d.filtered(ctx, f.Scope, "read partition liveness", `SELECT queen.get_partition_liveness_v1($1)`, f)
}

// DLQSignatures summarises the dead letters of a queue by error (get_dlq_signatures_v1).
func (d Database) DLQSignatures(ctx context.Context, f SignatureFilter) (json.RawMessage, error) {
	return listing.ErrorSignature.Opening(d.DB.Keys(), "signatures")(
		d.filtered(ctx, f.Scope, "read dead letters", `SELECT queen.get_dlq_signatures_v1($1)`, f))
}

// PostgresStats returns PostgreSQL's own statistics (get_postgres_stats_v1).
func (d Database) PostgresStats(ctx context.Context) (json.RawMessage, error) {
	return sqlcall.ForAll(d.DB).JSON(ctx, "read PostgreSQL statistics", `SELECT queen.get_postgres_stats_v1()`)
}
