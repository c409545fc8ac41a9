package commands

import (
	"context"
	"iter"
	"math"
	"time"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newGroup(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cg",
		Short: "List, inspect, move and delete consumer groups",
		Example: `  queenctl cg list
  queenctl cg describe billing`,
	}
	cmd.AddCommand(newGroupList(a), newGroupDescribe(a), newGroupWorkers(a), newGroupSeek(a), newGroupDelete(a), newRefreshStats(a), newLag(a))
	return cmd
}

func newGroupList(a *app) *cobra.Command {
	var queue string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the groups with their backlog in each queue",
		Example: `  queenctl cg list
  queenctl cg list --queue orders`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.checkNames(cmd.Context(), client.Scope{Queue: queue}); err != nil {
				return err
			}
			groups, err := a.get(cmd.Context(), liveGroupsRoute, nil)
			if err != nil {
				return err
			}
			rows := matching(gjson.ParseBytes(groups), map[string]string{"queueName": queue})
			return printList(a, a.withConsumers(cmd.Context(), queue, rows), listWindow{},
				output.Column{Header: "GROUP", Path: "name"},
				output.Column{Header: "QUEUE", Path: "queueName"},
				output.Column{Header: "STATE", Path: "state"},
				output.Column{Header: "PENDING", Path: "totalLag"},
				output.Column{Header: "LAG", Path: "maxTimeLag", Format: output.Seconds},
				output.Column{Header: "PARTITIONS", Path: "partitionCursors"},
				output.Column{Header: "HALTED", Path: "haltedPartitions"},
				output.Column{Header: "START", Path: "subscriptionMode", Wide: true},
				output.Column{Header: "CONFLATION", Path: "conflation", Wide: true},
				output.Column{Header: "CONSUMERS", Path: "consumers"},
				output.Column{Header: "RATE", Path: "limits.ratePerSecond", Wide: true},
				output.Column{Header: "PARTITION RATE", Path: "limits.partitionRatePerSecond", Wide: true},
				output.Column{Header: "SHARE RATE", Path: "limits.shareRatePerSecond", Wide: true},
				output.Column{Header: "RUNNING", Path: "running", Wide: true},
				output.Column{Header: "MAX RUNNING", Path: "limits.maxRunning", Wide: true},
				output.Column{Header: "SHARE MAX RUNNING", Path: "limits.shareMaxRunning", Wide: true},
			)
		},
	}
	addNameFlag(cmd, &queue, "queue", "only the groups of this queue")
	return cmd
}

// withConsumers adds to each group whether its consumers are polling, and its limits. Only the paged list tells those.
func (a *app) withConsumers(ctx context.Context, queue string, rows iter.Seq2[client.Original, error]) iter.Seq2[client.Original, error] {
	groups := map[client.Scope]client.Group{}
	for group, err := range a.client.Groups(ctx, client.GroupFilter{Queue: queue, Sort: "name"}) {
		if err != nil {
			a.hint("the state of the consumers is missing: " + err.Error())
		}
		groups[client.Scope{Queue: group.Queue, Group: group.Name}] = group
	}
	return visited(rows, func(row *client.Original) {
		names := gjson.GetManyBytes(row.Raw, "queueName", "name")
		group := groups[client.Scope{Queue: names[0].Str, Group: names[1].Str}]
		if group.Consumers != "" {
			row.Raw = withMember(row.Raw, "consumers", group.Consumers)
		}
		if group.Limits != (client.Limits{}) {
			row.Raw = withMember(row.Raw, "limits", group.Limits)
		}
		if group.Limits.MaxRunning > 0 {
			row.Raw = withMember(row.Raw, "running", group.Running)
		}
	})
}

// acrossGroups yields the rows of each pair of queue and group that matches the scope, and adds the
// queue to each row.
func acrossGroups[T brokerResult](ctx context.Context, a *app, scope client.Scope, rows func(client.Scope) iter.Seq2[T, error]) iter.Seq2[client.Original, error] {
	return unlessMisspelt(func(yield func(client.Original, error) bool) {
		// A pause can precede a group's first pop, so a pair that is named in full is not looked up.
		scopes := []client.Scope{scope}
		if scope.Queue == "" || scope.Group == "" {
			var err error
			if scopes, err = a.groupScopes(ctx, scope.Queue, scope.Group); err != nil {
				yield(client.Original{}, err)
				return
			}
		}
		for _, one := range scopes {
			one.Partition = scope.Partition
			for row, err := range rows(one) {
				if err != nil {
					yield(client.Original{}, a.explainNotFound(ctx, one, err))
					return
				}
				if !yield(client.Original{Raw: withMember(row.JSON(), "queue", one.Queue)}, nil) {
					return
				}
			}
		}
	}, func() error { return a.checkNames(ctx, scope) })
}

func newGroupDescribe(a *app) *cobra.Command {
	var queue string
	var filter client.CursorFilter
	var window listWindow
	cmd := &cobra.Command{
		Use:   "describe GROUP",
		Short: "Show the position of a group in each partition",
		Long:  "Show the position of a group in each partition. Within a queue, the longest lag comes first.",
		Example: `  queenctl cg describe billing
  queenctl cg describe billing --queue orders --state leased`,
		RunE: func(cmd *cobra.Command, args []string) error {
			list := acrossGroups(cmd.Context(), a, client.Scope{Queue: queue, Group: args[0]}, func(s client.Scope) iter.Seq2[client.Cursor, error] {
				return visited(a.client.Cursors(cmd.Context(), s.Queue, s.Group, filter), func(cursor *client.Cursor) {
					if cursor.LeaseExpiries > 0 {
						a.hintAtExpiringLease(s.Queue)
					}
				})
			})
			return printList(a, list, window, cursorColumns(
				output.Column{Header: "QUEUE", Path: "queue"}, partitionColumn("PARTITION", "partition"))...)
		},
	}
	addNameFlag(cmd, &queue, "queue", "only this queue")
	addNameFlag(cmd, &filter.State, "state", "only partitions that are halted, paused, waiting, leased, pending or caught_up")
	window.add(cmd, 0)
	return cmd
}

func newGroupWorkers(a *app) *cobra.Command {
	var queue string
	var window listWindow
	cmd := &cobra.Command{
		Use:   "workers GROUP",
		Short: "List the workers of a group, and what they hold",
		Long: `List the workers that poll for a group or hold its partitions. LONGEST is the partition in which
one has acknowledged nothing for longest. 'queenctl cg describe --state leased' lists all of them.`,
		Example: `  queenctl cg workers billing
  queenctl cg workers billing --queue orders`,
		RunE: func(cmd *cobra.Command, args []string) error {
			list := acrossGroups(cmd.Context(), a, client.Scope{Queue: queue, Group: args[0]}, func(s client.Scope) iter.Seq2[client.GroupWorker, error] {
				return visited(a.client.GroupWorkers(cmd.Context(), s.Queue, s.Group), func(worker *client.GroupWorker) {
					if worker.LongRunning > 0 {
						a.hintAtLongHandler()
					}
				})
			})
			return printList(a, list, window,
				output.Column{Header: "QUEUE", Path: "queue"},
				output.Column{Header: "WORKER", Path: "name"},
				output.Column{Header: "POLLED", Path: "lastPollAt", Format: output.Time},
				output.Column{Header: "PARTITIONS", Path: "partitions"},
				output.Column{Header: "LONGEST", Path: "longestPartition"},
				output.Column{Header: "SINCE", Path: "runningSince", Format: output.Time},
			)
		},
	}
	addNameFlag(cmd, &queue, "queue", "only this queue")
	window.add(cmd, 0)
	return cmd
}

func newGroupDelete(a *app) *cobra.Command {
	var queue string
	cmd := &cobra.Command{
		Use:   "delete GROUP",
		Short: "Delete a group, whose next pop starts it again",
		Example: `  queenctl cg delete billing --queue orders --yes
  queenctl cg delete billing --all-queues --yes`,
	}
	confirm := addYes(cmd)
	addNameFlag(cmd, &queue, "queue", "delete the group only from this queue")
	all := cmd.Flags().Bool("all-queues", false, "delete the group although it reads several queues")
	cmd.MarkFlagsMutuallyExclusive("queue", "all-queues")
	metadata := cmd.Flags().Bool("metadata", true, "also delete the group's starting position, pauses and limits")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		scope := client.Scope{Queue: queue, Group: args[0]}
		what := describeScope(scope)
		if scope.Group == client.SQSGroup {
			what += ", which ends SQS access: an SQS queue becomes a native one, and loses its SQS attributes and tags"
		}
		if err := confirm("delete %s", what); err != nil {
			return err
		}
		if err := a.tolerateUnknown(a.checkNames(cmd.Context(), scope)); err != nil {
			return err
		}
		if queue == "" && !*all {
			if scopes, err := a.groupScopes(cmd.Context(), "", scope.Group); err != nil {
				return err
			} else if len(scopes) > 1 {
				return usagef("group %q reads %d queues, and its consumers would start again in each; add --queue or --all-queues", scope.Group, len(scopes))
			}
		}
		deleted, err := a.client.DeleteGroup(cmd.Context(), scope.Group, client.DeleteGroupOptions{Queue: queue, KeepRegistration: !*metadata})
		if err != nil {
			return err
		}
		return a.out.Result(deleted.Raw, "Deleted %s with %s.", describeScope(scope), output.Counted(deleted.Cursors, "cursor"))
	}
	return cmd
}

func newRefreshStats(a *app) *cobra.Command {
	return &cobra.Command{
		Use:     "refresh-stats",
		Short:   "Update the statistics of all queues now",
		Example: `  queenctl cg refresh-stats`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			refreshed, err := a.client.RefreshStats(cmd.Context())
			if err != nil {
				return err
			}
			return a.out.Result(refreshed.Raw, "Updated the statistics of %s.", output.Counted(refreshed.Queues, "queue"))
		},
	}
}

func newLag(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "lag",
		Short: "List the partitions in which groups are furthest behind",
		Long:  `List the partitions in which groups are furthest behind. It omits lags of less than a second.`,
		Example: `  queenctl lag
  queenctl cg lag --min-seconds 300`,
	}
	minSeconds := cmd.Flags().Uint("min-seconds", 0, "only partitions whose oldest pending message is older than this")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if *minSeconds > math.MaxInt32 {
			return usagef("--min-seconds is %d; the most is %d", *minSeconds, math.MaxInt32)
		}
		rows := 0
		list := visited(a.client.Lagging(cmd.Context(), time.Duration(*minSeconds)*time.Second), func(*client.LaggingPartition) { rows++ })
		err := printList(a, list, listWindow{},
			output.Column{Header: "GROUP", Path: "consumer_group"},
			output.Column{Header: "QUEUE", Path: "queue_name"},
			partitionColumn("PARTITION", "partition_name"),
			output.Column{Header: "PENDING", Path: "offset_lag"},
			output.Column{Header: "LAG", Path: "time_lag_seconds", Format: output.Seconds},
			output.Column{Header: "OLDEST", Path: "oldest_unconsumed_at", Format: output.Time, Wide: true},
		)
		if rows == client.MaxLagging {
			a.out.Notef("These are the %d longest lags; 'queenctl cg describe GROUP' lists all partitions of a group.", rows)
		}
		return err
	}
	return cmd
}
