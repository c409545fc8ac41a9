package commands

import (
	"fmt"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

// analyticsSeries is a route that returns points in a window of time.
type analyticsSeries struct {
	name, short, path string
	// rows is the path of the array that a table shows.
	rows    string
	byQueue bool
	columns []output.Column
}

func analyticsRoutes() []analyticsSeries {
	at := func(path string) output.Column { return output.Column{Header: "TIME", Path: path, Format: output.Time} }
	queue := output.Column{Header: "QUEUE", Path: "queueName"}
	return []analyticsSeries{
		{"overview", "Show the pushed messages over time", "/api/v1/status/analytics", "dataPoints", true, []output.Column{
			at("timestamp"), {Header: "MESSAGES", Path: "messages"},
		}},
		{"backlog", "Show the pending messages over time, and the time to catch up", "/api/v1/analytics/backlog", "points", true, []output.Column{
			at("at"), {Header: "PENDING", Path: "pending"},
		}},
		{"queue-lag", "Show how old messages were when they were delivered", "/api/v1/analytics/queue-lag", "", true, []output.Column{
			at("bucketTime"), queue, {Header: "POPPED", Path: "popCount"}, {Header: "AVG-MS", Path: "avgLagMs"}, {Header: "MAX-MS", Path: "maxLagMs"},
		}},
		{"queue-ops", "Show the pushes, pops and acks of queues over time", "/api/v1/analytics/queue-ops", "series", true, []output.Column{
			at("bucket"), queue, {Header: "PUSHED", Path: "pushMessages"}, {Header: "POPPED", Path: "popMessages"},
			{Header: "ACKED", Path: "ackSuccess"}, {Header: "FAILED", Path: "ackFailed"},
			{Header: "EMPTY-POPS", Path: "popEmpty", Wide: true}, {Header: "TRANSACTIONS", Path: "transactions", Wide: true},
		}},
		{"queue-parked", "Show the waiting pops by queue and broker", "/api/v1/analytics/queue-parked-replicas", "series", true, []output.Column{
			at("bucket"), queue, {Header: "HOST", Path: "hostname"}, {Header: "WAITING", Path: "parkedCount"},
		}},
		{"retention", "Show what retention deleted over time", "/api/v1/analytics/retention", "series", true, []output.Column{
			at("bucket"), {Header: "RETENTION", Path: "retentionMsgs"}, {Header: "COMPLETED", Path: "completedRetentionMsgs"},
			{Header: "EVICTED", Path: "evictionMsgs"}, {Header: "TOTAL", Path: "totalMsgs"},
		}},
		{"system", "Show the memory and the pool of every process", "/api/v1/analytics/system-metrics", "replicas", false, []output.Column{
			{Header: "HOST", Path: "hostname"}, {Header: "SERVICE", Path: "service"}, {Header: "PORT", Path: "port"},
			{Header: "POINTS", Path: "timeSeries.#"},
			{Header: "MAX-MEMORY", Path: "timeSeries.#.metrics.memory.rss_bytes.max", Format: func(v output.Value) string { return output.Bytes(largestValue(v)) }},
			{Header: "MAX-ACTIVE-CONNECTIONS", Path: "timeSeries.#.metrics.database.pool_active.max", Format: func(v output.Value) string { return output.Text(largestValue(v)) }},
		}},
		{"worker", "Show the activity of all processes over time", "/api/v1/analytics/worker-metrics", "timeSeries", true, []output.Column{
			at("timestamp"), {Header: "PUSHED", Path: "pushMessages"}, {Header: "POPPED", Path: "popMessages"}, {Header: "ACKED", Path: "ackMessages"},
			{Header: "MAX-LAG-MS", Path: "maxLagMs"}, {Header: "DB-ERRORS", Path: "dbErrors"},
		}},
	}
}

// largestValue returns the largest number in an array.
func largestValue(numbers output.Value) (largest output.Value) {
	for _, n := range numbers.Array() {
		if n.Float() >= largest.Float() {
			largest = n
		}
	}
	return largest
}

func newAnalytics(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "analytics",
		Short:   "Show statistics over time",
		Long:    "Show statistics over time. A table has the main values, and -o json has all.",
		Example: `  queenctl analytics queue-ops --queue orders --from "2h ago"`,
	}
	var window timeRange
	cmd.PersistentFlags().Var(&window.from, "from", "start of the window: "+timeflag.Forms)
	cmd.PersistentFlags().Var(&window.to, "to", "end of the window (default now)")
	for _, series := range analyticsRoutes() {
		cmd.AddCommand(newAnalyticsSeries(a, series, &window))
	}
	cmd.AddCommand(&cobra.Command{
		Use:     "postgres",
		Short:   "Show PostgreSQL's caches, dead rows, sizes and running queries",
		Example: "  queenctl analytics postgres -o yaml",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if window != (timeRange{}) {
				a.out.Warnf("--from and --to have no effect here, because PostgreSQL reports only its current statistics")
			}
			statistics, err := a.get(cmd.Context(), "/api/v1/analytics/postgres-stats", nil)
			if err != nil {
				return fmt.Errorf("read the statistics: %w", err)
			}
			return a.out.Object(statistics)
		},
	})
	return cmd
}

func newAnalyticsSeries(a *app, series analyticsSeries, window *timeRange) *cobra.Command {
	cmd := &cobra.Command{Use: series.name, Short: series.short, Example: "  queenctl analytics " + series.name + ` --from "2h ago"`}
	var queue string
	if series.byQueue {
		addNameFlag(cmd, &queue, "queue", "only this queue")
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := window.check(); err != nil {
			return err
		}
		if err := a.checkNames(cmd.Context(), client.Scope{Queue: queue}); err != nil {
			return err
		}
		points, err := a.get(cmd.Context(), series.path, queryOf("from", window.from.String(), "to", window.to.String(), "queue", queue))
		if err != nil {
			return fmt.Errorf("read the statistics: %w", err)
		}
		defer a.noteTrend(gjson.ParseBytes(points))
		return a.out.Rows(points, series.rows, series.columns...)
	}
	return cmd
}

// noteTrend adds below a table where the backlog is heading, if the response says so.
func (a *app) noteTrend(response output.Value) {
	switch trend := response.Get("trend").Str; {
	case trend == "" || !a.out.Tabular():
	case trend == "shrinking":
		a.out.Notef("Trend: shrinking. Time to catch up: %s.", output.Seconds(response.Get("catchUpSeconds")))
	default:
		a.out.Notef("Trend: %s.", trend)
	}
}
