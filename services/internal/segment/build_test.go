package segment_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/segment"
)

func TestBuildReturnsEverythingTheStoreNeeds(t *testing.T) {
	t.Parallel()
	to, messages := segment.Destination{Tenant: id(7), Queue: "orders", Partition: "eu"}, sample(3)
	packed, err := newPacker(t).Build(to, messages)
	require.NoError(t, err)
	require.Equal(t, to, packed.Destination)
	require.Equal(t, 3, packed.Count)
	var hashes []byte
	for i, want := range messages {
		got, err := newReader(t, 0).Frame(packed.Blob, i)
		require.NoError(t, err)
		require.Equal(t, want, got)
		hashes = segment.AppendHash(hashes, want.TransactionID)
	}
	require.Equal(t, hashes, packed.Hashes)

	_, err = newPacker(t).Build(to, nil)
	require.Error(t, err)
}
