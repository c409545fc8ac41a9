package commands

import "github.com/spf13/cobra"

// registerProducer adds the commands that push messages.
func registerProducer(root *cobra.Command, a *app) {
	addCommands(root, groupMessages, newPush(a), newImport(a))
}
