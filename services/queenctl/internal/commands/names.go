package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/similar"
	"github.com/queenmq/queen/services/queenctl/internal/watch"
)

// adviceTimeout limits requests that serve only a warning.
const adviceTimeout = 10 * time.Second

// nameValue is a flag that rejects an empty value. Otherwise an unset variable of a script would
// widen a command, for example from one partition to the whole queue.
type nameValue string

func (n *nameValue) Set(text string) error {
	if text == "" {
		return errors.New("it must not be empty")
	}
	*n = nameValue(text)
	return nil
}

func (n *nameValue) String() string { return string(*n) }
func (*nameValue) Type() string     { return "string" }

// addNameFlag adds a flag that may be absent but not empty.
func addNameFlag(cmd *cobra.Command, target *string, name, usage string) {
	cmd.Flags().Var((*nameValue)(target), name, usage)
}

// addGroupFlag adds a required --cg.
func addGroupFlag(cmd *cobra.Command, group *string) {
	addNameFlag(cmd, group, "cg", "consumer `group` (required); "+client.QueueModeGroup+" is that of pops without one")
	_ = cmd.MarkFlagRequired("cg") // fails only for an unknown flag
}

// aliasGroupFlag makes a command with either --cg or --group accept the other name too.
func aliasGroupFlag(cmd *cobra.Command) {
	f, name, alias := cmd.Flags(), "cg", "group"
	if f.Lookup(name) == nil {
		name, alias = alias, name
	}
	if f.Lookup(name) == nil || f.Lookup(alias) != nil {
		return
	}
	f.Lookup(name).Usage += " (also --" + alias + ")"
	f.SetNormalizeFunc(func(_ *pflag.FlagSet, typed string) pflag.NormalizedName {
		if typed == alias {
			typed = name
		}
		return pflag.NormalizedName(typed)
	})
}

// unknownNameError is the error for a partition or a group that does not exist.
type unknownNameError struct{ error }

func unknownf(format string, args ...any) error {
	return withExit(exitUsage, unknownNameError{fmt.Errorf(format, args...)})
}

func (a *app) unknownQueue(ctx context.Context, name string) error {
	return usagef("queue %q does not exist; %s", name, a.suggestQueue(ctx, name))
}

// missingQueue is unknownQueue for a name that may be waiting for its first message.
func (a *app) missingQueue(ctx context.Context, name string) error {
	switch inUse, err := a.queueInUse(ctx, name); {
	case err != nil:
		return err
	case inUse:
		return usagef("queue %q does not exist yet, but it has timers, schedules or staged messages, which create it when they are due; "+
			"to create it now, run 'queenctl queue configure'", name)
	}
	return a.unknownQueue(ctx, name)
}

// suggestQueue returns advice for an unknown name.
func (a *app) suggestQueue(ctx context.Context, name string) string {
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	var queues []client.QueueSummary
	for queue, err := range a.client.Queues(ctx, client.QueueFilter{}) {
		if err == nil && queue.Name != name {
			queues = append(queues, queue)
		}
	}
	// The older queue wins a tie, because a misspelt pop may have created the newer one.
	slices.SortStableFunc(queues, func(a, b client.QueueSummary) int { return a.CreatedAt.Compare(b.CreatedAt) })
	names := make([]string, len(queues))
	for i, queue := range queues {
		names[i] = queue.Name
	}
	if best := similar.Name(name, names); best != "" {
		return fmt.Sprintf("did you mean %q?", best)
	}
	return "see 'queenctl queue list'"
}

// warnIfUnknownQueue is called before a command creates a queue whose name may be misspelt. That command reports any error.
func (a *app) warnIfUnknownQueue(ctx context.Context, name string) {
	if name == "" || a.flags.output.Quiet {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	if exists, err := a.queueExists(ctx, name); err == nil && !exists {
		a.warnIfAny(fmt.Sprintf("queue %q did not exist; %s", name, a.suggestQueue(ctx, name)))
	}
}

// checkNewGroup is called before a pop, which creates its group. A person must confirm a name that
// looks misspelt. The pop reports any error.
func (a *app) checkNewGroup(ctx context.Context, queue, group string, confirm confirmFunc) error {
	if queue == "" || a.flags.output.Quiet && !a.interactive() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	groups, err := a.groupNames(ctx, queue)
	if err != nil || len(groups) == 0 || slices.Contains(groups, group) {
		return nil
	}
	text := fmt.Sprintf("group %q is new in queue %q, and its backlog holds back retention and counts towards maxSize until 'queenctl cg delete %[1]s --queue %[2]s' removes it", group, queue)
	if meant := similar.Typo(group, groups); meant != "" {
		if err := confirm("create group %q beside %q", group, meant); err != nil && a.interactive() {
			return err
		}
		text += fmt.Sprintf("; did you mean %q?", meant)
	}
	a.hint(text)
	return nil
}

// queueExists uses the list, because a queue's own route counts the messages of all its partitions.
func (a *app) queueExists(ctx context.Context, name string) (bool, error) {
	found, err := watch.Selector{Queue: name}.Queues(ctx, a.client)
	return slices.Contains(found, name), err
}

// queueInUse reports whether the queue exists, or has timers, schedules or staged messages, which create it when they are due.
func (a *app) queueInUse(ctx context.Context, name string) (bool, error) {
	if exists, err := a.queueExists(ctx, name); exists || err != nil {
		return exists, err
	}
	// A token may be allowed to read the queue and not these lists, so a forbidden list counts as empty.
	for _, err := range a.client.Timers(ctx, name) {
		if !errors.Is(err, client.ErrForbidden) {
			return err == nil, err
		}
	}
	for _, err := range a.client.Schedules(ctx, name, "") {
		if !errors.Is(err, client.ErrForbidden) {
			return err == nil, err
		}
	}
	staging, err := a.get(ctx, stagingRoute, nil)
	if err != nil && !errors.Is(err, client.ErrForbidden) {
		return false, err
	}
	if slices.ContainsFunc(gjson.GetBytes(staging, "queues.#.queue").Array(), func(q gjson.Result) bool { return q.Str == name }) {
		return true, nil
	}
	return a.queueExists(ctx, name) // a sweeper may have created it meanwhile
}

const stagingRoute = "/api/v1/staging"

// checkNames returns an error for the first name of the scope that does not exist. Empty names are
// not checked. Many routes treat an unknown name as an empty result, which would hide a misspelling.
func (a *app) checkNames(ctx context.Context, scope client.Scope) error {
	if scope.Queue != "" {
		if inUse, err := a.queueInUse(ctx, scope.Queue); err != nil {
			return err
		} else if !inUse {
			return a.unknownQueue(ctx, scope.Queue)
		}
	}
	if scope.Queue != "" && scope.Partition != "" {
		if _, err := a.client.Partition(ctx, scope.Queue, scope.Partition); errors.Is(err, client.ErrNotFound) {
			return unknownf("queue %q has no partition %q; see 'queenctl partition list'", scope.Queue, scope.Partition)
		} else if err != nil {
			return err
		}
	}
	return a.checkGroup(ctx, scope)
}

func (a *app) checkGroup(ctx context.Context, scope client.Scope) error {
	if scope.Group == "" {
		return nil
	}
	found, err := a.groupScopes(ctx, scope.Queue, scope.Group)
	switch {
	case err != nil || len(found) > 0:
		return err
	case scope.Queue != "":
		return unknownf("queue %q has no group %q; see 'queenctl cg list'", scope.Queue, scope.Group)
	}
	return unknownf("group %q does not exist; see 'queenctl cg list'", scope.Group)
}

// tolerateUnknown turns the error for an unknown partition or group into a hint. It is for the commands that scripts
// run before the name exists or after it is gone.
func (a *app) tolerateUnknown(err error) error {
	if _, unknown := errors.AsType[unknownNameError](err); unknown {
		a.hint(err.Error())
		return nil
	}
	return err
}

// checkQueueOfNewGroup is checkNames for a group that need not have read the queue yet.
func (a *app) checkQueueOfNewGroup(ctx context.Context, scope client.Scope) error {
	if err := a.checkNames(ctx, client.Scope{Queue: scope.Queue, Partition: scope.Partition}); err != nil {
		return err
	}
	return a.tolerateUnknown(a.checkGroup(ctx, scope))
}

// explainNotFound replaces a 404 by an error that says which name is unknown.
func (a *app) explainNotFound(ctx context.Context, scope client.Scope, err error) error {
	if !errors.Is(err, client.ErrNotFound) {
		return err
	}
	if scope.Queue != "" {
		if exists, lookupErr := a.queueExists(ctx, scope.Queue); lookupErr == nil && !exists {
			return a.missingQueue(ctx, scope.Queue)
		}
	}
	return cmp.Or(a.checkNames(ctx, scope), err)
}

// liveGroupsRoute lists the groups of all queues. Unlike the paged list, it is never cached.
const liveGroupsRoute = "/api/v1/consumer-groups"

// groupScopes returns the pairs of queue and group that exist now. An empty name matches all.
func (a *app) groupScopes(ctx context.Context, queue, group string) ([]client.Scope, error) {
	var scopes []client.Scope
	if queue != "" {
		for g, err := range a.client.Groups(ctx, client.GroupFilter{Queue: queue, Group: group, Sort: "name"}) {
			if err != nil {
				return nil, err
			}
			scopes = append(scopes, client.Scope{Queue: g.Queue, Group: g.Name})
		}
		return scopes, nil
	}
	list, err := a.get(ctx, liveGroupsRoute, nil)
	for _, g := range gjson.ParseBytes(list).Array() {
		if name := g.Get("name").Str; group == "" || name == group {
			scopes = append(scopes, client.Scope{Queue: g.Get("queueName").Str, Group: name})
		}
	}
	return scopes, err
}

// unlessMisspelt yields the list. If that is empty, it yields the error of check.
func unlessMisspelt[T any](list iter.Seq2[T, error], check func() error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		empty := true
		for element, err := range list {
			if empty = false; !yield(element, err) {
				return
			}
		}
		if !empty {
			return
		}
		if err := check(); err != nil {
			var zero T
			yield(zero, err)
		}
	}
}
