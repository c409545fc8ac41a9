package procedures_test

import (
	"bytes"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

func spooled(partition, id string, fences ...int64) store.PushSegment {
	return store.PushSegment{
		Tenant: store.DefaultTenant(), Queue: "q", Partition: partition, Count: 1, Hashes: bytes.Repeat([]byte(id), 16), Blob: []byte("blob"),
		Verified: store.VerifiedNone, Fences: fences,
	}
}

func TestRevokedFenceRejectsOnlyItsPushes(t *testing.T) {
	t.Parallel()
	s, ctx := setup(t).store, t.Context()
	_, err := s.PushBundle(ctx, []store.PushSegment{spooled("p", "a", 1)}, store.WaitForLocks)
	require.NoError(t, err)
	require.NoError(t, s.RevokeFence(ctx, 1))
	_, err = s.PushBundle(ctx, []store.PushSegment{spooled("p", "b", 1)}, store.WaitForLocks)
	require.ErrorContains(t, err, "abandoned")
	forwarded := spooled("other", "b", 3, 1)
	_, err = s.PushBundle(ctx, []store.PushSegment{spooled("p", "b"), forwarded}, store.WaitForLocks)
	require.ErrorContains(t, err, "abandoned")
	got, err := s.PushBundle(ctx, []store.PushSegment{spooled("p", "b", 2)}, store.WaitForLocks)
	require.NoError(t, err)
	require.Equal(t, store.PushQueued, got[0].Status)
	require.EqualValues(t, 1, got[0].BaseOffset)
}

func TestDrainStoresAllOrNothingWithItsPosition(t *testing.T) {
	t.Parallel()
	b, ctx, file := setup(t), t.Context(), uuid.New()
	drain := func(from, to int64, segments ...store.PushSegment) ([]store.PushVerdict, error) {
		return b.store.DrainSpool(ctx, store.SpoolRange{File: file, From: from, To: to, Last: to == 20}, segments, store.WaitForLocks)
	}
	position := func() int64 {
		at, err := b.store.SpoolPosition(ctx, file)
		require.NoError(t, err)
		return at
	}
	_, err := drain(0, 10, spooled("p", "a"))
	require.NoError(t, err)
	_, err = drain(0, 10, spooled("p", "x"))
	require.ErrorIs(t, err, store.ErrSpoolMoved)

	got, err := drain(10, 20, spooled("p", "a"), spooled("other", "b"))
	require.NoError(t, err)
	require.Equal(t, store.PushDuplicate, got[0].Status)
	require.EqualValues(t, 10, position())
	got, err = drain(10, 20, spooled("other", "b"))
	require.NoError(t, err)
	require.Equal(t, store.PushQueued, got[0].Status, "the first attempt stored nothing")

	for _, c := range []struct {
		days int
		want int64
	}{{29, 20}, {31, 0}} {
		b.Exec(`UPDATE queen.spool_files SET finished_at = now() - make_interval(days => $1) WHERE finished_at IS NOT NULL`, c.days)
		require.NoError(t, b.store.PurgeSpool(ctx))
		require.Equal(t, c.want, position())
	}
}
