package commands

import "github.com/spf13/cobra"

// register adds all commands, in the order of the help.
func register(root *cobra.Command, a *app) {
	addCommands(root, groupMessages, newPush(a), newImport(a))
	addCommands(root, groupMessages, newPeek(a), newPop(a), newTail(a), newAck(a), newLease(a), newExport(a), newEphemeral(a))
	addCommands(root, groupAdmin, newQueue(a), newDefaults(a), newPartition(a), newGroup(a), newWebhook(a), newMessages(a), newDLQ(a),
		newLag(a), newReplay(a), newStuck(a), newPause(a), newResume(a), newSkip(a), newLimits(a), newWait(a), newPurge(a))
	addCommands(root, groupState, newKV(a), newTimer(a), newSchedule(a), newTx(a))
	addCommands(root, groupOperate, newDoctor(a), newTop(a), newTenant(a), newApply(a), newBench(a))
	addCommands(root, groupAdmin, newLabelCommand(a, "namespace"), newLabelCommand(a, "task"))
	addCommands(root, groupOperate, newPing(a), newStatus(a), newMetrics(a), newMaintenance(a), newAnalytics(a), newTraces(a))
	addCommands(root, groupSetup, newConfig(a), newLogin(a), newLogout(a), newVersion(a))
	addCompletion(root)
	addHelp(root)
}

// addCompletion adds cobra's completion command, with examples.
func addCompletion(root *cobra.Command) {
	root.SetCompletionCommandGroupID(groupSetup)
	root.InitDefaultCompletionCmd()
	completion, _, _ := root.Find([]string{"completion"})
	completion.Short = "Print the script that completes commands and names in a shell"
	completion.Long = ""
	examples := map[string]string{
		"bash":       "  queenctl completion bash > ~/.local/share/bash-completion/completions/queenctl",
		"zsh":        "  queenctl completion zsh > ~/.zsh/completions/_queenctl",
		"fish":       "  queenctl completion fish > ~/.config/fish/completions/queenctl.fish",
		"powershell": "  queenctl completion powershell | Out-String | Invoke-Expression",
	}
	completion.Example = examples["bash"]
	for _, shell := range completion.Commands() {
		offline(shell).Example = examples[shell.Name()]
	}
}

// addHelp adds cobra's help command, which by itself succeeds for an unknown command.
func addHelp(root *cobra.Command) {
	root.SetHelpCommandGroupID(groupSetup)
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"})
	help.Use, help.Long, help.Example = "help [COMMAND...]", "", "  queenctl help queue list"
	help.Args, help.Run = cobra.ArbitraryArgs, nil
	offline(help).RunE = func(_ *cobra.Command, args []string) error {
		topic, rest, err := root.Find(args)
		if err == nil {
			err = rejectSubcommand(topic, rest)
		}
		if err != nil {
			return withExit(exitUsage, err)
		}
		topic.InitDefaultHelpFlag()
		return topic.Help()
	}
}
