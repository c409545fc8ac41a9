// Package commands defines the commands of queenctl, one file for each group of commands.
//
// A command is a function of the app that returns a cobra.Command with Use, RunE, Short and Example.
// Its arguments are checked and completed as Use names them, unless it sets Args or ValidArgsFunction.
// Before RunE is called, the app has a printer and a client. The returned error decides the exit code.
package commands

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/queenmq/queen/pkg/client"
)

// The sections of the list of commands.
const (
	groupMessages = "messages"
	groupAdmin    = "admin"
	groupState    = "state"
	groupOperate  = "operate"
	groupSetup    = "setup"
)

// Run runs the command that args names, and returns the exit code. version is empty unless the
// linker has set it.
func Run(ctx context.Context, version string, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	a := newApp(ctx, version, stdin, stdout, stderr)
	root := newRoot(a)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	return a.exit(ctx, cmd, err)
}

func newRoot(a *app) *cobra.Command {
	root := &cobra.Command{
		Use:   "queenctl",
		Short: "Push, read and administer the queues of Queen",
		Long: `queenctl pushes and reads messages, and administers a Queen installation.

It prints tables on a terminal and JSON in a pipe. Without any configuration it
connects to ` + client.DefaultURL + `.

Exit codes: 0 done, 1 wrong use or input, 2 server error or unreachable,
3 authentication, 4 nothing to do, 130 interrupted.`,
		Example: `  queenctl push orders --data '{"id":1}'
  queenctl peek orders
  queenctl queue list`,
		Version:       a.version,
		SilenceErrors: true,
		SilenceUsage:  true,
	}
	root.SetVersionTemplate("queenctl {{.Version}}\n")
	root.SetFlagErrorFunc(suggestFlag)
	root.SetIn(a.stdin)
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.AddGroup(
		&cobra.Group{ID: groupMessages, Title: "Messages:"},
		&cobra.Group{ID: groupAdmin, Title: "Queues and groups:"},
		&cobra.Group{ID: groupState, Title: "Keys, timers and transactions:"},
		&cobra.Group{ID: groupOperate, Title: "Operations:"},
		&cobra.Group{ID: groupSetup, Title: "Setup:"},
	)
	a.addGlobalFlags(root)
	register(root, a)
	a.finish(root)
	return root
}

// addCommands adds commands to a section of the root's help.
func addCommands(root *cobra.Command, group string, commands ...*cobra.Command) {
	for _, cmd := range commands {
		cmd.GroupID = group
		root.AddCommand(cmd)
	}
}

// aliases maps the name of a command to the other names that it has wherever it occurs, unless a
// sibling uses them.
var aliases = map[string][]string{
	"list": {"ls"}, "delete": {"rm"}, "describe": {"get", "show"}, "get": {"show"},
	"queue": {"q", "queues"}, "partition": {"p", "partitions"}, "messages": {"msg", "msgs", "message"},
	"namespace": {"ns", "namespaces"}, "task": {"tasks"}, "lease": {"leases"}, "traces": {"trace"}, "dlq": {"dlqs"},
	"cg": {"cgs", "consumer-group", "consumer-groups", "group", "groups"}, "ephemeral": {"eph"}, "maintenance": {"maint"},
}

// finish gives a command and its subcommands the behavior that all of them share.
func (a *app) finish(cmd *cobra.Command) {
	if run := cmd.RunE; run != nil {
		a.deriveArgs(cmd)
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if err := a.prepare(cmd); err != nil {
				return err
			}
			return run(cmd, args)
		}
	} else {
		// By itself cobra prints the help and succeeds for an unknown subcommand.
		cmd.Args = rejectSubcommand
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		cmd.SuggestionsMinimumDistance = 2
	}
	aliasGroupFlag(cmd)
	a.completeNameFlags(cmd)
	for _, sub := range cmd.Commands() {
		for _, alias := range aliases[sub.Name()] {
			if found, _, _ := cmd.Find([]string{alias}); found == cmd {
				sub.Aliases = append(sub.Aliases, alias)
			}
		}
		a.finish(sub)
	}
}

func rejectSubcommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	err := fmt.Errorf("unknown command %q for %q", args[0], cmd.CommandPath())
	if similar := cmd.SuggestionsFor(args[0]); len(similar) > 0 {
		return fmt.Errorf("%w; did you mean %s?", err, strings.Join(similar, " or "))
	}
	return err
}
