package round_test

import (
	"context"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

const commitTime = 2 * time.Millisecond

var errConstraint = &pgconn.PgError{Code: "23514"}

// fake is a store that takes commitTime for a call. The group of an ack says what happens to it.
type fake struct {
	*round.Runner
	t    *testing.T
	gate *limits.Admission

	mu    sync.Mutex
	calls []call
}

// call counts the parts of one transaction.
type call struct {
	pushes, acks int
	alone        bool
}

func newFake(t *testing.T) *fake {
	t.Helper()
	gate := brokertest.Admission(limits.AdmissionConfig{Slots: 6})
	f := &fake{t: t, gate: gate}
	f.Runner = round.New(1, round.Deps{
		Store: f, Admission: gate, Meter: noop.Meter{},
		WritePushes: func(*round.Round) {}, TakeClaims: func(*round.Runner, []store.PushSegment) []*round.Claim { return nil },
		Drained: func(_ uuid.UUID, group string) bool { return group == "drained" },
	})
	return f
}

func (f *fake) write(c call, rows []store.AckRow) error {
	f.mu.Lock()
	f.calls = append(f.calls, c)
	f.mu.Unlock()
	time.Sleep(commitTime)
	for _, row := range rows {
		switch row.Group {
		case "slow":
			time.Sleep(5 * time.Second)
		case "lost":
			return io.ErrUnexpectedEOF
		case "bad":
			return errConstraint
		}
	}
	return nil
}

func (f *fake) Commit(_ context.Context, w *round.Work) error {
	w.Verdicts = slices.Repeat([]store.PushVerdict{{Status: store.PushQueued}}, len(w.Segments))
	w.Acked = outcomes(w.Acks)
	return f.write(call{pushes: len(w.Segments), acks: len(w.Acks)}, w.Acks)
}

func (f *fake) AckWhole(_ context.Context, rows []store.AckRow) ([]store.BatchOutcome, error) {
	return outcomes(rows), f.write(call{acks: len(rows), alone: true}, rows)
}

func (f *fake) VersionPages(_ context.Context, rows []round.Sample) ([]int64, error) {
	return make([]int64, len(rows)), nil
}

func outcomes(rows []store.AckRow) (out []store.BatchOutcome) {
	for _, row := range rows {
		out = append(out, store.BatchOutcome{Committed: row.Group != "expired"})
	}
	return out
}

// acked is the outcome of a request.
type acked struct {
	states []round.AckState
	err    error // of its first batch
	took   time.Duration
}

// ack starts a request with a batch of each group, and returns when that waits.
func (f *fake) ack(groups ...string) <-chan acked {
	done, rows := make(chan acked, 1), make([]store.AckRow, len(groups))
	for i, g := range groups {
		rows[i] = store.AckRow{PartitionID: uuid.New(), Group: g}
	}
	go func() {
		began := time.Now()
		results, err := f.Ack(context.Background(), rows)
		assert.NoError(f.t, err)
		a := acked{err: results[0].Err, took: time.Since(began)}
		for _, r := range results {
			a.states = append(a.states, r.State)
		}
		done <- a
	}()
	synctest.Wait()
	return done
}

// push has the next round store a segment, and returns the error of that.
func (f *fake) push() error {
	done := make(chan error)
	f.WritePushes = func(r *round.Round) {
		f.WritePushes = func(*round.Round) {}
		_, err := r.Commit(context.Background(), make([]store.PushSegment, 1), &dbcall.SpanSet{})
		done <- err
	}
	f.Pushed(1, false)
	return <-done
}

// produce runs producers that each push again a pause after their response, and returns the longest wait for one.
func (f *fake) produce(producers, pushes int, pause time.Duration) (longest time.Duration) {
	waiting := make(chan chan struct{}, producers)
	f.WritePushes = func(r *round.Round) {
		taken := make([]chan struct{}, len(waiting))
		for i := range taken {
			taken[i] = <-waiting
		}
		if _, err := r.Commit(context.Background(), make([]store.PushSegment, len(taken)), &dbcall.SpanSet{}); err != nil {
			f.t.Error(err)
		}
		for _, done := range taken {
			close(done)
		}
	}
	var running sync.WaitGroup
	for i := range producers {
		running.Go(func() {
			time.Sleep(time.Duration(i) * time.Microsecond)
			for range pushes {
				began, done := time.Now(), make(chan struct{})
				waiting <- done
				f.Pushed(1, false)
				<-done
				f.mu.Lock()
				longest = max(longest, time.Since(began))
				f.mu.Unlock()
				time.Sleep(pause + time.Duration(i)*time.Microsecond)
			}
		})
	}
	running.Wait()
	return longest
}

func TestARoundWaitsBrieflyForAFewProducers(t *testing.T) {
	t.Parallel()
	const pushes, near, far = 20, 300 * time.Microsecond, time.Second
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.produce(4, pushes, near)
		require.Len(t, f.calls, pushes+1, "they share every round but the first")

		require.Less(t, newFake(t).produce(2, 1, far), 2*commitTime+time.Millisecond, "the first one does not return")

		f = newFake(t)
		require.Equal(t, commitTime, f.produce(1, pushes, 0))
		require.Equal(t, commitTime, (<-f.ack("g")).took, "nothing waits for a single producer")
	})
}

func TestWhatArrivesDuringARoundFormsTheNext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		first, second, third := f.ack("g"), f.ack("g"), f.ack("h", "i")
		require.Equal(t, commitTime, (<-first).took)
		require.Equal(t, 2*commitTime, (<-second).took)
		require.Equal(t, []round.AckState{round.Committed, round.Committed}, (<-third).states)
		require.Equal(t, []call{{acks: 1}, {acks: 3}}, f.calls)
	})
}

func TestTheAckOfADrainedGroupWaitsBrieflyForAPush(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		require.Equal(t, 10*time.Millisecond+commitTime, (<-f.ack("drained")).took)

		ack := f.ack("drained")
		time.Sleep(time.Millisecond)
		require.NoError(t, f.push())
		require.Equal(t, time.Millisecond+commitTime, (<-ack).took)
		time.Sleep(time.Second)
		require.Equal(t, []call{{acks: 1}, {pushes: 1, acks: 1}}, f.calls)
	})
}

func TestASlowRoundDoesNotHoldUpTheNext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		slow := f.ack("slow")
		require.Equal(t, 50*time.Millisecond+commitTime, (<-f.ack("g")).took)
		require.Equal(t, []round.AckState{round.Committed}, (<-slow).states)
	})
}

func TestAFullRoundDoesNotWaitForTheRunningOne(t *testing.T) {
	t.Parallel()
	for rows, took := range map[int]time.Duration{round.Full - 1: 2 * commitTime, round.Full: commitTime} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			f.ack("g")
			require.Equal(t, took, (<-f.ack(slices.Repeat([]string{"g"}, rows)...)).took)
		})
	}
}

func TestTheAcksThatARoundSkipsAreLeftToTheCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		require.Equal(t, []round.AckState{round.Rejected, round.Committed}, (<-f.ack("expired", "g")).states)
		require.Equal(t, []call{{acks: 2}}, f.calls)
	})
}

func TestAnErrorFailsOnlyThePartThatCausedIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.Drained = func(uuid.UUID, string) bool { return true }
		bad, good := f.ack("bad"), f.ack("g")
		err := f.push()
		require.Error(t, err)
		require.False(t, dbcall.Rejected(err) || sqlcall.Ambiguous(err), "the push is to be repeated")
		require.ErrorIs(t, (<-bad).err, errConstraint)
		require.Equal(t, []round.AckState{round.Committed}, (<-good).states)
	})
}

func TestAfterALostResponseNoPartIsRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.Drained = func(uuid.UUID, string) bool { return true }
		f.ack("lost")
		other := f.ack("g")
		require.True(t, sqlcall.Ambiguous(f.push()))
		require.Equal(t, []round.AckState{round.Unknown}, (<-other).states)
		require.Len(t, f.calls, 1)
	})
}

func TestLargeRequestsAckAlone(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		rows int
		want []call
	}{
		{128, []call{{acks: 128}}},
		{129, []call{{acks: 128, alone: true}, {acks: 1, alone: true}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			require.Equal(t, make([]round.AckState, tt.rows), (<-f.ack(slices.Repeat([]string{"g"}, tt.rows)...)).states)
			require.Equal(t, tt.want, f.calls)
		})
	}
}

func TestAnAckThatGetsNoRoundInTimeChangesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		var releases []func()
		for _, class := range slices.Repeat([]limits.Class{limits.ClassPush, limits.ClassPop}, 3) {
			release, err := f.gate.Acquire(t.Context(), class)
			require.NoError(t, err)
			releases = append(releases, release)
		}
		require.ErrorIs(t, (<-f.ack("g")).err, limits.ErrOverloaded)
		for _, release := range releases {
			release()
		}
		time.Sleep(time.Minute)
		require.Empty(t, f.calls)
	})
}
