package giveway_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/worker/giveway"
)

const ms = time.Millisecond

// others is a fake activity check that counts its calls.
type others struct {
	busy  bool
	err   error
	polls int
}

func (o *others) atWork(context.Context) (bool, error) {
	o.polls++
	return o.busy, o.err
}

// withWay runs a test with a Way inside a synctest bubble.
func withWay(t *testing.T, cfg giveway.Config, run func(t *testing.T, w *giveway.Way, o *others)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		o := &others{}
		run(t, giveway.New(cfg, o.atWork), o)
	})
}

// take records work and returns the length of the pause that follows.
func take(t *testing.T, r *giveway.Rest, work time.Duration) time.Duration {
	t.Helper()
	r.Worked(work)
	began := time.Now()
	r.Take(t.Context())
	return time.Since(began)
}

var usual = giveway.Config{Look: 20 * ms, Piece: 20 * ms, Factor: 3, Most: time.Second, Memory: time.Second}

func TestNoPauseOnIdleDatabase(t *testing.T) {
	withWay(t, usual, func(t *testing.T, w *giveway.Way, o *others) {
		r := w.Rest()
		for range 100 {
			require.Zero(t, take(t, r, 10*ms))
		}
		require.Equal(t, 50, o.polls)
		require.False(t, w.Taken())
	})
}

func TestPauseIsProportionalToWork(t *testing.T) {
	withWay(t, usual, func(t *testing.T, w *giveway.Way, o *others) {
		o.busy = true
		r := w.Rest()
		require.Zero(t, take(t, r, 20*ms-1), "too little work to poll")
		require.Zero(t, o.polls)
		require.Equal(t, 3*20*ms, take(t, r, 1))
		require.Equal(t, 1, o.polls)
		require.True(t, w.Taken())
		require.Zero(t, take(t, r, 19*ms), "a pause resets the recorded work")
		require.Equal(t, 999*ms, take(t, r, 314*ms), "just below the maximum")
		require.Equal(t, time.Second, take(t, r, 334*ms))
		require.Equal(t, time.Second, take(t, r, time.Hour))
	})
}

func TestActivityIsRemembered(t *testing.T) {
	withWay(t, usual, func(t *testing.T, w *giveway.Way, o *others) {
		o.busy = true
		r := w.Rest()
		require.NotZero(t, take(t, r, 20*ms))
		o.busy = false
		time.Sleep(time.Second - 60*ms - 1)
		require.True(t, w.Taken())
		require.NotZero(t, take(t, w.Rest(), 20*ms), "all rests pause, even if this poll misses the activity")
		require.False(t, w.Taken())
		require.Zero(t, take(t, r, 20*ms))
	})
}

func TestPausesCanBeMoreFrequentThanPolls(t *testing.T) {
	cfg := usual
	cfg.Piece = 0
	withWay(t, cfg, func(t *testing.T, w *giveway.Way, o *others) {
		o.busy = true
		r := w.Rest()
		for range 19 {
			require.Zero(t, take(t, r, ms), "no activity was seen yet")
		}
		require.Equal(t, 60*ms, take(t, r, ms))
		for range 19 {
			require.Equal(t, 3*ms, take(t, r, ms), "each piece")
		}
		require.Equal(t, 1, o.polls)
		require.Equal(t, 3*ms, take(t, r, ms))
		require.Equal(t, 2, o.polls)
	})
}

func TestWorkOnIdleDatabaseDoesNotLengthenPause(t *testing.T) {
	cfg := usual
	cfg.Piece = 0
	withWay(t, cfg, func(t *testing.T, w *giveway.Way, o *others) {
		r := w.Rest()
		require.Zero(t, take(t, r, 300*ms))
		o.busy = true
		require.Equal(t, 60*ms, take(t, r, 20*ms))
	})
}

func TestFailedPollDoesNotPause(t *testing.T) {
	withWay(t, usual, func(t *testing.T, w *giveway.Way, o *others) {
		o.busy, o.err = true, errors.New("connection lost")
		require.Zero(t, take(t, w.Rest(), time.Hour))
		require.False(t, w.Taken())
	})
}

func TestPauseEndsWithContext(t *testing.T) {
	withWay(t, usual, func(t *testing.T, w *giveway.Way, o *others) {
		o.busy = true
		ctx, cancel := context.WithTimeout(t.Context(), 10*ms)
		defer cancel()
		r := w.Rest()
		r.Worked(20 * ms)
		began := time.Now()
		r.Take(ctx)
		require.Equal(t, 10*ms, time.Since(began))
	})
}
