package commands

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
)

// addReplayFlags adds the flags that say who receives a replay.
func addReplayFlags(cmd *cobra.Command, options *client.ReplayOptions) {
	cmd.Flags().BoolVar(&options.OnlyGroup, "only-group", false, "deliver a message only to the group that gave it up")
	addNameFlag(cmd, &options.Queue, "to-queue", "replay to this `queue`, which is created if needed")
}

func checkReplayFlags(options client.ReplayOptions) error {
	if options.OnlyGroup && options.Queue != "" {
		return usagef("--only-group replays within the dead letter's own queue, so it excludes --to-queue")
	}
	return nil
}

// receivers names those who get a replay from a queue, for a sentence.
func receivers(queue string, options client.ReplayOptions) string {
	switch {
	case options.OnlyGroup:
		return "the group that failed"
	case options.Queue != "" && options.Queue != queue:
		return "every group of queue " + strconv.Quote(options.Queue)
	}
	return "every group of the queue"
}

// groupNames returns the groups of a queue by name.
func (a *app) groupNames(ctx context.Context, queue string) ([]string, error) {
	scopes, err := a.groupScopes(ctx, queue, "")
	names := make([]string, len(scopes))
	for i, scope := range scopes {
		names[i] = scope.Group
	}
	return names, err
}

// warnAboutReplay names the groups that a replay would give a message which they did not give up, and
// returns them. failed has the groups of the dead letters.
func (a *app) warnAboutReplay(ctx context.Context, queue string, failed []string, options client.ReplayOptions) ([]string, error) {
	repeated := []string{}
	if options.OnlyGroup {
		return repeated, nil
	}
	if options.Queue != "" && options.Queue != queue {
		a.warnIfUnknownQueue(ctx, options.Queue)
		return repeated, nil
	}
	groups, err := a.groupNames(ctx, queue)
	var quoted []string
	for _, group := range groups {
		// No group has seen a message that failed before it reached its partition.
		if slices.ContainsFunc(failed, func(other string) bool { return other != group && other != client.SendGroup }) {
			repeated, quoted = append(repeated, group), append(quoted, strconv.Quote(group))
		}
	}
	if len(repeated) > 0 {
		a.warnIfAny("without --only-group, these groups get a repeat of what another group gave up: " + strings.Join(quoted, ", "))
	}
	return repeated, err
}
