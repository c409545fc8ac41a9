package queues_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/queues"
)

func TestMemoForgetsTheLeastRecentlyUsed(t *testing.T) {
	t.Parallel()
	m := queues.NewPartitions(2)
	a, b, c := uuid.New(), uuid.New(), uuid.New()
	m.Put(a, queues.Partition{Queue: "q", Partition: "a"})
	m.Put(b, queues.Partition{Queue: "q", Partition: "b"})
	_, ok := m.Get(a)
	require.True(t, ok)
	m.Put(c, queues.Partition{Queue: "q", Partition: "c"})
	_, ok = m.Get(b)
	require.False(t, ok)
	partition, ok := m.Get(a)
	require.True(t, ok)
	require.Equal(t, "a", partition.Partition)
}

func TestMemoKeepsTheQueueWhenPutOmitsIt(t *testing.T) {
	t.Parallel()
	m := queues.NewPartitions(2)
	id := uuid.New()
	m.Put(id, queues.Partition{Partition: "a"})
	m.Put(id, queues.Partition{Queue: "q", Partition: "a"})
	m.Put(id, queues.Partition{Partition: "a"})
	partition, ok := m.Get(id)
	require.True(t, ok)
	require.Equal(t, "q", partition.Queue)
}

func TestParseID(t *testing.T) {
	t.Parallel()
	const canonical = "0199aa10-1111-7abc-8def-000000000001"
	for _, text := range []string{canonical, "0199AA10-1111-7ABC-8DEF-000000000001", "{" + canonical + "}"} {
		id, err := queues.ParsePartitionID(text)
		require.NoError(t, err)
		require.Equal(t, canonical, id.String())
	}
	for _, text := range []string{"", "x", "urn:uuid:" + canonical, canonical + "0"} {
		_, err := queues.ParsePartitionID(text)
		require.EqualError(t, err, `invalid input syntax for type uuid: "`+text+`"`)
	}
}
