package memqueue

import (
	"context"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var defaults = Options{MaxBytes: 1 << 30, MaxLength: 1 << 20, Policy: PolicyReject, LeaseSeconds: 30, RetryLimit: 5}

const idle = 5 * time.Minute

func newStore(maxBytes int64) *Store {
	return New(Config{
		MaxBytes: maxBytes, Defaults: defaults, Idle: idle,
		Owns: func(Key) bool { return true }, Park: func() error { return nil }, Unpark: func() {},
	})
}

func (s *Store) push(queue, partition string, payloads ...string) error {
	var raw [][]byte
	for _, payload := range payloads {
		raw = append(raw, []byte(payload))
	}
	return s.Push(Key{Queue: queue}, partition, raw, Allowance{})
}

func (s *Store) pop(req Pop) ([]Message, error) {
	req.Batch = max(req.Batch, 1)
	return s.Pop(context.Background(), Key{Queue: req.Queue}, req, Allowance{})
}

func (s *Store) ack(queue, group string, m Message, failed bool) Outcome {
	id := "e:" + s.epoch + ":" + m.Partition + ":" + strconv.FormatUint(m.Sequence, 10)
	outcomes, _ := s.Ack(Key{Queue: queue}, group, []Ack{{ID: id, Failed: failed}})
	return outcomes[0]
}

func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// The tests of this package do not run in parallel, because this one measures the heap.
func TestHeapStaysWithinTheLimit(t *testing.T) {
	const small = 4 << 20
	popping := func(s *Store, req Pop) error { _, err := s.pop(req); return err }
	for name, c := range map[string]struct {
		limit int64
		least int // steps that must fit
		step  func(s *Store, n string) error
	}{
		"tiny queues": {160 << 20, 100_000, func(s *Store, n string) error { return s.push("inbox-"+n, "Default", "1") }},
		"queues of many tenants": {small, 1000, func(s *Store, n string) error {
			return s.Push(Key{uuid.New(), n}, "p", [][]byte{{'1'}}, Allowance{})
		}},
		"queues that pops create": {small, 1000, func(s *Store, n string) error {
			return popping(s, Pop{Queue: n, Partition: n, Group: n})
		}},
		"groups":     {small, 1000, func(s *Store, n string) error { return popping(s, Pop{Group: n}) }},
		"partitions": {small, 1000, func(s *Store, n string) error { return s.push("q", n, "1") }},
		"cursors":    {small, 1000, func(s *Store, n string) error { return popping(s, Pop{Partition: n}) }},
		"long names": {small, 100, func(s *Store, n string) error {
			n += strings.Repeat("x", 449)
			return popping(s, Pop{Queue: n, Partition: n, Group: n})
		}},
		"payloads just above a size class": {small, 50, func(s *Store, _ string) error { return s.push("q", "p", strings.Repeat("1", 32<<10+1)) }},
		"redeliveries": {small, 1000, func(s *Store, n string) error {
			if n == "0" {
				_ = s.push("q", "p", "1", "2", "3")
			}
			batch, err := s.pop(Pop{Queue: "q", Group: n, Batch: 3})
			for _, m := range batch {
				s.ack("q", n, m, true)
			}
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			before, s, steps := heap(), newStore(c.limit), 0
			var err error
			for ; err == nil; steps++ {
				err = c.step(s, strconv.Itoa(steps))
			}
			require.ErrorContains(t, err, "QUEEN_EPHEMERAL_MAX_BYTES")
			require.Greater(t, steps, c.least)
			taken := heap() - before
			t.Logf("%d steps take %d bytes and are charged %d", steps, taken, s.used)
			require.LessOrEqual(t, s.used, c.limit)
			require.LessOrEqual(t, taken, s.used+32<<10, "the margin is for the test's own allocations")
			require.Greater(t, taken, s.used/2)
		})
	}
}

func TestFullStoreCanBeDrainedAndFilledAgain(t *testing.T) {
	s := newStore(64 << 10)
	for range 3 {
		pushed := 0
		for s.push("q", "p", "1") == nil {
			pushed++
		}
		require.Greater(t, pushed, 100)
		for pushed > 0 {
			batch, err := s.pop(Pop{Queue: "q", Batch: 1000})
			require.NoError(t, err)
			require.NotEmpty(t, batch)
			for _, m := range batch {
				require.Equal(t, OutcomeAcked, s.ack("q", "", m, false))
				pushed--
			}
		}
	}
}

func TestResponseIsBoundedInBytes(t *testing.T) {
	s, third := newStore(1<<30), strings.Repeat("1", MaxPopBytes/3)
	require.NoError(t, s.push("q", "p", third, third, third, strings.Repeat("1", MaxPopBytes+1)))
	for _, want := range []int{2, 1, 1, 0} {
		batch, err := s.pop(Pop{Queue: "q", Batch: 10})
		require.NoError(t, err)
		require.Len(t, batch, want)
	}
}

func TestGroupHoldsOnlyThePartitionsThatItReads(t *testing.T) {
	s := newStore(1 << 20)
	for _, name := range []string{"a", "b", "a", "b"} {
		require.NoError(t, s.push("q", name, "1"))
		_, err := s.pop(Pop{Queue: "q", Partition: name, Group: name, AutoAck: true})
		require.NoError(t, err)
	}
	depth, err := s.Depth(Key{Queue: "q"}, "")
	require.NoError(t, err)
	require.Zero(t, depth.Pending)
}

func TestOnePushServesAllWaitingPopsThatItCan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, served := newStore(1<<20), make(chan int, 5)
		for range cap(served) {
			go func() {
				batch, _ := s.pop(Pop{Queue: "q", Wait: time.Second})
				served <- len(batch)
			}()
		}
		synctest.Wait()
		require.NoError(t, s.push("q", "p", "1", "2", "3"))
		synctest.Wait()
		require.Len(t, served, 3)
		require.Equal(t, []int{1, 1, 1, 0, 0}, []int{<-served, <-served, <-served, <-served, <-served})
	})
}

func TestWaitingPopsDoNotCreateADeletedQueue(t *testing.T) {
	key := Key{Queue: "q"}
	for name, c := range map[string]struct {
		then     func(s *Store) error
		messages int
		err      error
		waited   time.Duration
	}{
		"nothing happens":   {then: func(*Store) error { return nil }, waited: time.Minute},
		"a push creates it": {then: func(s *Store) error { return s.push("q", "p", "1") }, messages: 1},
		"it is declared and deleted": {then: func(s *Store) error {
			err := s.Declare(key, defaults)
			synctest.Wait()
			s.BeginReload()()
			return err
		}, waited: time.Minute},
		"it moves": {then: func(s *Store) error {
			s.cfg.Owns = func(Key) bool { return false }
			s.Disown()
			return nil
		}, err: ErrMoved},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, began, parked := newStore(1<<20), time.Now(), new(atomic.Int32)
				s.cfg.Park, s.cfg.Unpark = func() error { parked.Add(1); return nil }, func() { parked.Add(-1) }
				_, err := s.pop(Pop{Queue: "q", Group: "stopped"})
				require.NoError(t, err)
				var pops sync.WaitGroup
				for group, partition := range map[string]string{"all": "", "one": "p"} {
					pops.Go(func() {
						batch, err := s.pop(Pop{Queue: "q", Group: group, Partition: partition, Wait: time.Minute})
						assert.Len(t, batch, c.messages)
						assert.ErrorIs(t, err, c.err)
					})
				}
				synctest.Wait()
				_, polling := s.Delete(key)
				require.Equal(t, []string{"all", "one"}, polling)
				synctest.Wait()
				require.Equal(t, []int{0, 2}, []int{s.Stats().Queues, int(parked.Load())})

				require.NoError(t, c.then(s))
				pops.Wait()
				require.Equal(t, c.waited, time.Since(began))
				require.Equal(t, []int{c.messages, 0, 0}, []int{s.Stats().Queues, int(parked.Load()), s.awaited.Size()})
			})
		})
	}
}

func TestRetainedMessagesAndIdleQueuesExpireWithoutACall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(1 << 20)
		go s.Run(t.Context())
		require.NoError(t, s.push("q", "p", "1"))
		_, err := s.pop(Pop{Queue: "q", AutoAck: true})
		require.NoError(t, err)
		time.Sleep(RetainFor - time.Second)
		require.Positive(t, s.Stats().RetainedBytes)
		time.Sleep(2 * time.Second)
		require.Zero(t, s.Stats().RetainedBytes)
		time.Sleep(idle - RetainFor - 2*time.Second)
		require.Equal(t, 1, s.Stats().Queues)
		time.Sleep(2 * time.Second)
		require.Equal(t, Stats{Counts: Counts{Pushed: 1, Popped: 1}}, s.Stats())
	})
}

func TestQueueThatMovesAwayAndBackIsEmpty(t *testing.T) {
	s, key, owned := newStore(1<<20), Key{Queue: "q"}, true
	s.cfg.Owns = func(Key) bool { return owned }
	require.NoError(t, s.Declare(key, defaults))
	empty := s.used
	require.NoError(t, s.push("q", "p", "1", "2"))
	batch, _ := s.pop(Pop{Queue: "q"})
	owned = false
	require.ErrorIs(t, s.push("q", "p", "3"), ErrMoved)
	require.Equal(t, []int{1, 0}, []int{s.Disown(), s.Disown()})
	require.Equal(t, empty, s.used)
	owned = true
	require.True(t, s.Declared(key))
	require.Equal(t, OutcomeStale, s.ack("q", "", batch[0], false))
}

func TestReloadDeletesOnlyWhatIsNotDeclaredAgain(t *testing.T) {
	s := newStore(1 << 30)
	for n := range 3 * batchSize {
		require.NoError(t, s.Declare(Key{Queue: strconv.Itoa(n)}, defaults))
	}
	require.NoError(t, s.push("implicit", "p", "1"))
	finish := s.BeginReload()
	require.NoError(t, s.Declare(Key{Queue: "7"}, defaults))
	finish()
	page := s.List(uuid.Nil, "", 10)
	require.Len(t, page.Queues, 2)
	require.Equal(t, "7 implicit", page.Queues[0].Queue+" "+page.Queues[1].Queue)
}

// After any sequence of calls, the counters agree with the messages, first deliveries are in order
// and not repeated, and all memory comes back.
func TestRandomCallsKeepTheCountersExact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rng, s, key := rand.New(rand.NewPCG(1, 2)), newStore(24<<10), Key{Queue: "q"}
		options := Options{MaxBytes: 200, MaxLength: 30, Policy: PolicyDropOldest, TTLSeconds: 400, LeaseSeconds: 30, RetryLimit: 3}
		require.NoError(t, s.Declare(key, options))
		pick := func(words ...string) string { return words[rng.IntN(len(words))] }
		last := map[[2]string]uint64{}
		for range 10_000 {
			switch group, n := pick("a", "b", "c"), rng.IntN(200); {
			case n < 60:
				_ = s.push("q", pick("x", "y", "z"), pick("1", "1234567890"), "2")
			case n < 190:
				batch, _ := s.pop(Pop{Queue: "q", Group: group, Partition: pick("", "x", "x", "y", "y", "z", "z"), Batch: 1 + rng.IntN(5), AutoAck: n%4 == 0})
				for _, m := range batch {
					if at := [2]string{group, m.Partition}; m.Attempts == 0 {
						require.Greater(t, m.Sequence, last[at])
						last[at] = m.Sequence
					}
					if rng.IntN(8) > 0 {
						s.ack("q", group, m, rng.IntN(4) == 0)
					}
				}
			case n < 197:
				time.Sleep(time.Duration(rng.IntN(200)) * time.Second)
			case n == 197:
				s.Reset(key)
			default:
				s.Delete(key)
				require.Zero(t, s.used+s.retained+int64(s.tenants.Size()+s.deadlines.Size()+s.retaining.Size()))
				require.NoError(t, s.Declare(key, options))
			}
			requireExact(t, s.queues.get(key))
		}
	})
}

func requireExact(t *testing.T, q *queue) {
	var live tally
	cost := queueCost + nameCost(q.key.Queue)
	for m := range q.messages.from(allPartitions, 0) {
		cost += payloadCost(m.payload)
		needed := m.settled == 0
		for g := range q.readers(m.partition) {
			needed = needed || !g.received(m) || g.deliveryOf(m.seq) != nil
		}
		require.Equal(t, needed, m.retainedAt == 0)
		if needed {
			live.add(m.payload, 1)
		}
	}
	for name, r := range q.partitions.from("") {
		cost += partitionCost + nameCost(name) + int64(len(r.cursors))*cursorCost
	}
	for name, g := range q.groups.from("") {
		cost += groupCost + nameCost(name) + int64(g.deliveries.Size())*deliveryCost
		pending := 0
		for _, r := range q.partitions.from("") {
			pending += q.pending(r, name)
		}
		require.Equal(t, pending, q.stored.length-g.taken)
	}
	require.Equal(t, live, q.live)
	require.Equal(t, live.bytes, q.usage.bytes)
	require.Equal(t, cost, q.store.used)
	require.LessOrEqual(t, cost, q.store.cfg.MaxBytes)
}
