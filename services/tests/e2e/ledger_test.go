package e2e_test

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// ledger records what the clients of one queue did, and afterwards checks the delivery guarantees.
// Events are ordered by a shared counter, so the checks need no clock and do not depend on speed:
//
//   - A delivery is one contiguous range of the partition's log.
//   - It starts above every message whose ack succeeded before the pop was sent,
//     so a committed ack is never undone.
//   - It starts at most one above the highest message for which an ack was sent
//     before the delivery arrived. So nothing is skipped: first deliveries are in
//     order, and a partition continues from the point of a redelivery.
type ledger struct {
	clock atomic.Int64

	mu         sync.Mutex                   // protects pushed, attempted, deliveries and acks
	pushed     map[string]map[string]string // partition -> transaction id -> payload, of acknowledged pushes
	attempted  map[string]map[string]bool   // partition -> transaction id, of every push ever sent
	deliveries []delivery
	acks       []ackEvent
}

type delivery struct {
	group, partition string
	asked, arrived   int64 // ticks at which the pop was sent and its response arrived
	auto             bool  // committed by the delivery itself
	messages         []harness.Message
}

// ackEvent is an attempt to complete everything up to a message.
type ackEvent struct {
	group, partition, id string
	sent, done           int64 // done is 0 if the ack never returned success
}

func newLedger() *ledger {
	return &ledger{pushed: map[string]map[string]string{}, attempted: map[string]map[string]bool{}}
}

func (l *ledger) tick() int64 { return l.clock.Add(1) }

// pushing records items that are about to be sent.
func (l *ledger) pushing(items []harness.Item) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, item := range items {
		if l.attempted[item.Partition] == nil {
			l.attempted[item.Partition], l.pushed[item.Partition] = map[string]bool{}, map[string]string{}
		}
		l.attempted[item.Partition][item.TransactionID] = true
	}
}

// stored records items that the broker has acknowledged.
func (l *ledger) stored(items []harness.Item) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, item := range items {
		l.pushed[item.Partition][item.TransactionID] = item.Payload.(string)
	}
}

// delivered records a pop response as one delivery per partition.
func (l *ledger) delivered(group string, asked int64, auto bool, p harness.Popped) []delivery {
	arrived := l.tick()
	var out []delivery
	for _, m := range p.Messages {
		if len(out) == 0 || out[len(out)-1].partition != m.Partition {
			out = append(out, delivery{group: group, partition: m.Partition, asked: asked, arrived: arrived, auto: auto})
		}
		out[len(out)-1].messages = append(out[len(out)-1].messages, m)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.deliveries = append(l.deliveries, out...)
	return out
}

// acked records that everything up to a message was completed, or may have been.
func (l *ledger) acked(group, partition, id string, sent int64, success bool) {
	event := ackEvent{group: group, partition: partition, id: id, sent: sent}
	if success {
		event.done = l.tick()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acks = append(l.acks, event)
}

func (l *ledger) pushedCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for _, partition := range l.pushed {
		n += len(partition)
	}
	return n
}

// offsets reads every partition with a separate group, checks that each pushed message is stored
// exactly once, and returns the offset of every message.
func (l *ledger) offsets(t *testing.T, b *harness.Broker, queue string) map[string]map[string]int {
	t.Helper()
	places := map[string]map[string]int{}
	for partition, pushed := range l.pushed {
		places[partition] = map[string]int{}
		for {
			p := b.PopPartition(t, queue, partition, "consumerGroup=auditor&batch=5000&autoAck=true")
			if len(p.Messages) == 0 {
				break
			}
			for _, m := range p.Messages {
				_, twice := places[partition][m.TransactionID]
				require.False(t, twice, "stored twice in %s", partition)
				require.True(t, l.attempted[partition][m.TransactionID], "never pushed to %s: %s", partition, m.TransactionID)
				if payload, ok := pushed[m.TransactionID]; ok {
					require.Equal(t, `"`+payload+`"`, string(m.Data))
				}
				places[partition][m.TransactionID] = len(places[partition])
			}
		}
		for id := range pushed {
			_, stored := places[partition][id]
			require.True(t, stored, "an acknowledged push is missing from %s: %s", partition, id)
		}
	}
	return places
}

// verify checks the recorded events. Every group must have received every message at least once.
func (l *ledger) verify(t *testing.T, places map[string]map[string]int, groups ...string) {
	t.Helper()
	type reader struct{ group, partition string }
	type placed struct {
		ackEvent
		place int
	}
	acks := map[reader][]placed{}
	for _, a := range l.acks {
		acks[reader{a.group, a.partition}] = append(acks[reader{a.group, a.partition}], placed{a, places[a.partition][a.id]})
	}
	seen := map[reader]map[int]bool{}
	for _, d := range l.deliveries {
		r := reader{d.group, d.partition}
		if seen[r] == nil {
			seen[r] = map[int]bool{}
		}
		first, ok := places[d.partition][d.messages[0].TransactionID]
		require.True(t, ok, "%v got a message that is not in the log: %s", r, d.messages[0].TransactionID)
		for i, m := range d.messages {
			place, ok := places[d.partition][m.TransactionID]
			require.True(t, ok && place == first+i, "%v got a gap: message %d of a delivery from %d is %d", r, i, first, place)
			seen[r][place] = true
		}
		committed, possible := -1, -1
		for _, a := range acks[r] {
			if a.done > 0 && a.done < d.asked {
				committed = max(committed, a.place)
			}
			if a.sent < d.arrived {
				possible = max(possible, a.place)
			}
		}
		require.Greater(t, first, committed, "%v received a message that it had committed", r)
		require.LessOrEqual(t, first, possible+1, "%v skipped messages", r)
	}
	for _, group := range groups {
		for partition, log := range places {
			require.Len(t, seen[reader{group, partition}], len(log), "group %s, partition %s", group, partition)
		}
	}
}

// caughtUp reports whether the groups have committed every message of a queue.
func caughtUp(t *testing.T, b *harness.Broker, queue string, groups ...string) bool {
	t.Helper()
	return harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_partitions p JOIN queen.queues q ON q.id = p.queue_id
		CROSS JOIN unnest($2::text[]) AS g(name)
		LEFT JOIN queen.log_consumers c ON c.partition_id = p.id AND c.consumer_group = g.name
		WHERE q.name = $1 AND coalesce(c.committed, -1) < p.last_offset`, queue, groups) == 0
}

// sortedPartitions returns the sorted keys of a map, so that failure output is stable.
func sortedPartitions[V any](m map[string]V) []string {
	out := make([]string, 0, len(m))
	for partition := range m {
		out = append(out, partition)
	}
	slices.SortFunc(out, cmp.Compare[string])
	return out
}
