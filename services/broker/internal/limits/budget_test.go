package limits_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

// A budget of this size has a reserve of 400 bytes, and treats requests of up to 100 bytes as
// small.
const size = 3200

func take(t *testing.T, b *limits.Budget, n int64) *limits.Reservation {
	t.Helper()
	h := b.Reservation()
	require.True(t, h.TryGrow(n), "%d bytes beside %d", n, b.Used())
	return &h
}

func fits(b *limits.Budget, n int64) bool {
	h := b.Reservation()
	defer h.Release()
	return h.TryGrow(n)
}

// grow starts h.Grow in the background, and returns once it has finished or is waiting.
func grow(ctx context.Context, h *limits.Reservation, n int64) <-chan error {
	done := make(chan error, 1)
	go func() { done <- h.Grow(ctx, n) }()
	synctest.Wait()
	return done
}

func TestLargeRequestsShareTheBudgetAndSmallOnesItsReserve(t *testing.T) {
	t.Parallel()
	b := limits.NewBudget(size)
	first := take(t, b, 3000)
	require.True(t, fits(b, 200))
	require.False(t, fits(b, 201))
	take(t, b, 200)
	require.False(t, fits(b, 101))
	for range 4 {
		take(t, b, 100)
	}
	require.False(t, fits(b, 1))
	first.Release()
	require.EqualValues(t, 600, b.Used())
}

func TestSmallRequestsOvertakeALargeOneWithoutStarvingIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := limits.NewBudget(size)
		first, whole := take(t, b, 200), b.Reservation()
		done := grow(t.Context(), &whole, 10*size)
		require.False(t, fits(b, 101), "large requests keep their order")
		for range 4 {
			take(t, b, 100)
		}
		require.False(t, fits(b, 1), "small requests get only the reserve while a large one waits")
		require.Empty(t, done)
		first.Release()
		require.NoError(t, <-done, "more than the budget runs alone")
		require.EqualValues(t, 10*size+400, b.Used())
	})
}

func TestGrowingReservationsDoNotDeadlock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := limits.NewBudget(size)
		one, two := take(t, b, size/2), take(t, b, size/2)
		first := grow(t.Context(), one, size)
		require.Empty(t, first)
		second := grow(t.Context(), two, size)
		require.NoError(t, <-first)
		require.Empty(t, second, "one at a time")
		one.Release()
		require.NoError(t, <-second)
	})
}

func TestNewRequestsDoNotExceedTheBudgetAheadOfGrowingOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := limits.NewBudget(size)
		holder, fresh := take(t, b, size), b.Reservation()
		admitted := grow(t.Context(), &fresh, size/2)
		grown := grow(t.Context(), holder, size+1)
		require.Empty(t, admitted, "it would take its share and then wait to grow too")
		require.NoError(t, <-grown)
		holder.Release()
		require.NoError(t, <-admitted)
	})
}

func TestGrowingReservationsDoNotWaitForAnIdleOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := limits.NewBudget(size)
		idle := b.IdleReservation()
		require.True(t, idle.TryGrow(50))
		var holds []*limits.Reservation
		for range (size+size/8)/50 - 1 {
			holds = append(holds, take(t, b, 50))
		}
		var grown []<-chan error
		for _, h := range holds {
			grown = append(grown, grow(t.Context(), h, 100))
		}
		for i, h := range holds {
			require.NoError(t, <-grown[i])
			h.Release()
		}
		idle.Release()
		take(t, b, size)
		for range 4 {
			take(t, b, 100)
		}
		require.False(t, fits(b, 1), "the released hold no longer counts as idle")
	})
}

func TestCancelledWaiterUnblocksTheNext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := limits.NewBudget(size)
		take(t, b, size/2)
		one, two := b.Reservation(), b.Reservation()
		ctx, cancel := context.WithCancel(t.Context())
		first := grow(ctx, &one, size)
		second := grow(t.Context(), &two, size/2)
		require.Equal(t, 2, b.Waiting())
		cancel()
		require.ErrorIs(t, <-first, context.Canceled)
		require.NoError(t, <-second)
		require.EqualValues(t, size, b.Used())
	})
}

func TestExtendLeavesBytesForOtherRequests(t *testing.T) {
	t.Parallel()
	b := limits.NewBudget(size)
	for _, want := range []int64{800, 600, 450} {
		h := b.Reservation()
		require.Equal(t, want, h.Extend(size))
	}
	h := b.Reservation()
	require.EqualValues(t, 200, h.Extend(200))
}

func TestAwaitRepaymentBlocksWhileOverdrawn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := limits.NewBudget(size)
		take(t, b, 1).Detach(size * 3 / 2)
		require.NoError(t, b.AwaitRepayment(t.Context()))
		take(t, b, 1).Detach(1)
		done := make(chan error, 1)
		go func() { done <- b.AwaitRepayment(t.Context()) }()
		synctest.Wait()
		require.Empty(t, done)
		h := b.Adopt(size * 3 / 2)
		h.Release()
		require.NoError(t, <-done)
		require.EqualValues(t, 1, b.Used())
	})
}
