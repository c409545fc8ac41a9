package commands

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

func newDLQDrain(a *app) *cobra.Command {
	var window listWindow
	cmd := &cobra.Command{
		Use:   "drain QUEUE",
		Short: "Delete the dead letters of a queue",
		Long: `Delete the dead letters of a queue that match the filters. The exit code is 4 if none does.
--limit and --offset select the same rows as in "dlq list", which has the newest first.`,
		Example: `  queenctl dlq drain orders --to "30d ago" --dry-run
  queenctl dlq drain orders --cg billing --yes`,
		Args: requireQueue,
	}
	flags, confirm := addDeadLetterFlags(cmd, anyArgument), addYes(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "only count")
	cmd.Flags().Var((*rowCount)(&window.limit), "limit", "most dead letters to delete; 0 deletes all")
	cmd.Flags().Var((*rowCount)(&window.offset), "offset", "keep so many of the newest")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		filter := flags.filter()
		if err := confirm("delete dead letters of queue %q", filter.Queue); err != nil && !*dryRun {
			return err
		}
		deleted, result, err := a.drain(cmd.Context(), filter, window, *dryRun)
		if err != nil {
			return err
		}
		if deleted == 0 {
			return cmp.Or(a.checkDeadLetterNames(cmd.Context(), filter), errNothing)
		}
		return a.out.Result(result, "%s %s of queue %q.", deleteVerb(*dryRun), output.Counted(deleted, "dead letter"), filter.Queue)
	}
	return cmd
}

// drain deletes dead letters. Its result has the members of the broker's response to a deletion by filter.
func (a *app) drain(ctx context.Context, filter client.DeadLetterFilter, window listWindow, dryRun bool) (deleted int64, result any, err error) {
	if window == (listWindow{}) {
		all, err := a.client.DeleteDeadLetters(ctx, filter, client.DeleteDeadLettersOptions{DryRun: dryRun})
		return all.Deleted, all.Raw, err
	}
	if deleted, err = a.drainWindow(ctx, filter, window, dryRun); err != nil {
		return 0, nil, fmt.Errorf("stopped after %s: %w", output.Counted(deleted, "dead letter"), err)
	}
	members := map[string]any{"success": true, "deleted": deleted, "queue": filter.Queue, "consumerGroup": nil}
	if filter.Group != "" {
		members["consumerGroup"] = filter.Group
	}
	if dryRun {
		members["dryRun"] = true
	}
	return deleted, members, nil
}

// drainWindow deletes by id, because a message's address also covers the dead letters of other groups.
func (a *app) drainWindow(ctx context.Context, filter client.DeadLetterFilter, window listWindow, dryRun bool) (deleted int64, _ error) {
	progress := a.out.Progress("dead letters")
	defer progress.Stop()
	var seen uint
	for found, err := range a.client.DeadLetters(ctx, filter) {
		if err != nil {
			return deleted, err
		}
		if seen++; seen <= window.offset {
			continue
		}
		one := client.DeadLettersDeleted{Deleted: 1}
		if !dryRun {
			one, err = a.client.DeleteDeadLetter(ctx, found.ID)
		}
		if err != nil {
			return deleted, err
		}
		deleted += one.Deleted
		if progress.Add(1); seen-window.offset == window.limit {
			break
		}
	}
	return deleted, nil
}
