package commands

import "github.com/spf13/cobra"

// registerFeatures adds the commands for keys, timers, schedules and transactions.
func registerFeatures(root *cobra.Command, a *app) {
	addCommands(root, groupState, newKV(a), newTimer(a), newSchedule(a), newTx(a))
}
