package commands

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
)

// addReplayFlags adds the flags that say who receives a replay.
func addReplayFlags(cmd *cobra.Command, to *client.ReplayOptions) {
	f := cmd.Flags()
	only := f.Bool("only-group", true, "deliver a message only to the group that gave it up; false delivers it to every group")
	addNameFlag(cmd, &to.Queue, "to-queue", "replay to this `queue`, which is created if needed")
	filters := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		to.OnlyGroup, to.AllGroups = *only && f.Changed("only-group"), !*only
		return filters(cmd, args)
	}
}

// chooseReceivers settles the default before the confirmation, which names the receivers. For another queue, it depends on
// the groups that read both, which a dry run of the broker's redrive tells.
func (a *app) chooseReceivers(ctx context.Context, from client.DeadLetterFilter, to *client.ReplayOptions) error {
	if to.OnlyGroup || to.AllGroups {
		return nil
	}
	if to.OnlyGroup = cmp.Or(to.Queue, from.Queue) == from.Queue; to.OnlyGroup {
		return nil
	}
	preview, err := a.client.Redrive(ctx, from, client.RedriveOptions{ToQueue: to.Queue, DryRun: true})
	to.OnlyGroup = gjson.GetBytes(preview.Raw, "onlyGroup").Bool()
	to.AllGroups = !to.OnlyGroup
	return a.explainNotFound(ctx, client.Scope{Queue: from.Queue}, err)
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
		a.warnIfAny("these groups get a repeat of what another group gave up: " + strings.Join(quoted, ", "))
	}
	return repeated, err
}
