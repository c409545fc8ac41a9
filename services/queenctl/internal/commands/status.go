package commands

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newStatus(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "status [QUEUE]",
		Short: "Show the totals of all queues, or of one",
		Long:  "Show the totals of all queues, which date from the last reconciliation, or the live totals of\none queue or of the queues with a label.",
		Example: `  queenctl status
  queenctl status orders --partitions
  queenctl status --namespace shop`,
		Args: cobra.MaximumNArgs(1),
	}
	partitions := cmd.Flags().Bool("partitions", false, "list the queue's partitions")
	var namespace, task string
	addLabelFilters(cmd, &namespace, &task)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		byLabel := namespace != "" || task != ""
		if len(args) == 1 {
			if byLabel {
				a.hint("--namespace and --task have no effect, because a queue is named")
			}
			return a.showQueueStatus(cmd.Context(), args[0], *partitions)
		}
		if *partitions {
			return usagef("--partitions needs a queue")
		}
		if byLabel {
			return a.showLabelStatus(cmd.Context(), namespace, task)
		}
		return a.showOverview(cmd.Context())
	}
	return cmd
}

func (a *app) showOverview(ctx context.Context) error {
	const path = "/api/v1/resources/overview"
	// The first attempt stands alone, because waiting for a tenant of another cell is useless.
	overview, err := a.call(ctx, client.Request{Path: path, MaxAttempts: 1})
	if errors.Is(err, client.ErrTenantSuspended) && a.ownTenantInOtherCell(ctx) {
		return a.showCellStatus(ctx)
	}
	if client.Temporary(err) {
		overview, err = a.get(ctx, path, nil)
	}
	if err != nil {
		return fmt.Errorf("read the overview: %w", err)
	}
	return a.out.Object(overview, append(totalColumns(),
		output.Column{Header: "Largest lag", Path: "lag.time.max", Format: output.Seconds},
		output.Column{Header: "Pushed per second", Path: "throughput.ingestedPerSecond"},
		output.Column{Header: "Processed per second", Path: "throughput.processedPerSecond"},
		output.Column{Header: "Age of statistics", Path: "statsAge", Format: statisticsAge},
	)...)
}

func totalColumns() []output.Column {
	return withMessageCounts("messages",
		output.Column{Header: "Queues", Path: "queues"},
		output.Column{Header: "Partitions", Path: "partitions"},
		output.Column{Header: "Namespaces", Path: "namespaces", Wide: true},
		output.Column{Header: "Tasks", Path: "tasks", Wide: true},
	)
}

// withMessageCounts appends the columns of the counts at a path.
func withMessageCounts(path string, first ...output.Column) []output.Column {
	return append(first,
		output.Column{Header: "Messages", Path: path + ".total"},
		output.Column{Header: "Pending", Path: path + ".pending"},
		output.Column{Header: "Processing", Path: path + ".processing"},
		output.Column{Header: "Completed", Path: path + ".completed"},
		output.Column{Header: "Dead letters", Path: path + ".deadLetter"},
	)
}

// statisticsAge formats statsAge, which is negative before the first reconciliation.
func statisticsAge(v output.Value) string {
	if v.Int() < 0 {
		return "not computed yet"
	}
	return output.Seconds(v)
}

func (a *app) showQueueStatus(ctx context.Context, queue string, partitions bool) error {
	status, err := a.get(ctx, client.Path("/api/v1/status/queues/%s", queue), queryOf("includePartitions", strconv.FormatBool(partitions)))
	if err != nil {
		return a.explainNotFound(ctx, client.Scope{Queue: queue}, fmt.Errorf("read the status of queue %q: %w", queue, err))
	}
	if !partitions {
		a.noteDelayed(ctx, queue)
		return a.out.Object(status, withMessageCounts("totals.messages", output.Column{Header: "Queue", Path: "queue.name"},
			output.Column{Header: "Namespace", Path: "queue.namespace"}, output.Column{Header: "Task", Path: "queue.task"})...)
	}
	if gjson.GetBytes(status, "partitionsTruncated").Bool() {
		a.out.Warnf("the queue has more partitions than this; 'queenctl partition list' lists all")
	}
	return a.out.Rows(status, "partitions",
		partitionColumn("PARTITION", "name"),
		output.Column{Header: "MESSAGES", Path: "messages.total"},
		output.Column{Header: "PENDING", Path: "messages.pending"},
		output.Column{Header: "PROCESSING", Path: "messages.processing"},
		output.Column{Header: "COMPLETED", Path: "messages.completed"},
		output.Column{Header: "DEAD", Path: "messages.deadLetter"},
		output.Column{Header: "ACTIVE", Path: "lastActivity", Format: output.Time},
		output.Column{Header: "ID", Path: "id", Wide: true},
	)
}

// noteDelayed mentions the delayed messages of a queue, which its totals leave out. Without an answer it says nothing.
func (a *app) noteDelayed(ctx context.Context, queue string) {
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	staging, _ := a.call(ctx, client.Request{Path: stagingRoute, MaxAttempts: 1})
	for _, row := range gjson.GetBytes(staging, "queues").Array() {
		if n := row.Get("delayed").Int(); n > 0 && row.Get("queue").Str == queue {
			a.out.Notef("the totals leave out %s", output.Counted(n, "delayed message"))
		}
	}
}

func newMetrics(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "metrics",
		Short: "Show the counters of one broker",
		Example: `  queenctl metrics
  queenctl metrics --prometheus | grep queen_`,
	}
	prometheus := cmd.Flags().Bool("prometheus", false, "print all metrics in the text format of Prometheus")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !*prometheus {
			counters, err := a.get(cmd.Context(), "/metrics", nil)
			if err != nil {
				return fmt.Errorf("read the metrics: %w", err)
			}
			return a.out.Object(counters)
		}
		if a.out.Structured() && a.out.Format() != output.Raw {
			return usagef("--prometheus prints text, so it excludes -o %s", a.out.Format())
		}
		var text []byte
		if err := a.client.Do(cmd.Context(), client.Request{Path: "/metrics/prometheus"}, &text); err != nil {
			return fmt.Errorf("read the metrics: %w", err)
		}
		return a.out.Printf("%s", text)
	}
	return cmd
}

// newLabelCommand returns the command for a label of queues, which is namespace or task.
func newLabelCommand(a *app, label string) *cobra.Command {
	example := "  queenctl " + label + " list"
	cmd := &cobra.Command{Use: label, Short: "Show the " + label + "s of queues", Example: example}
	cmd.AddCommand(&cobra.Command{
		Use:     "list",
		Short:   "List the " + label + "s with the totals of their queues",
		Example: example,
		RunE: func(cmd *cobra.Command, _ []string) error {
			list, err := a.get(cmd.Context(), "/api/v1/resources/"+label+"s", nil)
			if err != nil {
				return fmt.Errorf("list the %ss: %w", label, err)
			}
			return a.out.Rows(list, label+"s",
				output.Column{Header: "NAME", Path: label},
				output.Column{Header: "QUEUES", Path: "queues"},
				output.Column{Header: "PARTITIONS", Path: "partitions"},
				output.Column{Header: "MESSAGES", Path: "messages.total"},
				output.Column{Header: "PENDING", Path: "messages.pending"},
			)
		},
	})
	return cmd
}
