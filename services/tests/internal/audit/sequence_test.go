package audit

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestStoredMessagesAreComparedWithThePromises(t *testing.T) {
	t.Parallel()
	s := &sequence{promises: []promise{atMostOnce, once, inOrder, inOrder}}
	for _, stored := range [][]int{{0, 1, 2, 3}, {1, 2, 3}, {2, 3, 1, 0}} {
		require.NoError(t, s.checkStored(stored))
	}
	for want, stored := range map[string][]int{
		"message 1 was confirmed and is lost": {0, 2, 3},
		"message 3 was confirmed and is lost": {0, 1, 2},
		"message 0 is stored twice":           {0, 1, 2, 3, 0},
		"message 2 is stored after message 3": {0, 1, 3, 2},
		"message 4 was never sent":            {0, 1, 2, 3, 4},
	} {
		require.EqualError(t, s.checkStored(stored), want)
	}
}

func TestDeliveriesAreComparedWithAcksAndStoredMessages(t *testing.T) {
	t.Parallel()
	s := &sequence{}
	require.NoError(t, s.deliver(0, 7, s.cursor()))
	require.NoError(t, s.deliver(0, 7, s.cursor()), "a lease may expire")
	require.EqualError(t, s.deliver(0, 8, s.cursor()), "offset 0 was delivered as message 7 and as message 8")
	require.EqualError(t, s.deliver(2, 9, s.cursor()), "offset 2 was delivered before offset 1")
	s.ack(0)
	require.EqualError(t, s.deliver(0, 7, s.cursor()), "offset 0 was delivered after its ack was confirmed")

	require.NoError(t, s.checkDelivered([]int{7}))
	require.EqualError(t, s.checkDelivered([]int{7, 8}), "offset 1 was never delivered")
	for _, stored := range [][]int{{}, {8}} {
		require.EqualError(t, s.checkDelivered(stored), "message 7 was delivered from offset 0 and is no longer there")
	}
}
