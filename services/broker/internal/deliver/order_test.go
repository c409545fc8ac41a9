package deliver

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

func TestARaisedTimeCarriesOverUpToItsLimit(t *testing.T) {
	t.Parallel()
	ends, partition := new(batchEnds), uuid.New()
	key := sortKey{"2026-03-01T08:00:02.000000Z", uuid.New()}
	ends.remember(partition, 7, key)
	require.Equal(t, key, ends.before(partition, 8, "2026-03-01T08:00:01.000000Z"))
	require.Zero(t, ends.before(partition, 8, "2026-03-01T08:00:00.999999Z"))
	require.Zero(t, ends.before(partition, 8+batchEndSlots, key.createdAt), "another offset in the same slot")
	partition[0]++
	require.Zero(t, ends.before(partition, 8, key.createdAt), "another partition in the same slot")
}
