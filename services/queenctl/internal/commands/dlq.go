package commands

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newDLQ(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dlq",
		Short: "Inspect, replay and delete dead letters",
		Example: `  queenctl dlq list --queue orders
  queenctl dlq redrive --queue orders --dry-run`,
	}
	cmd.AddCommand(newDLQList(a), newDLQDescribe(a), newDLQRetry(a), newDLQDrain(a), newDLQRedrive(a))
	return cmd
}

// deadLetterFlags holds the filters that all dlq commands have.
type deadLetterFlags struct {
	names client.DeadLetterFilter
	times timeRange
}

func addDeadLetterFlags(cmd *cobra.Command) *deadLetterFlags {
	f := &deadLetterFlags{}
	addNameFlag(cmd, &f.names.Queue, "queue", "only this queue")
	addNameFlag(cmd, &f.names.Group, "cg", "only what this consumer `group` gave up")
	addNameFlag(cmd, &f.names.Partition, "partition", "only this partition")
	addNameFlag(cmd, &f.names.ErrorContains, "error-contains", "only errors that contain this `text`")
	f.times.add(cmd, "failures")
	cmd.PreRunE = func(*cobra.Command, []string) error { return f.times.check() }
	return f
}

// requireQueue is for commands that change many dead letters.
func (*deadLetterFlags) requireQueue(cmd *cobra.Command) {
	cmd.Flag("queue").Usage = "the queue (required)"
	_ = cmd.MarkFlagRequired("queue") // fails only for an unknown flag
}

func (f *deadLetterFlags) filter() client.DeadLetterFilter {
	filter := f.names
	filter.From, filter.To = f.times.from.Time, f.times.to.Time
	return filter
}

// checkDeadLetterNames is for a filter without a match. Dead letters outlive their groups and
// partitions, so the names of one with a match need not exist.
func (a *app) checkDeadLetterNames(ctx context.Context, filter client.DeadLetterFilter) error {
	if filter.Group == client.TimerGroup || filter.Group == client.SendGroup {
		filter.Group = ""
	}
	return a.tolerateUnknown(a.checkNames(ctx, client.Scope{Queue: filter.Queue, Group: filter.Group, Partition: filter.Partition}))
}

func newDLQList(a *app) *cobra.Command {
	var window listWindow
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List dead letters, newest first",
		Example: `  queenctl dlq list --queue orders --from "1h ago"
  queenctl dlq list --queue orders --limit 0 -o ndjson > dead.jsonl`,
	}
	flags := addDeadLetterFlags(cmd)
	window.add(cmd, defaultListLimit)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list := unlessMisspelt(a.client.DeadLetters(cmd.Context(), flags.filter()), func() error {
			return a.checkDeadLetterNames(cmd.Context(), flags.filter())
		})
		return printList(a, list, window,
			output.Column{Header: "ID", Path: "id"},
			output.Column{Header: "QUEUE", Path: "queue"},
			output.Column{Header: "PARTITION", Path: "partition"},
			output.Column{Header: "GROUP", Path: "consumerGroup"},
			output.Column{Header: "PARTITION_ID", Path: "partitionId", Wide: true},
			output.Column{Header: "TXN", Path: "transactionId", Wide: true},
			output.Column{Header: "FAILED", Path: "failedAt", Format: output.Time},
			output.Column{Header: "ERROR", Path: "errorMessage", Max: errorCellWidth},
			output.Column{Header: "DATA", Format: payloadCell, Wide: true},
		)
	}
	return cmd
}

// findDeadLetter returns the newest dead letter that has the id, or the partition id and transaction
// id, in args. The API has no route for that, so it searches the list.
func (a *app) findDeadLetter(ctx context.Context, filter client.DeadLetterFilter, args []string) (client.DeadLetter, error) {
	search := filter
	if len(args) == 2 {
		// The message narrows the search, unless retention has deleted it.
		message, err := a.client.Message(ctx, args[0], args[1])
		if err != nil && !errors.Is(err, client.ErrNotFound) {
			return client.DeadLetter{}, err
		}
		search.Queue, search.Partition = cmp.Or(filter.Queue, message.Queue), cmp.Or(filter.Partition, message.Partition)
	}
	progress := a.out.Progress("dead letters searched")
	defer progress.Stop()
	for found, err := range a.client.DeadLetters(ctx, search) {
		if err != nil || len(args) == 1 && strings.EqualFold(found.ID, args[0]) ||
			len(args) == 2 && strings.EqualFold(found.PartitionID, args[0]) && found.TransactionID == args[1] {
			return found, err
		}
		progress.Add(1)
	}
	return client.DeadLetter{}, cmp.Or(a.checkDeadLetterNames(ctx, filter),
		usagef("no dead letter matches %q; see 'queenctl dlq list -o wide'", strings.Join(args, " ")))
}

func newDLQDescribe(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "describe {ID | PARTITION_ID TXN}",
		Short: "Show a dead letter",
		Long:  "Show a dead letter by its id, or the newest one of a message. Filters shorten the search.",
		Example: `  queenctl dlq describe 7c1d9a52-64e8-4b0f-9d33-a8f5e2c7b614 --queue orders
  queenctl dlq describe 0198c3a2-7b1e-7c40-9d52-3f6a1e8b4c07 order-42`,
		Args: nameArgs(1, 2),
	}
	flags := addDeadLetterFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		found, err := a.findDeadLetter(cmd.Context(), flags.filter(), args)
		if err != nil {
			return err
		}
		return a.out.Object(found.Raw)
	}
	return cmd
}

func newDLQRetry(a *app) *cobra.Command {
	var destination client.ReplayOptions
	cmd := &cobra.Command{
		Use:   "retry {ID | PARTITION_ID TXN}",
		Short: "Replay one dead letter",
		Long: `Append a dead letter to its partition as a new message, and delete it. Every group of
the queue receives the new message. Filters shorten the search for the dead letter.`,
		Example: `  queenctl dlq retry 7c1d9a52-64e8-4b0f-9d33-a8f5e2c7b614 --queue orders --yes
  queenctl dlq retry 0198c3a2-7b1e-7c40-9d52-3f6a1e8b4c07 order-42 --dry-run`,
		Args: nameArgs(1, 2),
	}
	flags, confirm := addDeadLetterFlags(cmd), addYes(cmd)
	addNameFlag(cmd, &destination.Queue, "to-queue", "replay to this `queue`, which is created if needed")
	dryRun := cmd.Flags().Bool("dry-run", false, "only show which dead letter would be replayed")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := confirm("replay the dead letter to every group of its queue"); err != nil && !*dryRun {
			return err
		}
		found, err := a.findDeadLetter(cmd.Context(), flags.filter(), args)
		if err != nil {
			return err
		}
		where := describeScope(client.Scope{Queue: cmp.Or(destination.Queue, found.Queue), Partition: found.Partition})
		switch {
		case found.Group == client.TimerGroup:
			return usagef("dead letter %s is that of a timer, which cannot be replayed", found.ID)
		case *dryRun:
			return a.out.Result(found.Raw, "Would replay dead letter %s to %s.", found.ID, where)
		}
		replayed, err := a.client.ReplayDeadLetter(cmd.Context(), found.ID, destination)
		if err != nil {
			return err
		}
		return a.out.Result(replayed.Raw, "Dead letter %s is at offset %d in %s.", found.ID, replayed.As.Offset, where)
	}
	return cmd
}
