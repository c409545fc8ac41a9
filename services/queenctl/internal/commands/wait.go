package commands

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

func newWait(a *app) *cobra.Command {
	var scope client.Scope
	var length time.Duration
	cmd := &cobra.Command{
		Use:   "wait QUEUE",
		Short: "Wait until a group has passed what a queue holds now",
		Long: `Wait until a group has passed all that a queue or a partition holds now, or one message.
Later pushes do not prolong the wait.

The exit code is 0 if the group has completed everything. It is 1 if the group has skipped
a message, as for a dead letter, or if it is halted or paused, and 2 if the time is up.`,
		Example: `  queenctl wait orders --cg billing --for 10m --allow-skipped
  queenctl wait orders --cg billing --partition customer-7 --offset 41`,
	}
	f := cmd.Flags()
	addGroupFlag(cmd, &scope.Group)
	addNameFlag(cmd, &scope.Partition, "partition", "wait only for this partition")
	offset := f.Int64("offset", 0, "wait only for this message of the partition")
	addUnorderedOffset(cmd, &scope.Unordered)
	timeflag.DurationVar(f, &length, "for", client.DefaultWaitTimeout, "give up after this long, an hour at most")
	allowSkipped := f.Bool("allow-skipped", false, "succeed even if the group has skipped messages")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		scope.Queue = args[0]
		options := client.WaitOptions{Partition: scope.Partition, Unordered: scope.Unordered, Timeout: max(length, 1)} // the SDK takes 0 for its default
		if f.Changed("offset") {
			options.Offset = offset
		}
		switch {
		case length > time.Hour:
			return usagef("--for must be an hour at most")
		case options.Offset != nil && scope.Partition == "":
			return usagef("--offset needs --partition")
		case options.Offset == nil && bool(scope.Unordered):
			return errUnorderedWithoutOffset
		}
		// A misspelled group would wait in silence, or succeed at once in an empty queue.
		if err := a.checkQueueOfNewGroup(cmd.Context(), client.Scope{Queue: scope.Queue, Group: scope.Group}); err != nil {
			return err
		}
		state, err := a.client.Wait(cmd.Context(), scope.Queue, scope.Group, options)
		if err != nil {
			return a.explainMissingLog(cmd.Context(), scope, err)
		}
		result, _ := json.Marshal(map[string]any{"state": state}) // a string always encodes
		if err := a.out.Result(json.RawMessage(result), "%s", state); err != nil {
			return err
		}
		switch what := describeScope(scope); {
		case state == client.WaitCompleted, state == client.WaitSkipped && *allowSkipped:
			return nil
		case state == client.WaitSkipped:
			return usagef("%s has passed the messages, but has not completed all, as after a dead letter or a seek; --allow-skipped accepts that", what)
		case state == client.WaitTimeout:
			if err := a.checkGroup(cmd.Context(), scope); err != nil { // it may be misspelled
				return err
			}
			return withExit(exitServer, fmt.Errorf("%s has not passed the messages yet", what))
		default:
			return usagef("%s is %s; see 'queenctl stuck'", what, state)
		}
	}
	return cmd
}
