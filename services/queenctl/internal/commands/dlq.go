package commands

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newDLQ(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dlq",
		Short: "Inspect, replay and delete dead letters",
		Example: `  queenctl dlq list orders
  queenctl dlq redrive orders --dry-run`,
	}
	cmd.AddCommand(newDLQList(a), newDLQDescribe(a), newDLQRetry(a), newDLQDrain(a), newDLQRedrive(a))
	return cmd
}

// deadLetterFlags holds the filters that all dlq commands have.
type deadLetterFlags struct {
	names client.DeadLetterFilter
	times timeRange
	// address has the arguments after the queue.
	address []string
}

// addDeadLetterFlags adds the filters, and takes the queue from the first argument if hasQueue says so.
func addDeadLetterFlags(cmd *cobra.Command, hasQueue func(args []string) bool) *deadLetterFlags {
	f := &deadLetterFlags{}
	addNameFlag(cmd, &f.names.Queue, "queue", "the same as the argument QUEUE")
	addNameFlag(cmd, &f.names.Group, "cg", "only what this consumer `group` gave up")
	addNameFlag(cmd, &f.names.Partition, "partition", "only this partition")
	addNameFlag(cmd, &f.names.ErrorContains, "error-contains", "only errors that contain this `text`")
	f.times.add(cmd, "failures")
	cmd.PreRunE = func(_ *cobra.Command, args []string) error {
		if f.address = args; hasQueue(args) {
			if f.names.Queue != "" && f.names.Queue != args[0] {
				return usagef("the argument names queue %q, and --queue names %q; keep one of the two", args[0], f.names.Queue)
			}
			f.names.Queue, f.address = args[0], args[1:]
		}
		return f.times.check()
	}
	return f
}

func anyArgument(args []string) bool { return len(args) > 0 }

var uuidPattern = regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// queueBeforeAddress tells QUEUE ID from PARTITION_ID TXN by the form of a partition's id.
func queueBeforeAddress(args []string) bool {
	return len(args) == 3 || len(args) == 2 && !uuidPattern.MatchString(args[0])
}

// requireQueue is for commands that change many dead letters.
func requireQueue(cmd *cobra.Command, args []string) error {
	if len(args) == 0 && !cmd.Flags().Changed("queue") {
		return errors.New("the queue is required")
	}
	return nameArgs(0, 1)(cmd, args)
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
		Use:   "list [QUEUE]",
		Short: "List dead letters, newest first",
		Example: `  queenctl dlq list orders --from "1h ago"
  queenctl dlq list orders --limit 0 -o ndjson > dead.jsonl`,
	}
	flags := addDeadLetterFlags(cmd, anyArgument)
	window.add(cmd, defaultListLimit)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		list := unlessMisspelt(a.client.DeadLetters(cmd.Context(), flags.filter()), func() error {
			return a.checkDeadLetterNames(cmd.Context(), flags.filter())
		})
		return printList(a, list, window,
			output.Column{Header: "ID", Path: "id"},
			output.Column{Header: "QUEUE", Path: "queue"},
			partitionColumn("PARTITION", "partition"),
			output.Column{Header: "GROUP", Path: "consumerGroup"},
			output.Column{Header: "PARTITION_ID", Path: "partitionId", Wide: true},
			output.Column{Header: "TXN", Path: "transactionId", Wide: true},
			output.Column{Header: "FAILED", Path: "failedAt", Format: output.Time},
			output.Column{Header: "ERROR", Path: "errorMessage", Max: errorCellWidth},
			output.Column{Header: "DATA", Format: payloadCell, Wide: true},
			replayColumn,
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
		Use:   "describe [QUEUE] {ID | PARTITION_ID TXN}",
		Short: "Show a dead letter",
		Long:  "Show a dead letter by its id, or the newest one of a message. Filters shorten the search.",
		Example: `  queenctl dlq describe orders 7c1d9a52-64e8-4b0f-9d33-a8f5e2c7b614
  queenctl dlq describe 0198c3a2-7b1e-7c40-9d52-3f6a1e8b4c07 order-42`,
		Args: nameArgs(1, 3),
	}
	flags := addDeadLetterFlags(cmd, queueBeforeAddress)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		found, err := a.findDeadLetter(cmd.Context(), flags.filter(), flags.address)
		if err != nil {
			return err
		}
		return a.out.Object(found.Raw)
	}
	return cmd
}

func newDLQRetry(a *app) *cobra.Command {
	var options client.ReplayOptions
	cmd := &cobra.Command{
		Use:     "retry [QUEUE] {ID | PARTITION_ID TXN}",
		Aliases: []string{"replay"},
		Short:   "Replay one dead letter",
		Long: `Append a dead letter to its partition as a new message, and delete it. Only the group that
gave it up receives it. With --only-group=false every group does, as by default with a
--to-queue that no other group of the queue reads. Filters shorten the search.`,
		Example: `  queenctl dlq retry orders 7c1d9a52-64e8-4b0f-9d33-a8f5e2c7b614 --yes
  queenctl dlq retry 0198c3a2-7b1e-7c40-9d52-3f6a1e8b4c07 order-42 --dry-run`,
		Args: nameArgs(1, 3),
	}
	flags, confirm := addDeadLetterFlags(cmd, queueBeforeAddress), addYes(cmd)
	addReplayFlags(cmd, &options)
	dryRun := cmd.Flags().Bool("dry-run", false, "only show which dead letter would be replayed")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		found, err := a.findDeadLetter(cmd.Context(), flags.filter(), flags.address)
		if err != nil {
			return err
		}
		if found.Group == client.TimerGroup {
			return usagef("dead letter %s is that of a timer, which cannot be replayed", found.ID)
		}
		if err := a.chooseReceivers(cmd.Context(), client.DeadLetterFilter{Queue: found.Queue, Group: found.Group}, &options); err != nil {
			return err
		}
		if _, err := a.warnAboutReplay(cmd.Context(), found.Queue, []string{found.Group}, options); err != nil {
			return err
		}
		scope := client.Scope{Queue: cmp.Or(options.Queue, found.Queue), Partition: found.Partition}
		if options.OnlyGroup && found.Group != client.SendGroup {
			scope.Group = found.Group
		}
		if *dryRun {
			return a.out.Result(found.Raw, "Would replay dead letter %s to %s.", found.ID, describeScope(scope))
		}
		if err := confirm("replay the dead letter to %s", receivers(found.Queue, options)); err != nil {
			return err
		}
		replayed, err := a.client.ReplayDeadLetter(cmd.Context(), found.ID, options)
		if err != nil {
			return err
		}
		return a.out.Result(replayed.Raw, "Dead letter %s is at offset %d for %s.", found.ID, replayed.As.Offset, describeScope(scope))
	}
	return cmd
}
