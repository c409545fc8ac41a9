package commands

import "github.com/spf13/cobra"

// registerAdmin adds the commands that administer queues, groups, webhooks and dead letters.
func registerAdmin(root *cobra.Command, a *app) {
	addCommands(root, groupAdmin, newQueue(a), newPartition(a), newGroup(a), newWebhook(a), newMessages(a), newDLQ(a),
		newLag(a), newReplay(a), newStuck(a), newPause(a), newResume(a), newSkip(a), newPurge(a))
}
