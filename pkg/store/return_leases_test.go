package store_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/store"
)

func TestAReturnedLeaseCountsNoDelivery(t *testing.T) {
	t.Parallel()
	s, ctx := setup(t).store, t.Context()
	_, err := s.PushBundle(ctx, []store.PushSegment{spooled("p", "a")}, store.WaitForLocks)
	require.NoError(t, err)
	for worker, known := range map[string]bool{"known": true, "lost": false, "lost too": false} {
		claimed, err := s.PopSpecific(ctx, "q", "p", store.Pop{Tenant: store.DefaultTenant(), Group: "g", Budget: 1, Worker: worker, SubMode: "all"})
		require.NoError(t, err)
		require.Len(t, claimed, 1)
		require.Equal(t, 1, claimed[0].DeliveryAttempt)
		var cursors []store.CursorKey
		if known {
			cursors = []store.CursorKey{{PartitionID: claimed[0].PartitionID, Group: "g"}}
		}
		returned, err := s.ReturnLeases(ctx, map[string][]store.CursorKey{"another": cursors})
		require.NoError(t, err)
		require.Empty(t, returned)
		returned, err = s.ReturnLeases(ctx, map[string][]store.CursorKey{worker: cursors})
		require.NoError(t, err)
		require.Equal(t, []store.ReturnedLease{
			{Tenant: store.DefaultTenant(), Queue: "q", Partition: "p", PartitionID: claimed[0].PartitionID, Group: "g"},
		}, returned)
	}
}
