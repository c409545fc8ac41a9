package e2e_test

import (
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestSameIDIsFreeInEveryPartition(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushQueued(t,
		harness.Item{Queue: q, Partition: "p1", TransactionID: "a", Payload: 1},
		harness.Item{Queue: q, Partition: "p2", TransactionID: "a", Payload: 2},
		harness.Item{Queue: q + "-2", Partition: "p1", TransactionID: "a", Payload: 3})
	b.PushQueued(t, harness.Item{Queue: q, Partition: "p3", TransactionID: "a", Payload: 4})
}

func TestDuplicatesAreStrippedAndTheRestIsStored(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	old := b.Push(t, harness.Item{Queue: q, TransactionID: "old-1", Payload: 1}, harness.Item{Queue: q, TransactionID: "old-2", Payload: 2})
	r := b.Push(t,
		harness.Item{Queue: q, TransactionID: "new-1", Payload: 3}, harness.Item{Queue: q, TransactionID: "old-2", Payload: 4},
		harness.Item{Queue: q, TransactionID: "new-2", Payload: 5}, harness.Item{Queue: q, TransactionID: "old-1", Payload: 6},
		harness.Item{Queue: q, TransactionID: "old-1", Payload: 7}, harness.Item{Queue: q, Payload: 8})
	require.Equal(t, []string{"queued", "duplicate", "queued", "duplicate", "duplicate", "queued"}, statuses(r))
	require.Equal(t, old[1].MessageID, r[1].MessageID)
	require.Equal(t, old[0].MessageID, r[3].MessageID)
	require.Equal(t, old[0].MessageID, r[4].MessageID)
	p := b.Pop(t, q, "")
	require.Equal(t, []string{"1", "2", "3", "5", "8"}, p.Payloads())
	require.Equal(t, []string{r[0].MessageID, r[2].MessageID, r[5].MessageID},
		[]string{p.Messages[2].ID, p.Messages[3].ID, p.Messages[4].ID})
}

func TestOriginalIsFoundDeepInsideALaterSegment(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "", 10)
	items := make([]harness.Item, 50)
	for i := range items {
		items[i] = harness.Item{Queue: q, TransactionID: fmt.Sprintf("t-%d", i), Payload: i}
	}
	stored := b.Push(t, items...)
	b.PushTogether(t, q, "", 10)
	for _, i := range []int{0, 17, 49} {
		r := b.Push(t, items[i])[0]
		require.Equal(t, []string{"duplicate", stored[i].MessageID}, []string{r.Status, r.MessageID})
	}
}

func TestConcurrentBatchesThatOverlapStoreEachIDOnce(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	const pushers, ids = 6, 40
	all := make([][]harness.PushResult, pushers)
	var wg sync.WaitGroup
	for w := range pushers {
		wg.Go(func() {
			items := make([]harness.Item, ids)
			for i := range items {
				items[i] = harness.Item{Queue: q, TransactionID: fmt.Sprintf("t-%d", (i+w*7)%ids), Payload: w}
			}
			all[w], _ = b.TryPush(t.Context(), items...)
		})
	}
	wg.Wait()
	winner, queued := map[string]string{}, map[string]int{}
	for _, results := range all {
		require.Len(t, results, ids)
		for _, r := range results {
			require.Contains(t, []string{"queued", "duplicate"}, r.Status)
			if r.Status == "queued" {
				queued[r.TransactionID]++
				winner[r.TransactionID] = r.MessageID
			}
		}
	}
	require.Len(t, queued, ids)
	for _, results := range all {
		for _, r := range results {
			require.Equal(t, 1, queued[r.TransactionID])
			require.Equal(t, winner[r.TransactionID], r.MessageID)
		}
	}
	require.Len(t, b.Pop(t, q, "batch=1000").Messages, ids)
}

func TestIDIsFreeAgainAfterTheWindow(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"dedupWindowSeconds":60}`)
	item := harness.Item{Queue: q, TransactionID: "a", Payload: 1}
	b.PushQueued(t, item)
	require.Equal(t, "duplicate", b.Push(t, item)[0].Status)
	age(t, b, q, 45)
	require.Equal(t, "duplicate", b.Push(t, item)[0].Status, "still inside the window")
	age(t, b, q, 16)
	b.PushQueued(t, item)
	require.Equal(t, "duplicate", b.Push(t, item)[0].Status, "a duplicate of the second push")
}

func TestWindowChangeTakesEffectAtOnce(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	item := harness.Item{Queue: q, TransactionID: "a", Payload: 1}
	b.PushQueued(t, item)
	b.Configure(t, q, `{"dedupWindowSeconds":0}`)
	b.PushQueued(t, item)
	b.Configure(t, q, `{}`)
	require.Equal(t, "duplicate", b.Push(t, item)[0].Status)
}

func TestGeneratedIDIsADuplicateWhenSentBack(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	id := b.PushQueued(t, harness.Item{Queue: q, Payload: 1})[0]
	r := b.Push(t, harness.Item{Queue: q, TransactionID: id, Payload: 2}, harness.Item{Queue: q, Payload: 3})
	require.Equal(t, []string{"duplicate", "queued"}, statuses(r))
	require.Equal(t, id, r[0].MessageID)
}

func TestRecreatedPartitionForgetsOldIDs(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	item := harness.Item{Queue: q, Partition: "p", TransactionID: "a", Payload: 1}
	b.PushQueued(t, item)
	b.DeleteQueue(t, q)
	b.PushQueued(t, item)
	require.Equal(t, "duplicate", b.Push(t, item)[0].Status)
}

func statuses(results []harness.PushResult) []string {
	out := make([]string, len(results))
	for i, r := range results {
		out[i] = r.Status
	}
	return out
}

// age moves the timestamps of everything stored in a queue into the past.
func age(t *testing.T, b *harness.Broker, queue string, seconds int) {
	t.Helper()
	for _, table := range []string{"log_txns", "log_segments"} {
		b.DB.Exec(t, `UPDATE queen.`+table+` x SET created_at = x.created_at - make_interval(secs => $2)
			FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
			WHERE p.id = x.partition_id AND q.name = $1`, queue, seconds)
	}
}
