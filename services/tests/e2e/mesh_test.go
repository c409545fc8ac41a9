package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const statsPath = "/internal/api/shared-state/stats"

// requireAlive waits until every broker sees as many others as given.
func (m *meshed) requireAlive(t *testing.T, want ...int) {
	t.Helper()
	harness.Eventually(t, 60*time.Second, fmt.Sprintf("brokers see %v others", want), func() bool {
		for i, b := range m.brokers {
			if b.Get(t, statsPath).Object(t)["servers_alive"] != float64(want[i]) {
				return false
			}
		}
		return true
	})
}

// slowPolling configures a broker whose parked pops poll only every 30 s.
var slowPolling = []string{"POP_WAIT_INITIAL_INTERVAL_MS=30000", "POP_WAIT_MAX_INTERVAL_MS=60000"}

func TestMeshPushWakesAPopOnAnotherBroker(t *testing.T) {
	t.Parallel()
	m := startMeshed(t, 3, slowPolling...)
	const wait = "wait=true&timeout=45000&autoAck=true"
	q := queueName(t)
	paths := []string{
		harness.PopPath(q, wait), harness.PopPartitionPath(q, "p", wait), "/api/v1/pop?" + wait + "&namespace=" + q,
	}
	// The fallback for a lost hint takes one to two seconds, so a faster delivery came from a hint.
	// A busy machine makes some series slow, whereas lost hints would make all of them slow.
	harness.Eventually(t, time.Minute, "a series with a median below 500 ms", func() bool {
		var took []time.Duration
		for i := range longtest.Pick(9, 15) {
			w := park(t.Context(), m.brokers[(i+1)%3], paths[i%len(paths)])
			w.requireParked(t, 150*time.Millisecond)
			pushed := time.Now()
			m.brokers[i%3].PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: i})
			require.Equal(t, numbers(i, i+1), w.wait(t).Payloads())
			took = append(took, time.Since(pushed))
		}
		slices.Sort(took)
		t.Logf("from a push to its delivery on another broker: median %s, maximum %s", took[len(took)/2], took[len(took)-1])
		return took[len(took)/2] < 500*time.Millisecond
	})
}

func TestMeshAckFreesThePartitionOnAnotherBroker(t *testing.T) {
	t.Parallel()
	m := startMeshed(t, 3, slowPolling...)
	q := queueName(t)
	m.brokers[0].PushEach(t, q, "p", 3)
	for i := range 2 {
		p := m.brokers[0].PopPartition(t, q, "p", "batch=1&consumerGroup=g")
		require.Equal(t, numbers(i, i+1), p.Payloads())
		w := park(t.Context(), m.brokers[1], harness.PopPartitionPath(q, "p", "wait=true&timeout=45000&consumerGroup=g&batch=1"))
		w.requireParked(t, 300*time.Millisecond)
		m.brokers[0].AckOK(t, "g", p.Acks("completed")...)
		got := w.wait(t)
		require.Equal(t, numbers(i+1, i+2), got.Payloads())
		require.Less(t, w.took, 20*time.Second, "the pop was not woken")
		// Release the message, so that the next round begins with it.
		m.brokers[1].AckOK(t, "g", got.Acks("retry")...)
	}
}

// requireOptionReaches sets minPopWaitTime through one broker, and waits until another broker, which
// has cached the queue's options, holds its pops.
func requireOptionReaches(t *testing.T, from, to *harness.Broker) {
	t.Helper()
	q := queueName(t)
	held := func() bool {
		to.PushEach(t, q, "", 1)
		began := time.Now()
		require.Len(t, to.Pop(t, q, "batch=2&wait=true&timeout=20000&autoAck=true").Messages, 1)
		return time.Since(began) > 1500*time.Millisecond
	}
	held() // makes the broker cache the settings without a wait time
	from.Configure(t, q, `{"minPopWaitTime":1600}`)
	harness.Eventually(t, 20*time.Second, "the other broker holds its pops", held)
}

func TestMeshQueueChangesReachEveryBroker(t *testing.T) {
	t.Parallel()
	m := startMeshed(t, 2)
	requireOptionReaches(t, m.brokers[0], m.brokers[1])
}

func TestMeshNotifyWakesPopsOnEveryBroker(t *testing.T) {
	t.Parallel()
	m := startMeshed(t, 2, slowPolling...)
	q := queueName(t)
	m.brokers[1].PushEach(t, q, "p", 1)
	m.brokers[1].Pop(t, q, "")
	w := park(t.Context(), m.brokers[1], harness.PopPartitionPath(q, "p", "wait=true&timeout=45000"))
	w.requireParked(t, 300*time.Millisecond)
	m.brokers[1].DB.ExpireLeases(t, q) // the broker is not notified
	a := m.brokers[0].Post(t, "/internal/api/notify", mustJSON(t, map[string]string{"queue": q, "partition": "p"}))
	require.Equal(t, http.StatusOK, a.Status, a)
	require.Equal(t, numbers(0, 1), w.wait(t).Payloads())
	require.Less(t, w.took, 20*time.Second, "the pop was not woken")
}

func TestMeshStatistics(t *testing.T) {
	t.Parallel()
	m := startMeshed(t, 2)
	q := queueName(t)
	m.brokers[0].PushTogether(t, q, "p", 100) // a small push may be forwarded, and then needs no hint
	for i, b := range m.brokers {
		var s map[string]any
		harness.Eventually(t, time.Minute, "hints are counted", func() bool {
			s = b.Get(t, statsPath).Object(t)
			return s[[]string{"messages_sent", "messages_received"}[i]].(float64) > 0
		})
		requireKeys(t, s, "server_id", "transport", "port", "peer_count", "peers", "servers_alive", "servers_dead", "eph_members",
			"messages_sent", "messages_received", "messages_dropped", "signature_failures", "handshake_failures",
			"sequence_rejections", "enabled", "running", "maintenance_mode", "pop_maintenance_mode")
		require.Equal(t, fmt.Sprint("broker-", i), s["server_id"])
		require.Equal(t, "tcp-mesh", s["transport"])
		require.Equal(t, port(m.net.list[i].target), strconv.FormatFloat(s["port"].(float64), 'f', -1, 64))
		require.Equal(t, true, s["enabled"])
		require.Equal(t, 1.0, b.Metric(t, `queen_mesh_members{role="broker"}`))
		require.Len(t, s["peers"], 2)
		for _, p := range s["peers"].([]any) {
			peer := p.(map[string]any)
			requireKeys(t, peer, "host", "port", "connected", "resolved", "resolved_ip")
			require.Equal(t, true, peer["connected"])
			require.Equal(t, "127.0.0.1", peer["resolved_ip"])
		}
	}
	alone := harness.StartOne(t)
	require.Equal(t, `{"enabled":false,"reason":"no_peers","maintenance_mode":false,"pop_maintenance_mode":false}`,
		string(alone.Get(t, statsPath).Body))
}

// stuck is how long a message may stay undelivered while a pop waits for it: the fallback poll
// after a lost hint, plus slack for a slow machine.
const stuck = 2*time.Second + 4*time.Second

// stream pushes to every broker in turn, consumes each broker's messages from the next broker, and
// records when each message arrived.
type stream struct {
	m     *meshed
	queue string // prefix, followed by the number of the pushing broker
	next  int

	mu      sync.Mutex // protects arrived and twice
	arrived map[string]time.Time
	twice   []string
}

func (s *stream) queueOf(pushing int) string { return fmt.Sprintf("%s-%d", s.queue, pushing) }

// consume pops the messages pushed to one broker until ctx ends.
func (s *stream) consume(ctx context.Context, pushing int) error {
	b := s.m.brokers[(pushing+1)%len(s.m.brokers)]
	for ctx.Err() == nil {
		p, err := b.TryPop(ctx, harness.PopPath(s.queueOf(pushing), "wait=true&timeout=3000&autoAck=true&batch=10"))
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the end was asked for
		}
		if err != nil {
			return err
		}
		s.mu.Lock()
		for _, payload := range p.Payloads() {
			if _, ok := s.arrived[payload]; ok {
				s.twice = append(s.twice, payload)
			}
			s.arrived[payload] = time.Now()
		}
		s.mu.Unlock()
	}
	return nil
}

// run pushes until done, and requires that everything arrives in time.
func (s *stream) run(t *testing.T, phase string, done func() bool) {
	t.Helper()
	stored := make(map[string]time.Time)
	for n := 0; n < longtest.Pick(9, 30) || !done(); n++ {
		payload, pushing := strconv.Itoa(s.next), s.next%len(s.m.brokers)
		s.m.brokers[pushing].PushQueued(t, harness.Item{
			Queue: s.queueOf(pushing), Partition: fmt.Sprint("part-", s.next%7), Payload: s.next,
		})
		stored[payload] = time.Now()
		s.next++
		time.Sleep(40 * time.Millisecond) // spread the pushes over time
	}
	var most time.Duration
	harness.Eventually(t, 30*time.Second, phase+": everything arrives", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		for payload, at := range stored {
			got, ok := s.arrived[payload]
			if !ok {
				return false
			}
			most = max(most, got.Sub(at))
		}
		return true
	})
	t.Logf("%s: %d messages, the slowest arrived %s after it was stored", phase, len(stored), most)
	require.Less(t, most, stuck, phase)
}

func (m *meshed) alive(t *testing.T) (list []int) {
	t.Helper()
	for _, b := range m.brokers {
		list = append(list, int(b.Get(t, statsPath).Object(t)["servers_alive"].(float64)))
	}
	return list
}

// TestMeshSplitsAndHeals splits the mesh while messages flow, heals it, and then drops every hint.
// Hints may be lost, but messages may be neither lost nor late.
func TestMeshSplitsAndHeals(t *testing.T) {
	t.Parallel()
	m := startMeshed(t, 3)
	s := &stream{m: m, queue: queueName(t), arrived: make(map[string]time.Time)}
	ctx, cancel := context.WithCancel(t.Context())
	var consumers sync.WaitGroup
	t.Cleanup(consumers.Wait)
	defer cancel()
	for i := range m.brokers {
		consumers.Go(func() {
			if err := s.consume(ctx, i); err != nil {
				t.Error(err)
			}
		})
	}
	seen := func(want ...int) func() bool {
		return func() bool { return slices.Equal(m.alive(t), want) }
	}
	s.run(t, "together", seen(2, 2, 2))
	m.net.split(0, 1, 1)
	s.run(t, "cut in two", seen(0, 1, 1))
	m.net.join()
	s.run(t, "healed", seen(2, 2, 2))
	m.net.dropDatagrams()
	s.run(t, "every hint lost", func() bool { return true })
	t.Logf("members alive although no datagram passes: %v", m.alive(t))
	m.net.join()
	s.run(t, "together again", seen(2, 2, 2))
	s.mu.Lock()
	defer s.mu.Unlock()
	require.Empty(t, s.twice)
	require.Len(t, s.arrived, s.next)
}

// Each partition is written, leased and acked through all brokers, while their hints are dropped,
// duplicated and reordered.
func TestMeshLosesRepeatsAndReordersHints(t *testing.T) {
	t.Parallel()
	m, q := startMeshed(t, 3), queueName(t)
	m.net.garbled.Store(true)
	const partitions, rounds = 3, 12
	for round := range rounds {
		want := numbers(round*partitions, (round+1)*partitions)
		for partition := range partitions {
			m.brokers[(round+partition)%3].PushQueued(t, harness.Item{Queue: q, Partition: strconv.Itoa(partition), Payload: round*partitions + partition})
		}
		var got []string
		for n := round; len(got) < partitions; n++ {
			p := m.brokers[n%3].Pop(t, q, fmt.Sprintf("consumerGroup=g&wait=true&timeout=%d", stuck.Milliseconds()))
			require.NotEmpty(t, p.Messages, "stuck with %v of %v", got, want)
			got = append(got, p.Payloads()...)
			m.brokers[(n+1)%3].AckOK(t, "g", p.Acks("completed")...)
		}
		require.ElementsMatch(t, want, got)
	}
}
