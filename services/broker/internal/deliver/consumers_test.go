package deliver

import (
	"context"
	"io"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

type recorder struct {
	polls []store.Poll
	err   error
}

func (r *recorder) RecordPolls(_ context.Context, polls []store.Poll) error {
	r.polls = append(r.polls, polls...)
	return r.err
}

// flushAfter returns what a flush writes after some time.
func (r *recorder) flushAfter(t *testing.T, tracker *Consumers, d time.Duration) []store.Poll {
	t.Helper()
	time.Sleep(d)
	r.polls = nil
	require.Equal(t, r.err, tracker.Flush(t.Context()))
	return r.polls
}

func TestWritesDependOnTimeAndNotOnPops(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r, target := new(recorder), store.PollTarget{Group: "g", Queue: "q"}
		tracker := NewConsumers(r)
		require.Empty(t, r.flushAfter(t, tracker, 0))
		waiting := tracker.Begin(target)
		require.Len(t, r.flushAfter(t, tracker, ConsumersFlushInterval), 1)
		tracker.End(tracker.Begin(target))
		require.Empty(t, r.flushAfter(t, tracker, ConsumersFlushInterval))
		require.Equal(t, []store.Poll{{PollTarget: target}}, r.flushAfter(t, tracker, rewriteEvery))

		time.Sleep(time.Second)
		tracker.End(waiting)
		r.err = io.EOF
		r.flushAfter(t, tracker, rewriteEvery)
		r.err = nil
		require.Equal(t, []store.Poll{{PollTarget: target, Age: 2 * rewriteEvery}}, r.flushAfter(t, tracker, rewriteEvery))
		require.Empty(t, r.flushAfter(t, tracker, rewriteEvery))
	})
}

func TestAGroupThatPollsRarelyNeverLooksAbsent(t *testing.T) {
	t.Parallel()
	for every := 1; every < 15; every++ {
		synctest.Test(t, func(t *testing.T) {
			r, writes := new(recorder), 0
			tracker := NewConsumers(r)
			var stored time.Time
			for second := range 300 {
				if second%every == 0 {
					tracker.End(tracker.Begin(store.PollTarget{Group: "g"}))
				}
				for _, p := range r.flushAfter(t, tracker, ConsumersFlushInterval) {
					stored, writes = time.Now().Add(-p.Age), writes+1
				}
				require.Less(t, time.Since(stored), 15*time.Second, every)
			}
			require.LessOrEqual(t, writes, 60, every)
		})
	}
}

func TestTargetsAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		tracker := NewConsumers(r)
		for i := range targetsMax + 1 {
			tracker.End(tracker.Begin(store.PollTarget{Group: strconv.Itoa(i)}))
		}
		require.Len(t, r.flushAfter(t, tracker, ConsumersFlushInterval), targetsMax)
		require.Empty(t, r.flushAfter(t, tracker, rewriteEvery))
		tracker.Begin(store.PollTarget{Group: "later"})
		require.Len(t, r.flushAfter(t, tracker, ConsumersFlushInterval), 1)
	})
}
