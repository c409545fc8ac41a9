package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/watch"
)

func newQueue(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "queue",
		Short: "List, inspect, configure and delete queues",
		Example: `  queenctl queue list
  queenctl queue configure orders --lease-time 45s`,
	}
	cmd.AddCommand(newQueueList(a), newQueueDescribe(a), newQueueDepth(a), newQueueStats(a), newQueueConfigure(a), newQueueExport(a),
		newQueueEndEncryption(a), newQueueDelete(a))
	return cmd
}

func addLabelFilters(cmd *cobra.Command, namespace, task *string) {
	addNameFlag(cmd, namespace, "namespace", "only queues with this namespace")
	addNameFlag(cmd, task, "task", "only queues with this task")
}

// eachQueue reads the named queues, or else those that match the filter, in the order of their names.
func (a *app) eachQueue(ctx context.Context, names []string, filter client.QueueFilter, visit func(client.Queue) error) (err error) {
	listed := len(names) == 0
	if listed {
		if names, err = (watch.Selector{Namespace: filter.Namespace, Task: filter.Task}).Queues(ctx, a.client); err != nil {
			return err
		}
	} else if filter != (client.QueueFilter{}) {
		return usagef("name either queues, or labels with --namespace or --task")
	}
	progress := a.out.Progress("queues read")
	defer progress.Stop()
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		queue, err := a.client.Queue(ctx, name)
		if listed && errors.Is(err, client.ErrNotFound) {
			continue // deleted meanwhile
		} else if err != nil {
			return a.explainNotFound(ctx, client.Scope{Queue: name}, err)
		}
		if err := visit(queue); err != nil {
			return err
		}
		progress.Add(1)
	}
	return nil
}

// liveQueuesRoute has live counts only if it gets no filters and no page.
const liveQueuesRoute = "/api/v1/resources/queues"

func newQueueList(a *app) *cobra.Command {
	var namespace, task string
	var window listWindow
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the queues",
		Long: `List the queues by name. The counts of partitions and messages are live. The other
values date from the maintainer's last cycle; 'queue depth' has the live backlog.`,
		Example: `  queenctl queue list
  queenctl queue list --namespace shop -o wide`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			response, err := a.get(cmd.Context(), liveQueuesRoute, nil)
			if err != nil {
				return err
			}
			return printList(a, matching(gjson.GetBytes(response, "queues"), map[string]string{"namespace": namespace, "task": task}), window,
				output.Column{Header: "NAME", Path: "name"},
				output.Column{Header: "NAMESPACE", Path: "namespace"},
				output.Column{Header: "TASK", Path: "task"},
				output.Column{Header: "PARTITIONS", Path: "partitions"},
				output.Column{Header: "MESSAGES", Path: "messages.total"},
				output.Column{Header: "PENDING", Path: "messages.pending"},
				output.Column{Header: "SIZE", Format: queueSize, Wide: true},
				output.Column{Header: "CREATED", Path: "createdAt", Format: output.Time, Wide: true},
			)
		},
	}
	addLabelFilters(cmd, &namespace, &task)
	window.add(cmd, 0)
	return cmd
}

func newQueueDescribe(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "describe QUEUE",
		Short: "Show the options, counts and partitions of a queue",
		Example: `  queenctl queue describe orders
  queenctl queue describe orders -o jsonpath=.options.leaseTime`,
		RunE: func(cmd *cobra.Command, args []string) error {
			queue, err := a.get(cmd.Context(), client.Path("/api/v1/resources/queues/%s", args[0]), nil)
			if err != nil {
				return a.explainNotFound(cmd.Context(), client.Scope{Queue: args[0]}, err)
			}
			if a.out.Tabular() {
				queue = withMember(queue, "partitions", firstNames(gjson.GetBytes(queue, "partitions.#.name").Array()))
			}
			return a.out.Object(queue)
		},
	}
}

// firstNames lists partitions in one line of a table.
func firstNames(names []output.Value) string {
	const shown = 10
	var texts []string
	for _, name := range names[:min(len(names), shown)] {
		texts = append(texts, name.Str)
	}
	if len(names) > shown {
		texts = append(texts, "and more; see 'queenctl partition list'")
	}
	return strings.Join(texts, ", ")
}

func newQueueDepth(a *app) *cobra.Command {
	var options client.DepthOptions
	cmd := &cobra.Command{
		Use:   "depth QUEUE",
		Short: "Show the live backlog of a queue",
		Example: `  queenctl queue depth orders
  queenctl queue depth orders --group billing -o jsonpath=.pending`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.checkQueueOfNewGroup(cmd.Context(), client.Scope{Queue: args[0], Group: options.Group}); err != nil {
				return err
			}
			depth, err := a.client.Depth(cmd.Context(), args[0], options)
			if err != nil {
				return err
			}
			return a.out.Object(depth.Raw)
		},
	}
	addNameFlag(cmd, &options.Group, "group", "consumer `group` (default: the slowest)")
	addNameFlag(cmd, &options.Group, "cg", "the same as --group")
	cmd.MarkFlagsMutuallyExclusive("group", "cg")
	cmd.Flags().BoolVar(&options.Partitions, "partitions", false, "also show each partition, up to 10,000")
	return cmd
}

func newQueueStats(a *app) *cobra.Command {
	var filter client.QueueFilter
	var window listWindow
	cmd := &cobra.Command{
		Use:   "stats [QUEUE]",
		Short: "Show the statistics of all queues, or of one",
		Long: `Show the statistics of all queues as of the maintainer's last cycle, or the live
statistics of one queue. 'cg refresh-stats' updates the former at once, apart from
the sizes. Those are measured every ten minutes, and a table shows - until then.`,
		Example: `  queenctl queue stats --sort lag --limit 10
  queenctl queue stats orders`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return printList(a, a.client.Queues(cmd.Context(), filter), window,
					output.Column{Header: "NAME", Path: "name"},
					output.Column{Header: "PARTITIONS", Path: "partitions"},
					output.Column{Header: "MESSAGES", Path: "messages.total"},
					output.Column{Header: "PENDING", Path: "messages.pending"},
					output.Column{Header: "PROCESSING", Path: "messages.processing"},
					output.Column{Header: "DEAD", Path: "messages.deadLetter"},
					output.Column{Header: "LAG", Path: "lagSeconds", Format: output.Seconds},
					output.Column{Header: "SIZE", Format: queueSize},
				)
			}
			if filter != (client.QueueFilter{}) || window != (listWindow{}) {
				return usagef("--namespace, --task, --sort, --limit and --offset apply to the list; omit them or the queue")
			}
			stats, err := a.get(cmd.Context(), client.Path("/api/v1/status/queues/%s", args[0]), queryOf("includePartitions", "false"))
			if err != nil {
				return a.explainNotFound(cmd.Context(), client.Scope{Queue: args[0]}, err)
			}
			return a.out.Object(stats, withMessageCounts("totals.messages", output.Column{Header: "Queue", Path: "queue.name"})...)
		},
	}
	addLabelFilters(cmd, &filter.Namespace, &filter.Task)
	addNameFlag(cmd, &filter.Sort, "sort", "name, or the largest first by pending, lag, deadLetters, size or partitions")
	window.add(cmd, 0)
	return cmd
}

func newQueueDelete(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "delete QUEUE",
		Short:   "Delete a queue with its messages, groups, timers and dead letters",
		Example: `  queenctl queue delete orders --yes`,
	}
	confirm := addYes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := confirm("delete queue %q with everything in it", args[0]); err != nil {
			return err
		}
		deleted, err := a.client.DeleteQueue(cmd.Context(), args[0])
		switch {
		case err != nil:
			return err
		case deleted.Existed:
			a.warnStillPolling(deleted.PollingGroups)
			return a.out.Result(deleted.Raw, "Deleted queue %q.", args[0])
		}
		return a.missingQueue(cmd.Context(), args[0])
	}
	return cmd
}

func (a *app) warnStillPolling(groups []string) {
	for _, group := range groups {
		a.out.Warnf("warning: group %q is still polling; stop its consumers, or their next pop creates the queue again", group)
	}
}

func newPurge(a *app) *cobra.Command {
	var options client.PurgeOptions
	cmd := &cobra.Command{
		Use:   "purge QUEUE",
		Short: "Delete the messages of a queue or a partition",
		Long: `Delete the messages of a queue or of one partition, consumed or not. Options, groups
and pauses stay. Repeat a purge that was interrupted.`,
		Example: `  queenctl purge orders --dry-run
  queenctl purge orders --partition customer-7 --dead-letters --traces --yes`,
	}
	confirm := addYes(cmd)
	addNameFlag(cmd, &options.Partition, "partition", "purge only this partition")
	cmd.Flags().BoolVar(&options.DeadLetters, "dead-letters", false, "also delete the dead letters")
	cmd.Flags().BoolVar(&options.Traces, "traces", false, "also delete the traces")
	cmd.Flags().BoolVar(&options.DryRun, "dry-run", false, "only count")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		scope := client.Scope{Queue: args[0], Partition: options.Partition}
		if err := confirm("delete the messages of %s", describeScope(scope)); err != nil && !options.DryRun {
			return err
		}
		purged, err := a.client.Purge(cmd.Context(), scope.Queue, options)
		if err != nil {
			return a.explainNotFound(cmd.Context(), scope, err)
		}
		deleted := purged.Deleted
		// Staged messages and dead letters can exist without their partition, so the check comes last.
		if deleted.Messages+deleted.DeadLetters+deleted.Traces == 0 {
			if err := a.checkNames(cmd.Context(), scope); err != nil {
				return err
			}
		}
		return a.out.Result(purged.Raw, "%s %s, %s and %s of %s.", deleteVerb(options.DryRun), output.Counted(deleted.Messages, "message"),
			output.Counted(deleted.DeadLetters, "dead letter"), output.Counted(deleted.Traces, "trace"), describeScope(scope))
	}
	return cmd
}

func deleteVerb(dryRun bool) string {
	if dryRun {
		return "Would delete"
	}
	return "Deleted"
}

// describeScope names a scope in a sentence.
func describeScope(scope client.Scope) string {
	if scope.Queue == "" {
		return fmt.Sprintf("group %q in all queues", scope.Group)
	}
	text := fmt.Sprintf("queue %q", scope.Queue)
	if scope.Partition != "" {
		text = fmt.Sprintf("partition %q of %s", scope.Partition, text)
	}
	if scope.Group != "" {
		text = fmt.Sprintf("group %q in %s", scope.Group, text)
	}
	return text
}

// queueSize tells a queue that has not been measured from an empty one, because the broker reports 0 for both.
func queueSize(queue output.Value) string {
	size := queue.Get("retainedBytes").Int()
	if size == 0 && queue.Get("messages.total").Int() > 0 {
		return "-"
	}
	return output.Size(size)
}
