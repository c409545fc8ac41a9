package commands

import (
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

const (
	// completionTimeout bounds the time for which a shell waits for the broker.
	completionTimeout = 3 * time.Second
	// completionLimit is the number of names that a completion asks for.
	completionLimit = "500"
)

// completeFlag completes the values of a flag, if the command has it and nothing completes it yet.
func completeFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) {
	_ = cmd.RegisterFlagCompletionFunc(name, complete) // fails in just those two cases
}

// completeNameFlags completes the flags that take a name in every command.
func (a *app) completeNameFlags(cmd *cobra.Command) {
	completeFlag(cmd, "queue", a.completeQueues)
	completeFlag(cmd, "cg", a.completeGroups)
	completeFlag(cmd, "group", a.completeGroups)
}

func (a *app) completeQueues(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.completeNames(cmd, "/api/v1/resources/queues", "queues.#.name", prefix)
}

func (a *app) completeGroups(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.completeNames(cmd, "/api/v1/resources/consumer-groups", "groups.#.name", prefix)
}

// completeNames returns the names at namesPath in a page of a list that start with prefix. After
// an error it returns none, because a shell has no place for a message.
func (a *app) completeNames(cmd *cobra.Command, route, namesPath, prefix string) ([]string, cobra.ShellCompDirective) {
	return a.completeNamesAt(cmd, route, queryOf("sort", "name", "name", prefix, "limit", completionLimit), namesPath, prefix)
}

// completeNamesAt is completeNames for a route that takes another query.
func (a *app) completeNamesAt(cmd *cobra.Command, route string, query url.Values, namesPath, prefix string) ([]string, cobra.ShellCompDirective) {
	if a.prepare(cmd) != nil || a.client == nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	page, _ := a.get(ctx, route, query)
	var names []string
	for _, name := range gjson.GetBytes(page, namesPath).Array() {
		if strings.HasPrefix(name.Str, prefix) && output.Escape(name.Str) == name.Str {
			names = append(names, name.Str)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
}

// withQueueCommands adds subcommands whose first argument is a queue, which must exist or have timers unless the command is "set".
func (a *app) withQueueCommands(cmd *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	for _, sub := range subcommands {
		run := sub.RunE
		sub.RunE = func(sub *cobra.Command, args []string) error {
			if sub.Name() == "set" {
				a.warnIfUnknownQueue(sub.Context(), args[0])
			} else if len(args) > 0 {
				if err := a.checkNames(sub.Context(), client.Scope{Queue: args[0]}); err != nil {
					return err
				}
			}
			return run(sub, args)
		}
		cmd.AddCommand(sub)
	}
	return cmd
}
