package core_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/wire"
)

func statuses(rs []wire.PushResult) []string {
	out := make([]string, len(rs))
	for i := range rs {
		out[i] = rs[i].Status
	}
	return out
}

// losing commits every other push call but reports a timeout, as if the response were lost.
type losing struct {
	round.Store
	mu    sync.Mutex // protects the fields below
	calls int
}

func (l *losing) Commit(ctx context.Context, w *round.Work) error {
	err := l.Store.Commit(ctx, w)
	if len(w.Segments) == 0 {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.calls++; l.calls%2 == 1 && err == nil {
		return fmt.Errorf("push: %w", context.DeadlineExceeded)
	}
	return err
}

func TestLostResponseStoresNothingTwice(t *testing.T) {
	t.Parallel()
	lost := &losing{}
	e := setup(t, func(s round.Store) round.Store { lost.Store = s; return lost })
	generatedIDs := item("q", "a", "")
	rs := e.queued(generatedIDs, item("q", "b", "x"), generatedIDs)
	require.Equal(t, 1, lost.calls, "the search finds every message")
	ms := e.popped("q", of("a"))
	require.Equal(t, []string{rs[0].TransactionID, rs[2].TransactionID}, ids(ms))
	require.Equal(t, rs[0].MessageID, ms[0].ID)

	e.configure("off", `{"dedupWindowSeconds":0}`)
	lost.calls = 0
	e.queued(item("off", "a", "x"))
	require.Equal(t, 1, lost.calls, "the search needs no dedup window")
	require.Len(t, e.popped("off"), 1)
}

func TestPushesSurviveTheDeletionOfTheirQueue(t *testing.T) {
	t.Parallel()
	e := setup(t)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			if _, err := e.store.DeleteQueue(context.Background(), tenant, "q"); err != nil {
				t.Error(err)
				return
			}
		}
	})
	rounds := longtest.Pick(20, 60)
	for i := range rounds {
		e.queued(item("q", "a", ""), item("q", fmt.Sprint("p", i%3), ""), item("other", "a", ""))
	}
	close(stop)
	wg.Wait()
	require.Len(t, e.popped("other"), rounds)
}

func TestAnAckWithoutLeaseDeadLettersAfterExpiry(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(items("q", "a", "m", 2)...)
	ms := e.popped("q", lease(1))
	held := ackOf(ms[0], store.QueueModeGroup, wire.AckCompleted)
	require.Eventually(t, func() bool { // wait for the lease to expire
		res, err := e.ack.Extend(context.Background(), tenant, "unknown", 1, nil)
		return err == nil && res.Renewed == 0 && e.expired(ms[0])
	}, 20*time.Second, 50*time.Millisecond)
	require.Equal(t, "invalid or expired lease", e.acked(held)[0].Error)
	free := ackOf(ms[0], store.QueueModeGroup, wire.AckDLQ)
	free.LeaseID = ""
	rs := e.acked(free)
	require.True(t, rs[0].Success && rs[0].DLQ, rs[0].Error)
	require.Contains(t, e.dead("q"), "m0")
	require.Equal(t, []string{"m1"}, ids(e.popped("q")))
}

// expired reports whether a lease has ended. It acknowledges an unknown id, which changes nothing
// and fails with a lease error only after the lease has ended.
func (e *engine) expired(m message) bool {
	unknown := ackOf(m, store.QueueModeGroup, wire.AckCompleted)
	unknown.TransactionID = "ghost"
	return e.acked(unknown)[0].Error == "invalid or expired lease"
}

func TestAckResults(t *testing.T) {
	t.Parallel()
	e := setup(t)
	e.queued(items("q", "a", "m", 4)...)
	ms := e.popped("q")
	e.settle(wire.AckCompleted, ms[1])
	unknown := ackOf(ms[0], store.QueueModeGroup, wire.AckCompleted)
	unknown.TransactionID = "ghost"
	empty := unknown
	empty.TransactionID = ""
	rs := e.acked(ackOf(ms[0], store.QueueModeGroup, wire.AckCompleted), ackOf(ms[1], store.QueueModeGroup, wire.AckFailed), unknown, empty,
		ackOf(ms[2], store.QueueModeGroup, wire.AckCompleted), ackOf(ms[2], store.QueueModeGroup, wire.AckCompleted))
	require.True(t, rs[0].Success && rs[0].Noop)
	require.Contains(t, rs[1].Error, "already committed")
	require.Contains(t, rs[2].Error, "unresolvable")
	require.Contains(t, rs[3].Error, "unresolvable")
	require.True(t, rs[4].Success && !rs[4].Noop && !rs[4].LeaseReleased)
	require.True(t, rs[5].Success && !rs[5].Noop)

	otherGroup := ackOf(ms[3], "unknown", wire.AckCompleted)
	require.Equal(t, "consumer not found", e.acked(otherGroup)[0].Error)
	e.settle(wire.AckCompleted, ms[3])
	require.Equal(t, "invalid or expired lease", e.acked(ackOf(ms[3], store.QueueModeGroup, wire.AckCompleted))[0].Error)
}

// Long-polling consumers and a producer share a few partitions. Every message must arrive in
// partition order, and only once, because no consumer fails.
func TestConsumersReceiveEveryMessageInOrder(t *testing.T) {
	t.Parallel()
	const partitions, rounds, consumers = 4, 25, 4
	e := setup(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var mu sync.Mutex
	got := make(map[string][]string)
	total := 0
	var wg sync.WaitGroup
	for range consumers {
		wg.Go(func() {
			for ctx.Err() == nil {
				ms, err := e.try(ctx, "q", waiting(5*time.Second), batch(7), partitionsOf(2))
				if err != nil {
					if ctx.Err() == nil {
						t.Error(err)
					}
					return
				}
				mu.Lock()
				for _, m := range ms {
					got[m.Partition] = append(got[m.Partition], m.TransactionID)
				}
				total += len(ms)
				if total == partitions*rounds*2 {
					cancel()
				}
				mu.Unlock()
				var acks []wire.AckItem
				for _, m := range ms {
					acks = append(acks, ackOf(m, store.QueueModeGroup, wire.AckCompleted))
				}
				for _, r := range e.acked(acks...) {
					if !r.Success {
						t.Error(r.Error)
					}
				}
			}
		})
	}
	want := make(map[string][]string)
	for r := range rounds {
		all := make([]wire.PushItem, 0, 2*partitions)
		for l := range partitions {
			partition := fmt.Sprint("p", l)
			all = append(all, items("q", partition, fmt.Sprint("r", r, "-"), 2)...)
			want[partition] = append(want[partition], fmt.Sprint("r", r, "-0"), fmt.Sprint("r", r, "-1"))
		}
		e.queued(all...)
	}
	wg.Wait()
	require.Equal(t, want, got)
}
