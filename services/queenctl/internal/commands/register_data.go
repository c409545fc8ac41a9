package commands

import "github.com/spf13/cobra"

// registerData adds the commands that read and acknowledge messages.
func registerData(root *cobra.Command, a *app) {
	addCommands(root, groupMessages, newPeek(a), newPop(a), newTail(a), newAck(a), newLease(a), newExport(a), newEphemeral(a))
}
