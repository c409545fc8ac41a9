package commands

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
	"github.com/queenmq/queen/services/queenctl/internal/similar"
	"github.com/queenmq/queen/services/queenctl/internal/timeflag"
)

// seekFlags holds the flags of the commands that move cursors.
type seekFlags struct {
	cmd       *cobra.Command
	to        string
	offset    int64
	unordered client.Unordered
	dryRun    bool
	confirm   confirmFunc
}

func addSeekFlags(cmd *cobra.Command) *seekFlags {
	f := &seekFlags{cmd: cmd, confirm: addYes(cmd)}
	addNameFlag(cmd, &f.to, "to", `"end", or a `+"`time`: "+timeflag.Forms)
	cmd.Flags().Int64Var(&f.offset, "offset", 0, "offset of the next message to deliver, in one partition")
	addUnorderedOffset(cmd, &f.unordered)
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only count what the seek would skip and deliver again")
	cmd.MarkFlagsMutuallyExclusive("to", "offset")
	completeFlag(cmd, "to", cobra.FixedCompletions([]string{"beginning", "end"}, cobra.ShellCompDirectiveNoFileComp))
	return f
}

func (f *seekFlags) target(scope client.Scope) (client.SeekTarget, error) {
	switch hasOffset := f.cmd.Flags().Changed("offset"); {
	case hasOffset && scope.Partition == "":
		return client.SeekTarget{}, usagef("--offset needs --partition")
	case hasOffset:
		return client.ToOffset(f.offset), nil
	case bool(f.unordered):
		return client.SeekTarget{}, errUnorderedWithoutOffset
	case f.to == "":
		return client.SeekTarget{}, usagef(`--to is required: "end", or %s`, timeflag.Forms)
	case timeflag.IsEnd(f.to):
		return client.ToEnd(), nil
	}
	at, err := timeflag.Parse(f.to, time.Now())
	if err != nil {
		return client.SeekTarget{}, usagef("--to: %w", err)
	}
	return client.ToTime(at), nil
}

func (a *app) seek(ctx context.Context, scope client.Scope, f *seekFlags) error {
	target, err := f.target(scope)
	if err != nil {
		return err
	}
	isNew, err := a.checkSeekNames(ctx, scope, f)
	if err != nil {
		return err
	}
	scope.Unordered = f.unordered
	preview, err := a.client.PreviewSeek(ctx, scope, target)
	if err != nil {
		return err
	}
	if f.dryRun {
		return a.out.Result(preview.Raw, "Would move %s: skip %s, deliver %d again, and end %s and %s.",
			output.Counted(preview.Partitions, "cursor"), output.Counted(preview.Skipped, "message"), preview.Redelivered,
			output.Counted(preview.LeasesEnded, "lease"), output.Counted(preview.HaltsEnded, "halt"))
	}
	if preview.Skipped > 0 && !isNew {
		if err := f.confirm("skip %s of %s", output.Counted(preview.Skipped, "pending message"), describeScope(scope)); err != nil {
			return err
		}
	}
	sought, err := a.client.Seek(ctx, scope, target)
	if err != nil {
		return err
	}
	a.warnIfAny(sought.Warning)
	return a.out.Result(sought.Raw, "Moved %s of %s.", output.Counted(sought.Partitions, "cursor"), describeScope(scope))
}

// checkSeekNames reports whether the seek creates its group, which needs a confirmation if the name looks misspelt.
func (a *app) checkSeekNames(ctx context.Context, scope client.Scope, f *seekFlags) (isNew bool, _ error) {
	if err := a.checkNames(ctx, client.Scope{Queue: scope.Queue, Partition: scope.Partition}); err != nil {
		return false, err
	}
	groups, err := a.groupNames(ctx, scope.Queue)
	// The backlog is the default group's even before its first pop.
	if err != nil || slices.Contains(groups, scope.Group) || scope.Group == client.QueueModeGroup {
		return false, err
	}
	unknown := fmt.Sprintf("queue %q has no group %q", scope.Queue, scope.Group)
	if meant := similar.Typo(scope.Group, groups); meant != "" {
		unknown += fmt.Sprintf("; did you mean %q?", meant)
		if f.confirm("create it") != nil && !f.dryRun {
			return true, usagef("%s To create the group, add --yes", unknown)
		}
		a.hint(unknown)
	} else {
		a.hint(unknown + ", so the seek creates it; see 'queenctl cg list'")
	}
	return true, nil
}

const seekEffects = `
Leases, retry delays and halts end. Pauses stay.

An unknown group is created, which needs --yes if the queue has one with a similar name.
A seek that skips pending messages needs --yes too.`

func newGroupSeek(a *app) *cobra.Command {
	var partition string
	cmd := &cobra.Command{
		Use:   "seek GROUP QUEUE",
		Short: "Move the cursors of a group",
		Long:  "Move the cursors of a group to a time or to the end." + seekEffects,
		Example: `  queenctl cg seek billing orders --to "1h ago" --dry-run
  queenctl cg seek billing orders --to end --yes`,
	}
	flags := addSeekFlags(cmd)
	addNameFlag(cmd, &partition, "partition", "move only the cursor in this partition")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return a.seek(cmd.Context(), client.Scope{Group: args[0], Queue: args[1], Partition: partition}, flags)
	}
	return cmd
}

func newReplay(a *app) *cobra.Command {
	var scope client.Scope
	cmd := &cobra.Command{
		Use:   "replay QUEUE",
		Short: "Make a group read a queue again from a time",
		Long:  "Make a group read a queue again from a time, like 'cg seek'." + seekEffects,
		Example: `  queenctl replay orders --cg billing --to "15m ago" --dry-run
  queenctl replay orders --cg billing --to beginning`,
	}
	flags := addSeekFlags(cmd)
	addGroupFlag(cmd, &scope.Group)
	addNameFlag(cmd, &scope.Partition, "partition", "replay only this partition")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		scope.Queue = args[0]
		return a.seek(cmd.Context(), scope, flags)
	}
	return cmd
}

func newPartitionSeek(a *app) *cobra.Command {
	var group string
	cmd := &cobra.Command{
		Use:   "seek QUEUE PARTITION",
		Short: "Move a group's cursor in one partition, by default to the end",
		Long:  "Move a group's cursor in one partition. Without --to or --offset it skips the backlog." + seekEffects,
		Example: `  queenctl partition seek orders customer-7 --cg billing --yes
  queenctl partition seek orders customer-7 --cg billing --offset 42`,
	}
	flags := addSeekFlags(cmd)
	addGroupFlag(cmd, &group)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		flags.to = cmp.Or(flags.to, "end")
		return a.seek(cmd.Context(), client.Scope{Queue: args[0], Partition: args[1], Group: group}, flags)
	}
	return cmd
}
