package hotlist

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/queues"
)

func TestACheckoutTakesTheIdlePartitionsOfPushesLast(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	b.Mark(tenant, "q", "leased", 1)
	b.result(Result{Partition: "leased", Kind: Took})
	b.Mark(tenant, "q", "ready", 1)
	pushes := []Push{{"leased", 1}, {"new", 1}, {"ready", 1}, {"next", 1}}
	c, _ := b.Checkout(tenant, "q", "g", 2, 100, &pushes)
	require.Equal(t, []string{"ready", "new"}, c.Partitions())
	require.Equal(t, []Push{{"ready", 1}, {"next", 1}}, pushes, "what is left for the next pop")

	c.Abandon()
	require.Equal(t, []state{ready, idle}, []state{b.stateOf("ready"), b.stateOf("new")}, "the push may have failed")
	b.check()
}

func TestAPushThatIsAnnouncedDuringItsCheckoutStaysReady(t *testing.T) {
	t.Parallel()
	b := setupQueue(t, plain)
	c, _ := b.Checkout(tenant, "q", "g", 1, 1, &[]Push{{"p", 1}})
	b.push(1)
	c.Return(nil)
	require.Equal(t, ready, b.stateOf("p"))
}

func TestPushesAreNotTakenWhileTheirMessagesAreHidden(t *testing.T) {
	t.Parallel()
	for _, settings := range []queues.QueueSettings{windowed, delayed} {
		_, state := setupQueue(t, settings).Checkout(tenant, "q", "g", 1, 1, &[]Push{{"p", 1}})
		require.Equal(t, Empty, state)
	}
}

func TestAGroupThatClaimedWithThePushIsDrainedAfterItsAnnouncement(t *testing.T) {
	t.Parallel()
	for group, drained := range map[string]bool{"g": true, "another": false} {
		b := setupQueue(t, plain)
		c, _ := b.Checkout(tenant, "q", "g", 1, 1, &[]Push{{"p", 1}})
		c.Return([]Result{{Partition: "p", PartitionID: idOf("p"), Kind: Took}})
		b.Mark(tenant, "q", "p", 1, group)
		require.Equal(t, drained, b.Drained(idOf("p"), "g"))
		b.Promote(idOf("p"), "g", CurrentLease)
		require.Equal(t, drained, b.stateOf("p") == idle)
	}
}
