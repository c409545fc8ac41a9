package e2e_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// worker is one client in a load test. It acts at random and records what it observes in the
// ledger.
type worker struct {
	t        *testing.T
	b        *harness.Client
	l        *ledger
	queue    string
	group    string
	rng      *rand.Rand
	timeout  bool // retry failed requests, because the test kills the broker
	popStyle popStyle
}

// popStyle controls how a worker pops and acks.
type popStyle struct {
	lease int // seconds
	wait  int // long-poll timeout in milliseconds
	batch int // maximum batch size
	// A steady worker always requests a full batch from one partition and acks all of it.
	steady bool
	// After careful is closed the worker lets no more leases expire. Each expiry stalls a partition
	// for seconds, so draining a backlog would take minutes. It may be nil.
	careful <-chan struct{}
}

func (h popStyle) careless() bool {
	select {
	case <-h.careful:
		return false
	default:
		return !h.steady
	}
}

func defaultPopStyle() popStyle { return popStyle{lease: 1, wait: 300, batch: 40} }

func newWorker(t *testing.T, b *harness.Client, l *ledger, queue, group string, seed uint64, timeout bool) *worker {
	return &worker{t: t, b: b, l: l, queue: queue, group: group, rng: rand.New(rand.NewPCG(seed, 7)), timeout: timeout, popStyle: defaultPopStyle()}
}

// push sends a batch to random partitions until it is acknowledged. Some items
// repeat earlier ones.
func (w *worker) push(ctx context.Context, name string, partitions []string, size int) bool {
	items := make([]harness.Item, size)
	for i := range items {
		id := fmt.Sprintf("%s-%d", name, i)
		if i > 0 && w.rng.IntN(10) == 0 {
			items[i] = items[w.rng.IntN(i)]
			continue
		}
		items[i] = harness.Item{Queue: w.queue, Partition: partitions[w.rng.IntN(len(partitions))], TransactionID: id, Payload: "payload of " + id}
	}
	w.l.pushing(items)
	for {
		results, err := w.b.TryPush(ctx, items...)
		if err == nil && !slices.ContainsFunc(results, func(r harness.PushResult) bool { return r.Status != "queued" && r.Status != "duplicate" }) {
			w.l.stored(items)
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		if !w.timeout {
			w.t.Errorf("push: %v %+v", err, results)
			return false
		}
		pause(ctx)
	}
}

// pause delays a retry, so that a client does not spin while the broker is down.
func pause(ctx context.Context) { sleep(ctx, longtest.Pick(25*time.Millisecond, 10*time.Millisecond)) }

// sleep waits for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// nextPop returns the path of the next pop.
func (w *worker) nextPop(partitions []string) string {
	query := fmt.Sprintf("leaseSeconds=%d&wait=true&timeout=%d&consumerGroup=%s", w.popStyle.lease, w.popStyle.wait, w.group)
	if w.popStyle.steady {
		return harness.PopPath(w.queue, fmt.Sprintf("%s&batch=%d", query, w.popStyle.batch))
	}
	query += fmt.Sprintf("&batch=%d&partitions=%d", 1+w.rng.IntN(w.popStyle.batch), 1+w.rng.IntN(4))
	if w.rng.IntN(5) == 0 {
		return harness.PopPartitionPath(w.queue, partitions[w.rng.IntN(len(partitions))], query)
	}
	return harness.PopPath(w.queue, query)
}

// consume pops and settles until ctx ends.
func (w *worker) consume(ctx context.Context, partitions []string) {
	for ctx.Err() == nil {
		asked := w.l.tick()
		p, err := w.b.TryPop(ctx, w.nextPop(partitions))
		if err != nil {
			if ctx.Err() == nil && !w.timeout {
				w.t.Errorf("pop: %v", err)
				return
			}
			pause(ctx)
			continue
		}
		deliveries := w.l.delivered(w.group, asked, false, p)
		if len(deliveries) > 0 && (w.rng.IntN(25) > 0 || !w.popStyle.careless()) { // abandon one lease in 25
			w.settle(ctx, deliveries)
		}
	}
}

// settle acks all partitions of a pop in one request, choosing an outcome at random for each.
func (w *worker) settle(ctx context.Context, deliveries []delivery) {
	var acks []harness.Ack
	type claim struct{ partition, id string }
	var claims []claim // the highest completed message of each partition
	for _, d := range deliveries {
		upTo, signal := len(d.messages), ""
		switch w.rng.IntN(10) {
		case 0:
			upTo, signal = w.rng.IntN(len(d.messages)), "failed"
		case 1:
			upTo, signal = w.rng.IntN(len(d.messages)), "retry"
		case 2:
			if w.popStyle.careless() {
				upTo = 1 + w.rng.IntN(len(d.messages)) // the rest expires
			}
		}
		for _, m := range d.messages[:upTo] {
			acks = append(acks, m.Ack("completed"))
		}
		if signal != "" {
			acks = append(acks, d.messages[upTo].Ack(signal))
		}
		if upTo > 0 {
			claims = append(claims, claim{d.partition, d.messages[upTo-1].TransactionID})
		}
	}
	sent := w.l.tick()
	results, err := w.b.TryAck(ctx, w.group, acks...)
	if err != nil && ctx.Err() == nil && !w.timeout {
		w.t.Errorf("ack: %v", err)
	}
	won := map[string]bool{}
	for i, r := range results {
		won[acks[i].TransactionID] = r.Success
		if !r.Success && r.ErrorText() != leaseText && !w.timeout {
			w.t.Errorf("ack: %s", r.ErrorText())
		}
	}
	for _, c := range claims {
		w.l.acked(w.group, c.partition, c.id, sent, err == nil && won[c.id])
	}
}

// TestGroupsSeeEverythingInOrderUnderConcurrentLoad runs 32 producers and 32 consumers in three
// groups over many partitions, with nacks, partial acks and abandoned leases.
func TestGroupsSeeEverythingInOrderUnderConcurrentLoad(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"retryLimit":1000000}`)
	l, names, groups := newLedger(), partitions(longtest.Pick(16, 50)), []string{"g0", "g1", "g2"}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
	defer cancel()

	pushes := longtest.Pick(3, 25)
	var pushers, consumers sync.WaitGroup
	for i := range 32 {
		w := newWorker(t, b.Client, l, q, "", uint64(i), false)
		pushers.Go(func() {
			for n := range pushes {
				if !w.push(ctx, fmt.Sprintf("%d-%d", i, n), names, 1+w.rng.IntN(14)) {
					return
				}
			}
		})
		c := newWorker(t, b.Client, l, q, groups[i%3], uint64(1000+i), false)
		consumers.Go(func() { c.consume(ctx, names) })
	}
	pushers.Wait()
	harness.Eventually(t, 90*time.Second, "every group has committed everything", func() bool { return caughtUp(t, b, q, groups...) })
	cancel()
	consumers.Wait()

	require.Greater(t, l.pushedCount(), 32*pushes)
	l.verify(t, l.offsets(t, b, q), groups...)
	require.Empty(t, b.DLQ(t, q, ""))
	for _, group := range groups {
		for _, partition := range sortedPartitions(l.pushed) {
			c := b.DB.Cursor(t, q, partition, group)
			require.Equal(t, c.Committed+1, c.TotalConsumed, "every message was counted once")
		}
	}
}

// Auto-ack commits at delivery, so delivery is at most once. With many consumers in one group and
// no failures it must be exactly once.
func TestAutoAckUnderConcurrentLoadDeliversOnce(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	names := partitions(10)
	var mu sync.Mutex
	got := map[string]int{}
	var pushers, consumers sync.WaitGroup
	ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
	defer cancel()
	for i := range 8 {
		pushers.Go(func() {
			for n := range 40 {
				if _, err := b.TryPush(ctx, harness.Item{Queue: q, Partition: names[(i+n)%10], Payload: fmt.Sprintf("%d-%d", i, n)}); err != nil {
					t.Error(err)
				}
			}
		})
		consumers.Go(func() {
			for ctx.Err() == nil {
				p, err := b.TryPop(ctx, harness.PopPath(q, "autoAck=true&batch=7&partitions=3&wait=true&timeout=300"))
				if err != nil && ctx.Err() == nil {
					t.Error(err)
				}
				mu.Lock()
				for _, m := range p.Messages {
					got[string(m.Data)]++
				}
				mu.Unlock()
			}
		})
	}
	pushers.Wait()
	harness.Eventually(t, 50*time.Second, "everything delivered", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(got) == 320
	})
	cancel()
	consumers.Wait()
	for payload, n := range got {
		require.Equal(t, 1, n, payload)
	}
}

// Many clients create, use and delete one queue at the same time. No request may fail with a server
// error.
func TestQueueLifecycleUnderConcurrentLoad(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	ctx := t.Context()
	var wg sync.WaitGroup
	for i := range 8 {
		rng := rand.New(rand.NewPCG(uint64(i), 3))
		wg.Go(func() {
			for range longtest.Pick(10, 25) {
				var a harness.Response
				var err error
				switch rng.IntN(6) {
				case 0:
					a, err = b.Call(ctx, "DELETE", "/api/v1/resources/queues/"+q, nil)
				case 1:
					a, err = b.Call(ctx, "POST", "/api/v1/configure", fmt.Appendf(nil, `{"queue":%q}`, q))
				case 2:
					p, popErr := b.TryPop(ctx, harness.PopPath(q, "consumerGroup=g&partitions=3"))
					a, err = p.Response, popErr
					if len(p.Messages) > 0 {
						_, err = b.TryAck(ctx, "g", p.Acks("completed")...)
					}
				case 3:
					var response harness.TxResponse
					response, err = b.TryTransact(ctx, tx(push(harness.Item{Queue: q, Partition: fmt.Sprint(rng.IntN(3)), Payload: 1})))
					a = response.Response
				default:
					var results []harness.PushResult
					results, err = b.TryPush(ctx, harness.Item{Queue: q, Partition: fmt.Sprint(rng.IntN(3)), Payload: 1})
					if err == nil && results[0].Status != "queued" {
						t.Errorf("push: %+v", results[0])
					}
				}
				if err != nil || a.Status >= 500 {
					t.Errorf("%v %s", err, a)
				}
			}
		})
	}
	wg.Wait()
	b.DeleteQueue(t, q)
	b.PushEach(t, q, "0", 3)
	require.Equal(t, numbers(0, 3), b.Pop(t, q, "consumerGroup=g").Payloads())
}
