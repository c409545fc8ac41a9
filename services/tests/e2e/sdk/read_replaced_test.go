package sdk

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// remove deletes the partition p as the cleanup of idle partitions does.
func (r readBundle) remove() {
	r.broker.DB.Exec(r.T, `DELETE FROM queen.log_partitions WHERE id = $1`, r.broker.DB.PartitionID(r.T, r.queue, "p"))
}

func TestAFetchIsToldThatItsPartitionWasRemoved(t *testing.T) {
	t.Parallel()
	r := setupRead(t)
	r.pushing("p")()
	results, err := r.client.Fetch(t.Context(), 0, client.FetchEntry{Queue: r.queue, Partition: "p"})
	require.NoError(t, err)
	old := results[0].Records[0].PartitionID
	at := client.FetchEntry{Queue: r.queue, Partition: "p", PartitionID: old, Offset: 1}

	// The offsets do not change, so only the id can end this wait.
	before, waited := r.broker.DB.PartitionID(t, r.queue, "p"), make(chan error, 1)
	require.Equal(t, before, old)
	go func() {
		_, err := r.client.Fetch(t.Context(), time.Minute, at)
		waited <- err
	}()
	harness.Eventually(t, time.Minute, "the fetch waits", func() bool { return r.broker.Metric(t, "queen_fetch_waiting") > 0 })
	r.broker.DB.Exec(t, `WITH old AS (DELETE FROM queen.log_partitions WHERE id = $1 RETURNING queue_id)
		INSERT INTO queen.log_partitions (queue_id, name, last_offset, log_start) SELECT queue_id, 'p', 0, 1 FROM old`, before)
	require.ErrorIs(t, <-waited, client.ErrPartitionReplaced)

	r.remove()
	results, err = r.client.Fetch(t.Context(), 0, at)
	require.ErrorIs(t, err, client.ErrPartitionReplaced)
	require.Empty(t, results[0].PartitionID)

	r.pushing("p", "p")()
	places, err := r.all(client.ReadOptions{Partition: "p", PartitionID: old, Offset: new(int64(1))})
	require.NoError(t, err)
	require.Equal(t, []string{"p:0", "p:1"}, places)
}

func TestReadFollowsAPartitionThatWasCreatedAgain(t *testing.T) {
	t.Parallel()
	for name, partition := range map[string]string{"queue": "", "partition": "p"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := setupRead(t)
			r.pushing("p")()
			again := func() {
				r.remove()
				r.pushing("p", "p")()
			}
			require.Equal(t, [][]string{{"p:0"}, {"p:0", "p:1"}, {"p:0", "p:1"}}, r.follow(client.ReadOptions{Partition: partition}, again, again))
		})
	}
}
