package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/redrive"
)

// The limits of dlq redrive. The most of --max bounds the memory of the plan.
const (
	defaultRedriveMax = 10_000
	mostRedriveMax    = 1_000_000
)

func newDLQRedrive(a *app) *cobra.Command {
	var to client.ReplayOptions
	cmd := &cobra.Command{
		Use:   "redrive QUEUE",
		Short: "Replay the dead letters of a queue",
		Long: `Replay the oldest dead letters that match the filters. Each partition is replayed in
order. The command stops at a failure, and before a dead letter that cannot be read.

Each message goes only to the group that gave it up. With --only-group=false every group
receives it, as by default with a --to-queue that no other group of the queue reads. A
message that several groups gave up then needs --cg.

The command prints replayed=N duplicate=N gone=N failed=N not-sent=N, and group-deleted=N
if it left some whose group is gone. The exit code is 2 if some are left, and 4
if none matches. Running it again continues with the rest.`,
		Example: `  queenctl dlq redrive orders --dry-run
  queenctl dlq redrive orders --error-contains timeout --yes`,
		Args: requireQueue,
	}
	flags, confirm := addDeadLetterFlags(cmd, anyArgument), addYes(cmd)
	addReplayFlags(cmd, &to)
	cmd.Flags().Int("parallel", 0, "has no effect, because the broker replays in batches")
	most := cmd.Flags().Int("max", defaultRedriveMax, "most dead letters to replay")
	dryRun := cmd.Flags().Bool("dry-run", false, "only count")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		filter := flags.filter()
		if *most < 1 || *most > mostRedriveMax {
			return usagef("--max is %d; use 1 to %d", *most, mostRedriveMax)
		}
		if cmd.Flags().Changed("parallel") {
			a.hint("--parallel has no effect")
		}
		if err := a.chooseReceivers(cmd.Context(), filter, &to); err != nil {
			return err
		}
		var unconfirmed error
		if !*dryRun {
			unconfirmed = confirm("replay dead letters of queue %q to %s", filter.Queue, receivers(filter.Queue, to))
		}
		// The plan comes first, so that the groups that would get a repeat are known before the confirmation.
		plan, err := a.planRedrive(cmd.Context(), filter, *most, to)
		if errors.Is(err, errNothing) {
			return cmp.Or(unconfirmed, err)
		} else if err != nil {
			return err
		}
		repeated, err := a.warnAboutReplay(cmd.Context(), filter.Queue, plan.Groups, to)
		if err = cmp.Or(err, unconfirmed); err != nil {
			return err
		}
		if *dryRun {
			left := plan.Matched - plan.Selected - plan.GroupDeleted
			result := map[string]any{
				"dryRun": true, "wouldReplay": plan.Selected, "partitions": plan.Partitions, "notSent": left,
				"groupDeleted": plan.GroupDeleted, "repeatedFor": repeated,
			}
			return a.out.Summary(result, "would-replay=%d partitions=%d not-sent=%d%s", plan.Selected, plan.Partitions, left, groupDeletedCount(plan))
		}
		return a.redrive(cmd.Context(), plan, filter, to)
	}
	return cmd
}

// groupDeletedCount is empty for 0, so that the line stays as scripts know it.
func groupDeletedCount(plan redrive.Plan) string {
	if plan.GroupDeleted == 0 {
		return ""
	}
	return fmt.Sprintf(" group-deleted=%d", plan.GroupDeleted)
}

func (a *app) planRedrive(ctx context.Context, filter client.DeadLetterFilter, most int, to client.ReplayOptions) (_ redrive.Plan, err error) {
	selection := redrive.Selection{Most: most, OnlyGroup: to.OnlyGroup}
	if to.OnlyGroup {
		if selection.Readers, err = a.groupNames(ctx, cmp.Or(to.Queue, filter.Queue)); err != nil {
			return redrive.Plan{}, err
		}
	}
	progress := a.out.Progress("dead letters read")
	defer progress.Stop()
	plan, err := redrive.NewPlan(a.client.DeadLetters(ctx, filter), selection, progress.Add)
	switch {
	case errors.Is(err, redrive.ErrSeveralGroups):
		return plan, usagef("%w; choose one with --cg, because each replay reaches every group", err)
	case err != nil:
		return plan, err
	case plan.Matched == 0:
		return plan, cmp.Or(a.checkDeadLetterNames(ctx, filter), errNothing)
	}
	if plan.Timers > 0 {
		a.warnIfAny(output.Counted(plan.Timers, "dead letter") + " of timers cannot be replayed; 'dlq drain " + filter.Queue + " --cg " + client.TimerGroup + "' deletes them")
	}
	if plan.GroupDeleted > 0 {
		a.warnIfAny("the redrive leaves " + output.Counted(plan.GroupDeleted, "dead letter") + " whose group does not read the destination; " +
			"with --cg, replay them to the other groups with --only-group=false, or delete them with 'dlq drain " + filter.Queue + " --cg GROUP'")
	}
	return plan, nil
}

func (a *app) redrive(ctx context.Context, plan redrive.Plan, filter client.DeadLetterFilter, to client.ReplayOptions) error {
	progress := a.out.Progress("dead letters replayed")
	result, failure := plan.Run(ctx, a.client, filter, to, progress.Add)
	progress.Stop()
	err := a.out.Summary(result, "replayed=%d duplicate=%d gone=%d failed=%d not-sent=%d%s",
		result.Replayed, result.Duplicate, result.Gone, result.Failed, result.NotSent, groupDeletedCount(plan))
	left := result.Failed + result.NotSent + result.GroupDeleted
	switch {
	case left == 0:
		return err
	case failure == nil:
		return withExit(exitServer, fmt.Errorf("%d of %d dead letters are left", left, plan.Matched))
	}
	failure = fmt.Errorf("%d of %d dead letters are left: %w", left, plan.Matched, failure)
	if exitCode(failure) == exitAuth {
		return failure
	}
	return withExit(exitServer, failure)
}
