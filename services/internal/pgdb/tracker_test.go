package pgdb

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
)

func primaryOn(instance string, timeline uint64) *serverState {
	return &serverState{identity: identity{instance: instance, role: rolePrimary}, cluster: "one", timeline: timeline}
}

func TestFormerPrimaryIsRejectedWhileItsSuccessorMayReturn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tr := newTracker()
		require.NoError(t, tr.record(primaryOn("new", 2), tr.settled()))

		time.Sleep(replacedWait - time.Millisecond)
		require.ErrorIs(t, tr.record(primaryOn("old", 1), tr.settled()), errReplaced)
		restored := primaryOn("restored", 1)
		restored.cluster = "another"
		require.NoError(t, tr.admit(restored))

		time.Sleep(time.Millisecond)
		require.ErrorIs(t, tr.record(primaryOn("old", 1), tr.settled()), changedError{})
		require.Equal(t, "old", tr.current().instance)
	})
}

func TestWhatWasReadBeforeAChangeIsNotUsedAfterIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tr := newTracker()
		before, early := tr.settled(), UnchangedSince(t.Context(), time.Now())
		require.NoError(t, tr.record(primaryOn("first", 1), before))
		require.NoError(t, tr.checkUnchanged(early))

		time.Sleep(time.Second)
		require.ErrorIs(t, tr.record(primaryOn("second", 1), before), changedError{})
		require.ErrorIs(t, before.sockets.Err(), context.Canceled)
		require.True(t, pgconn.SafeToRetry(tr.checkUnchanged(early)))
		require.NoError(t, tr.checkUnchanged(UnchangedSince(t.Context(), time.Now())))

		require.ErrorIs(t, tr.record(primaryOn("first", 1), before), changedError{})
		require.Equal(t, "second", tr.current().instance, "a late response of the old server changes nothing")
	})
}

func TestSearchFindsAPromotionWhileAnotherHostIsSilent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began, silent := time.Now(), make(chan struct{}, 100)
		found, err := bestOf(t.Context(), 2, func(ctx context.Context, i int) *candidate {
			if i == 0 {
				silent <- struct{}{}
				<-ctx.Done()
				return &candidate{index: i, err: ctx.Err()}
			}
			if time.Since(began) < 10*time.Second {
				return &candidate{index: i, err: ErrStandby}
			}
			return &candidate{index: i, state: primaryOn("second", 2)}
		})
		require.NoError(t, err)
		require.Equal(t, 1, found.index)
		require.Equal(t, 10*time.Second+searchGrace, time.Since(began))
		require.Len(t, silent, searchAttempts)
	})
}
