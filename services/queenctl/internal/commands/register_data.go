package commands

import "github.com/spf13/cobra"

// registerData adds the commands that read and acknowledge messages.
func registerData(root *cobra.Command, a *app) {
	addCommands(root, groupMessages)
}
