package engine

import (
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/pkg/longtest"
	"github.com/queenmq/queen/pkg/pgtest"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
	"github.com/queenmq/queen/services/broker/internal/notify/timerpoll"
)

// pollCounter counts the polls for due timers.
type pollCounter struct {
	*store.Store
	n atomic.Int64
}

func (p *pollCounter) TimersDue(ctx context.Context, shards []int16, limit int) (store.TimersDue, error) {
	due, err := p.Store.TimersDue(ctx, shards, limit)
	p.n.Add(1)
	return due, err
}

// startTimerPoller runs a timer poller in the engine. No sweeper is running.
func (e *engine) startTimerPoller() *pollCounter {
	p := &pollCounter{Store: e.store}
	l, err := timerpoll.New(timerpoll.Deps{
		Store: p, Waiting: e.pop.Waiting, FirstParked: e.pop.FirstParked(), Polls: []func(context.Context) error{e.hot.Poll, e.pop.Poll},
		Meter: noop.Meter{}, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(e.t, err)
	e.loop(l.Run)
	return p
}

// schedule schedules a timer that is due now, without sending a hint.
func (e *engine) schedule(queue, key string) {
	e.t.Helper()
	op := fmt.Sprintf(`[{"op":"schedule","queue":%q,"partition":"p","timerKey":%q,"txn":%q,"_messageId":%q,"delayMs":0,"payload":%q}]`,
		queue, key, key, uuid.NewString(), base64.StdEncoding.EncodeToString([]byte(`{}`)))
	_, err := e.store.TimersApply(e.t.Context(), tenant, "", []byte(op))
	require.NoError(e.t, err)
}

// fire fires n timers as a sweeper would, but sends no hint.
func (e *engine) fire(n int) {
	e.t.Helper()
	claimed, err := e.store.TimersClaim(e.t.Context(), store.TimerClaim{Shards: store.Shards(0), Lease: time.Minute, Rows: n})
	require.NoError(e.t, err)
	require.Len(e.t, claimed, n)
	var segments []store.FireSegment
	for _, c := range claimed {
		s := store.FireSegment{Tenant: c.Tenant, Queue: c.Queue, Partition: c.Partition, Keys: []string{c.Key}}
		s.Tokens = append(s.Tokens, c.Token)
		s.Blob, s.Hashes, err = e.packer.Pack([]segment.Frame{{MessageID: c.MessageID, TransactionID: c.Txn, Payload: c.Payload}})
		require.NoError(e.t, err)
		segments = append(segments, s)
	}
	results, err := e.store.TimersFire(e.t.Context(), segments)
	require.NoError(e.t, err)
	for _, v := range results {
		require.True(e.t, v.Fired)
	}
}

func discovering(r *pop.Request) { r.Route, r.Queue, r.Query.Namespace = pop.Discover, "", "labels" }

// delays fires timers one at a time, without hints, for parked pops of every kind. It returns the
// total time that the pops took to find the messages.
func (e *engine) delays(rounds int, polls *pollCounter) (sum time.Duration) {
	e.t.Helper()
	e.configure("labelled", `{"namespace":"labels"}`)
	kinds := map[string][]option{
		"wild": {}, "pinned": {of("p")}, "labelled": {discovering},
	}
	for round := range rounds {
		for queue, options := range kinds {
			found := make(chan time.Time, 1)
			go func() {
				ms, err := e.try(context.Background(), queue, append(options, autoAck, waiting(20*time.Second))...)
				if err != nil || len(ms) != 1 {
					e.t.Errorf("popped %v: %v", ms, err)
				}
				found <- time.Now()
			}()
			require.Eventually(e.t, func() bool { return e.pop.Waiting() == 1 }, 20*time.Second, time.Millisecond)
			e.schedule(queue, fmt.Sprint(round))
			if polls != nil { // the poller must first see the timer, as it would one from another broker
				seen := polls.n.Load()
				require.Eventually(e.t, func() bool { return polls.n.Load() > seen+1 }, 20*time.Second, time.Millisecond)
			}
			e.fire(1)
			fired := time.Now()
			sum += (<-found).Sub(fired)
		}
	}
	return sum
}

// The periodic recheck finds a message within a second. Without any hints, the timer poller must
// find the message of a fired timer sooner than that.
func TestTimerPollerFindsFiredTimersSoonerThanTheRecheck(t *testing.T) {
	longtest.Skip(t)
	t.Parallel()
	for name, cold := range map[string]bool{"hot list": false, "no hot list": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const rounds = 3
			v := variant{cold: cold, pops: pop.Config{PendingGate: true, InitialInterval: time.Second}}
			ordinary := assemble(t, pgtest.New(t), v).delays(rounds, nil)
			e := assemble(t, pgtest.New(t), v)
			quick := e.delays(rounds, e.startTimerPoller())
			t.Logf("finding %d messages took %v with the poller and %v without", 3*rounds, quick, ordinary)
			require.Less(t, 2*quick, ordinary)
		})
	}
}
