package commands

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

func newStuck(a *app) *cobra.Command {
	var scope client.Scope
	var state string
	var window listWindow
	states := []string{"halted", "paused", "waiting", "expiring", "running"}
	cmd := &cobra.Command{
		Use:   "stuck [QUEUE]",
		Short: "List the partitions in which a group makes no progress",
		Long: `List the partitions that are halted, paused, waiting for a retry, expiring or running. Expiring
means that three or more leases have expired in a row, as with a handler that is slower than its lease.
Running means that a handler has outlasted the lease time, or 5 minutes, and may hang.

An unordered message holds up no other, so each stuck one has a row of its own.`,
		Example: `  queenctl stuck
  queenctl stuck orders --cg billing --state halted`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				scope.Queue = args[0]
			}
			if state != "" && !slices.Contains(states, state) {
				return usagef("--state is %q; use halted, paused, waiting, expiring or running", state)
			}
			list := acrossGroups(cmd.Context(), a, scope, func(s client.Scope) iter.Seq2[client.StuckPartition, error] {
				return visited(a.client.Stuck(cmd.Context(), s, state), func(row *client.StuckPartition) {
					if row.Raw = withMember(row.Raw, "consumerGroup", s.Group); row.State == "expiring" {
						a.hintAtExpiringLease(s.Queue)
					} else if row.State == "running" {
						a.hintAtLongHandler()
					}
				})
			})
			return printList(a, list, window,
				output.Column{Header: "QUEUE", Path: "queue"},
				output.Column{Header: "GROUP", Path: "consumerGroup"},
				partitionColumn("PARTITION", "partition"),
				output.Column{Header: "STATE", Path: "state", Color: output.StateColor},
				output.Column{Header: "OFFSET", Path: "offset"},
				output.Column{Header: "ATTEMPTS", Path: "attempts"},
				output.Column{Header: "WORKER", Path: "worker"},
				output.Column{Header: "TXN", Path: "transactionId", Wide: true},
				output.Column{Header: "SINCE", Path: "since", Format: output.Time, Wide: true},
				output.Column{Header: "UNTIL", Path: "until", Format: output.Time},
				output.Column{Header: "ERROR", Path: "lastError", Max: errorCellWidth},
			)
		},
	}
	addNameFlag(cmd, &scope.Group, "cg", "only this consumer `group`")
	addNameFlag(cmd, &scope.Partition, "partition", "only this partition")
	addNameFlag(cmd, &state, "state", "only partitions that are halted, paused, waiting, expiring or running")
	completeFlag(cmd, "state", cobra.FixedCompletions(states, cobra.ShellCompDirectiveNoFileComp))
	window.add(cmd, 0)
	return cmd
}

// hintAtExpiringLease says what to do, because a table cuts the broker's own advice.
func (a *app) hintAtExpiringLease(queue string) {
	a.hint(fmt.Sprintf("a lease keeps expiring in queue %q, so the same messages run again and again; with a library, raise the consumer's lease; "+
		"otherwise extend the lease while the handler works, "+
		"pop fewer messages, or raise --lease-time with 'queenctl queue configure', where --max-deliveries gives such a message up", queue))
}

func (a *app) hintAtLongHandler() {
	a.hint("a handler runs for long, and ordered messages behind it wait; if it hangs, restart its worker or use 'queenctl skip', and give the handler a timeout")
}

func newPause(a *app) *cobra.Command {
	var scope client.Scope
	var until timeflag.Time
	var length time.Duration
	var allowNew bool
	cmd := &cobra.Command{
		Use:   "pause QUEUE",
		Short: "Stop deliveries to a group",
		Long: `Stop deliveries to a group, in a whole queue or in one partition. Pushes continue, and
leases end normally. Without --for or --until, the pause lasts until 'queenctl resume'.`,
		Example: `  queenctl pause orders --cg billing --for 30m
  queenctl pause orders --cg billing --partition customer-7`,
		RunE: func(cmd *cobra.Command, args []string) error {
			scope.Queue = args[0]
			if cmd.Flags().Changed("for") {
				until.Time = time.Now().Add(length)
			}
			if cmd.Flags().Changed("for") && length == 0 || cmd.Flags().Changed("until") && !until.After(time.Now()) {
				return usagef(`the pause must end in the future, as with --for 30m or --until "in 30m"`)
			}
			known := scope
			if allowNew {
				known = client.Scope{Queue: scope.Queue}
			}
			if err := a.checkNames(cmd.Context(), known); err != nil {
				return err
			}
			paused, err := a.client.Pause(cmd.Context(), scope, until.Time)
			if err != nil {
				return err
			}
			a.warnIfAny(paused.Warning)
			end := "it is resumed"
			if !paused.Until.IsZero() {
				end = paused.Until.Format(time.RFC3339)
			}
			return a.out.Result(paused.Raw, "Paused %s until %s.", describeScope(scope), end)
		},
	}
	addGroupFlag(cmd, &scope.Group)
	addNameFlag(cmd, &scope.Partition, "partition", "pause only this partition")
	timeflag.DurationVar(cmd.Flags(), &length, "for", 0, "end the pause after this long")
	cmd.Flags().Var(&until, "until", "end the pause at this time")
	cmd.MarkFlagsMutuallyExclusive("for", "until")
	cmd.Flags().BoolVar(&allowNew, "allow-new", false, "accept a group or a partition that does not exist yet")
	return cmd
}

func newResume(a *app) *cobra.Command {
	var scope client.Scope
	var waiting bool
	cmd := &cobra.Command{
		Use:   "resume QUEUE",
		Short: "End a pause, and retry halted or waiting partitions",
		Long: `End the pause of a group, and retry all its halted partitions. With --waiting, also end its
retry delays, as after a repair. With --partition, end the pause, halt or retry delay of
that partition, and retry all its stuck unordered messages.`,
		Example: `  queenctl resume orders --cg billing --waiting
  queenctl resume orders --cg billing --partition customer-7`,
		RunE: func(cmd *cobra.Command, args []string) error {
			scope.Queue = args[0]
			return a.resume(cmd.Context(), scope, waiting && scope.Partition == "")
		},
	}
	addGroupFlag(cmd, &scope.Group)
	addNameFlag(cmd, &scope.Partition, "partition", "resume only this partition")
	cmd.Flags().BoolVar(&waiting, "waiting", false, "also retry now what waits for its retry delay")
	return cmd
}

func (a *app) resume(ctx context.Context, scope client.Scope, waiting bool) error {
	call := a.client.Resume
	if waiting {
		call = a.client.ResumeWaiting
	}
	resumed, err := call(ctx, scope)
	if err != nil {
		return a.explainNotFound(ctx, scope, err)
	}
	if !resumed.Resumed {
		if err := a.checkNames(ctx, scope); err != nil {
			return err
		}
	}
	a.warnIfAny(resumed.Warning)
	if resumed.Paused {
		a.warnIfAny("the group is still paused in the whole queue; resume it without --partition")
	}
	if resumed.PausesRemaining > 0 {
		a.warnIfAny("the group is still paused in " + output.Counted(resumed.PausesRemaining, "partition") + "; resume each with --partition")
	}
	if resumed.PartitionsWaiting > 0 {
		a.warnIfAny("the group still waits for a retry in " + output.Counted(resumed.PartitionsWaiting, "partition") + "; add --waiting to retry now")
	}
	switch {
	case resumed.WaitsEnded > 0:
		return a.out.Result(resumed.Raw, "Resumed %s, and ended the wait of %s.", describeScope(scope), output.Counted(resumed.WaitsEnded, "partition"))
	case resumed.Resumed:
		return a.out.Result(resumed.Raw, "Resumed %s.", describeScope(scope))
	case resumed.PartitionsWaiting > 0:
		return a.out.Result(resumed.Raw, "Left %s waiting for %s.", output.Counted(resumed.PartitionsWaiting, "partition"), describeScope(scope))
	}
	return a.out.Result(resumed.Raw, "Nothing to resume for %s.", describeScope(scope))
}

func newSkip(a *app) *cobra.Command {
	var scope client.Scope
	cmd := &cobra.Command{
		Use:   "skip QUEUE",
		Short: "Dead-letter the message at the head of a partition",
		Long: `Dead-letter the message at which a partition is halted or waits, or else its next one,
so that the group continues. With the --offset that 'queenctl stuck' shows, repeating
the command cannot skip a second message. The exit code is 4 if no message is pending.

Among unordered messages, --offset selects any that is stuck. If the partition also has
ordered ones, add --unordered.`,
		Example: `  queenctl skip orders --cg billing --partition customer-7 --dry-run
  queenctl skip orders --cg billing --partition customer-7 --offset 42 --yes`,
	}
	confirm := addYes(cmd)
	addGroupFlag(cmd, &scope.Group)
	addNameFlag(cmd, &scope.Partition, "partition", "the partition (required)")
	_ = cmd.MarkFlagRequired("partition") // fails only for an unknown flag
	offset := cmd.Flags().Int64("offset", 0, "skip only if the message at the head has this offset")
	cmd.Flags().BoolVar((*bool)(&scope.Unordered), "unordered", false, "skip an unordered message; needed if the partition also has ordered ones")
	dryRun := cmd.Flags().Bool("dry-run", false, "only show which message would be skipped")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		scope.Queue = args[0]
		if err := confirm("dead-letter the next message of %s", describeScope(scope)); err != nil && !*dryRun {
			return err
		}
		offsets, err := a.skippable(cmd.Context(), &scope, cmd.Flags().Changed("unordered"))
		if err != nil {
			return err
		}
		head := offsets[0]
		if cmd.Flags().Changed("offset") {
			head = *offset
		}
		switch {
		case bool(scope.Unordered) && !slices.Contains(offsets, head):
			return usagef("the unordered message at offset %d is not stuck; nothing was skipped; see 'queenctl stuck'", head)
		case !slices.Contains(offsets, head):
			return usagef("the message at the head has offset %d, not %d; nothing was skipped", offsets[0], head)
		case *dryRun:
			result := map[string]any{"dryRun": true, "queueName": scope.Queue, "consumerGroup": scope.Group, "partitionName": scope.Partition, "offset": head}
			if scope.Unordered {
				result["ordered"] = false
			}
			return a.out.Result(result, "Would skip offset %d for %s.", head, describeScope(scope))
		}
		skipped, err := a.client.Skip(cmd.Context(), scope, head)
		if err != nil {
			return err
		}
		if !skipped.DeadLettered {
			a.warnIfAny("retention had deleted the message, so there is no dead letter")
		}
		return a.out.Result(skipped.Raw, "Skipped offset %d for %s.", skipped.Offset, describeScope(scope))
	}
	return cmd
}

// skippable returns the offsets that a skip can dead-letter, with the default first, or errNothing. It sets
// scope.Unordered to the kind of these messages. chosen says that the user has named the kind.
func (a *app) skippable(ctx context.Context, scope *client.Scope, chosen bool) (offsets []int64, _ error) {
	log, err := a.partitionLog(ctx, *scope)
	if err != nil {
		return nil, a.explainMissingLog(ctx, *scope, err)
	}
	scope.Unordered = log.Unordered
	for _, cursor := range log.Groups {
		if cursor.Group == scope.Group && cursor.SkipOffset != nil {
			offsets = append(offsets, *cursor.SkipOffset)
		} else if cursor.Group == scope.Group && cursor.Group == client.SQSGroup && cursor.Pending > 0 {
			return nil, usagef("the group %s cannot skip; delete the message with an SQS client", client.SQSGroup)
		}
	}
	for row, err := range a.client.Stuck(ctx, *scope, "") {
		switch {
		case err != nil:
			return nil, a.explainNotFound(ctx, *scope, err)
		case !bool(row.Unordered) || row.Offset == nil:
		case bool(log.Unordered):
			offsets = append(offsets, *row.Offset)
		case !chosen: // Both kinds can have the same offset, so a guess could dead-letter a healthy message.
			return nil, usagef("partition %q has ordered messages and stuck unordered ones; add --unordered or --unordered=false", scope.Partition)
		}
	}
	if len(offsets) == 0 {
		return nil, cmp.Or(a.checkNames(ctx, *scope), errNothing)
	}
	return offsets, nil
}
