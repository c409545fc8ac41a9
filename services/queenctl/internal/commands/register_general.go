package commands

import "github.com/spf13/cobra"

// registerGeneral adds the commands that report on the broker, and those that set up queenctl.
func registerGeneral(root *cobra.Command, a *app) {
	addCommands(root, groupOperate, newPing(a))
}
