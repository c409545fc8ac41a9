package commands

import "github.com/spf13/cobra"

// registerOps adds the commands that deploy, watch and measure an installation.
func registerOps(root *cobra.Command, a *app) {
	addCommands(root, groupOperate, newDoctor(a), newTop(a), newTenant(a), newApply(a), newBench(a))
}
