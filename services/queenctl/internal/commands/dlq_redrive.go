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
	defaultRedriveMax      = 10_000
	mostRedriveMax         = 1_000_000
	defaultRedriveParallel = 4
	mostRedriveParallel    = 64
)

func newDLQRedrive(a *app) *cobra.Command {
	var options redrive.Options
	cmd := &cobra.Command{
		Use:   "redrive",
		Short: "Replay the dead letters of a queue",
		Long: `Replay the oldest dead letters that match the filters. Each partition is replayed in
order, and stops at its first failure. Every group of the queue receives the new messages,
so a message that several groups gave up needs --cg.

The command prints replayed=N duplicate=N gone=N failed=N not-sent=N. The exit code is 2
if some are left, and 4 if none matches. Running it again continues with the rest.`,
		Example: `  queenctl dlq redrive --queue orders --dry-run
  queenctl dlq redrive --queue orders --cg billing --error-contains timeout --yes`,
	}
	flags, confirm := addDeadLetterFlags(cmd), addYes(cmd)
	flags.requireQueue(cmd)
	addNameFlag(cmd, &options.ToQueue, "to-queue", "replay to this `queue`, which is created if needed")
	cmd.Flags().IntVar(&options.Parallel, "parallel", defaultRedriveParallel, "partitions to replay at once")
	most := cmd.Flags().Int("max", defaultRedriveMax, "most dead letters to replay")
	dryRun := cmd.Flags().Bool("dry-run", false, "only count")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		filter := flags.filter()
		switch {
		case *most < 1 || *most > mostRedriveMax:
			return usagef("--max is %d; use 1 to %d", *most, mostRedriveMax)
		case options.Parallel < 1 || options.Parallel > mostRedriveParallel:
			return usagef("--parallel is %d; use 1 to %d", options.Parallel, mostRedriveParallel)
		}
		if err := confirm("replay dead letters of queue %q to all its groups", filter.Queue); err != nil && !*dryRun {
			return err
		}
		plan, err := a.planRedrive(cmd.Context(), filter, *most)
		if err != nil {
			return err
		}
		if *dryRun {
			left := plan.Matched - plan.Selected
			result := map[string]any{"dryRun": true, "wouldReplay": plan.Selected, "partitions": len(plan.Partitions), "notSent": left}
			return a.out.Summary(result, "would-replay=%d partitions=%d not-sent=%d", plan.Selected, len(plan.Partitions), left)
		}
		return a.redrive(cmd.Context(), plan, options)
	}
	return cmd
}

func (a *app) planRedrive(ctx context.Context, filter client.DeadLetterFilter, most int) (redrive.Plan, error) {
	progress := a.out.Progress("dead letters read")
	defer progress.Stop()
	plan, err := redrive.NewPlan(a.client.DeadLetters(ctx, filter), most, progress.Add)
	switch {
	case errors.Is(err, redrive.ErrSeveralGroups):
		return plan, usagef("%w; choose one with --cg, because each replay reaches every group", err)
	case err != nil:
		return plan, err
	case plan.Matched == 0:
		return plan, cmp.Or(a.checkDeadLetterNames(ctx, filter), errNothing)
	}
	if plan.Timers > 0 {
		a.warnIfAny(output.Counted(plan.Timers, "dead letter") + " of timers cannot be replayed; 'dlq drain --cg " + client.TimerGroup + "' deletes them")
	}
	return plan, nil
}

func (a *app) redrive(ctx context.Context, plan redrive.Plan, options redrive.Options) error {
	progress := a.out.Progress("dead letters replayed")
	options.Progress = progress.Add
	result, failure := plan.Run(ctx, a.client, options)
	progress.Stop()
	err := a.out.Summary(result, "replayed=%d duplicate=%d gone=%d failed=%d not-sent=%d",
		result.Replayed, result.Duplicate, result.Gone, result.Failed, result.NotSent)
	left := result.Failed + result.NotSent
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
