package commands

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// deriveArgs checks and completes the arguments of a command as its synopsis names them, such as
// "seek GROUP QUEUE" or "export [QUEUE...]". It keeps a check or a completion that the command has set.
func (a *app) deriveArgs(cmd *cobra.Command) {
	synopsis, _, _ := strings.Cut(cmd.Use, " -") // the rest is a required flag
	names := strings.Fields(synopsis)[1:]
	completers := map[string]cobra.CompletionFunc{"QUEUE": a.completeQueues, "GROUP": a.completeGroups, "NAMESPACE": a.completeKeyNamespaces}
	var positions []cobra.CompletionFunc
	for _, name := range names {
		positions = append(positions, completers[strings.Trim(name, "[].")])
	}
	most, complete := len(names), completeArgs(positions...)
	if strings.HasSuffix(synopsis, "[QUEUE...]") {
		most, complete = math.MaxInt, a.completeQueues
	}
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = complete
	}
	check := cmd.Args
	if check == nil {
		check = nameArgs(len(names)-strings.Count(synopsis, "["), most)
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return fmt.Errorf("%w; usage: %s", err, cmd.UseLine())
		}
		return nil
	}
}

// nameArgs accepts from least to most arguments, none of which is empty.
func nameArgs(least, most int) cobra.PositionalArgs {
	count := cobra.RangeArgs(least, most)
	if least == most {
		count = cobra.ExactArgs(least)
	}
	return cobra.MatchAll(count, func(_ *cobra.Command, args []string) error {
		if i := slices.Index(args, ""); i >= 0 {
			return fmt.Errorf("argument %d is empty", i+1)
		}
		return nil
	})
}

// completeArgs completes each argument with the function at its position. nil completes nothing.
func completeArgs(positions ...cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(positions) || positions[len(args)] == nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return positions[len(args)](cmd, args, prefix)
	}
}
