package core_test

import (
	"context"
	"fmt"
	"sync"
	"testing"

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
