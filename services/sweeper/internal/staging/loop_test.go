package staging

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// pause runs a pass, and returns bounds for the time from its start to the next one.
func (f *fixture) pause(m *Mover) (least, most time.Duration) {
	f.t.Helper()
	before := time.Now()
	o := m.pass(f.t.Context(), new(Report))
	require.NoError(f.t, o.err)
	require.False(f.t, o.more)
	return time.Until(o.wake), o.wake.Sub(before)
}

func TestTheLoopPollsOftenOnlyWhileMessagesCome(t *testing.T) {
	f := setup(t)
	m := f.mover()
	idle := func(why string) {
		least, most := f.pause(m)
		require.LessOrEqual(t, least, max(idlePoll, probeShare*(most-least)), why)
		require.GreaterOrEqual(t, most, idlePoll, why)
	}
	f.exec(`SELECT queen.send('q', '1', deliver_at => now() + INTERVAL '1 hour')`)
	idle("a delayed row waits")

	f.exec(`SELECT queen.send('q', '1')`)
	least, most := f.pause(m)
	require.LessOrEqual(t, least, max(m.poll, probeShare*(most-least)))
	m.lastSent = m.lastSent.Add(-busyFor)
	idle("the last message is old")

	for deadline := time.Now().Add(timeout); ; {
		f.exec(`SELECT queen.send('q', '1', deliver_at => now() + INTERVAL '1 hour')`)
		f.exec(`UPDATE queen.log_staged_delayed SET deliver_at = now() + INTERVAL '500 milliseconds'`)
		var r Report
		// After a stall the rows are due already, which says nothing about the wait for them.
		if o := m.pass(t.Context(), &r); r.Promoted == 0 {
			require.NoError(t, o.err)
			require.LessOrEqual(t, time.Until(o.wake), 500*time.Millisecond)
			return
		}
		require.True(t, time.Now().Before(deadline), "the rows are always promoted at once")
	}
}

func TestDueWorkWithoutProgressIsTriedWithBackoff(t *testing.T) {
	t.Parallel()
	var b backoff
	var waits []time.Duration
	fired, calls := 0, 0
	do := func(context.Context) (int, error) {
		calls++
		return fired, errors.New("failed")
	}
	overdue := -time.Second
	for range 8 {
		o := outcome{wake: time.Now().Add(time.Hour)}
		before := time.Now()
		o.step(t.Context(), b.until, &overdue, &b, do)
		o.step(t.Context(), b.until.Add(-1), &overdue, &b, do)
		require.Error(t, o.err)
		require.False(t, o.more)
		waits = append(waits, o.wake.Sub(before))
	}
	require.Equal(t, 8, calls)
	require.Greater(t, waits[0], retryMin/2)
	require.Greater(t, waits[7], maxPoll/2)

	var o outcome
	fired = 3
	require.Equal(t, 3, o.step(t.Context(), b.until, &overdue, &b, do))
	require.True(t, o.more)
	require.Zero(t, b)
}

// However long the other shards take, the next read of a shard leaves out what the last one has postponed.
func TestAPostponementLastsUntilAReadHasPassedIt(t *testing.T) {
	t.Parallel()
	var s shards
	ready, postponed := []int16{7}, StagedSkip{Queue: "q", Partition: "p"}
	s.postpone(7, postponed)
	s.finish(ready, []StagedRow{{StagedRef: StagedRef{Shard: 7}}}, true, 0)
	read, skip := s.plan(ready, time.Now().Add(time.Hour))
	require.Equal(t, ready, read)
	require.Equal(t, []StagedSkip{postponed}, skip)

	before := time.Now()
	s.finish(ready, nil, false, 50*time.Millisecond)
	read, _ = s.plan(ready, before.Add(skipFactor*49*time.Millisecond))
	require.Empty(t, read, "a slow read without rows is not repeated at once")
	read, skip = s.plan(ready, time.Now().Add(time.Hour))
	require.Equal(t, ready, read)
	require.Empty(t, skip)
}
