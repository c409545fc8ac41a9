package e2e_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// sortedBatch pops the n messages of partition p in two batches, and checks that a stream runner's
// sort keeps their order.
func sortedBatch(t *testing.T, b *harness.Broker, queue string, n int) []harness.Message {
	t.Helper()
	var messages []harness.Message
	for range 2 {
		messages = append(messages, b.PopPartition(t, queue, "p", fmt.Sprint("autoAck=true&batch=", n/2+1)).Messages...)
	}
	require.Len(t, messages, n)
	inMillis := func(m harness.Message) string { return fmt.Sprint(requireInstant(t, m.CreatedAt).UnixMilli(), m.ID) }
	for i, m := range messages[1:] {
		before := messages[i]
		require.Equal(t, before.Offset+1, m.Offset)
		require.Less(t, before.CreatedAt+before.ID, m.CreatedAt+m.ID, "as text")
		require.Less(t, inMillis(before), inMillis(m), "in milliseconds")
	}
	return messages
}

func TestBatchSortsInOffsetOrder(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	brokers := []*harness.Broker{b, b.Sibling(t)}

	t.Run("pushes and transactions on two brokers", func(t *testing.T) {
		t.Parallel()
		const producers = 64
		item, each := harness.Item{Queue: "busy", Partition: "p", Payload: 1}, longtest.Pick(5, 50)
		var wg sync.WaitGroup
		for n := range producers {
			wg.Go(func() {
				for range each {
					var err error
					if to := brokers[n%2]; n < producers/2 {
						_, err = to.TryPush(t.Context(), item)
					} else {
						_, err = to.TryTransact(t.Context(), harness.Transaction{Operations: []any{harness.PushOp(item)}})
					}
					assert.NoError(t, err)
				}
			})
		}
		wg.Wait()
		sortedBatch(t, b, item.Queue, producers*each)
	})

	t.Run("descending ids in segments of one millisecond", func(t *testing.T) {
		t.Parallel()
		s := newStream(t, b, 1)
		id := func(n int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", 100-n) }
		for n := 0; n < 6; n += 2 {
			items := s.emit(n, n+1)
			items[0]["messageId"], items[1]["messageId"] = id(n), id(n+1)
			s.commit(t, members{"push_items": items})
		}
		b.PushTogether(t, s.sink, "p", 1)
		b.DB.Exec(t, `UPDATE queen.log_segments SET created_at = '2020-01-01T00:00:00.9981Z'::timestamptz + base_offset * interval '1 microsecond'
			WHERE partition_id = $1 AND base_offset < 6`, b.DB.PartitionID(t, s.sink, "p"))
		got := sortedBatch(t, b, s.sink, 7)
		require.Equal(t, []string{id(0), "2020-01-01T00:00:00.998100Z"}, []string{got[0].ID, got[0].CreatedAt})
		require.Equal(t, []string{id(5), "2020-01-01T00:00:01.003000Z"}, []string{got[5].ID, got[5].CreatedAt})
		require.WithinDuration(t, time.Now(), requireInstant(t, got[6].CreatedAt), time.Hour)
	})

	t.Run("timers that fire in reverse, and sends", func(t *testing.T) {
		t.Parallel()
		for n := range 5 {
			timers(t, b, nil, schedule("later", fmt.Sprint(n), 1, object{}, "partition", "p"))
		}
		b.DB.Exec(t, `UPDATE queen.log_timers SET deliver_at = now() - timer_key::int * interval '1 second'`)
		b.DB.ExecAsApplication(t, `SELECT queen.send('later', to_jsonb(g), 'p') FROM generate_series(1, 50) AS g`)
		harness.StartSweeper(t, b.DB)
		harness.Eventually(t, arrival, "the messages are stored", func() bool {
			return harness.Value[bool](t, b.DB, `SELECT NOT EXISTS (SELECT FROM queen.log_staged UNION ALL SELECT FROM queen.log_timers)`)
		})
		sortedBatch(t, b, "later", 55)
	})
}
