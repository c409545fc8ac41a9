package shares_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/shares"
)

func TestEachStuckKindLeavesHalfOfTheRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := shares.New(40)
		ctx, cancel := context.WithCancel(t.Context())
		held := map[string]*atomic.Int32{}
		for i, want := range []int32{21, 10, 5, 3, 1, 0} {
			kind, n := string(rune('a'+i)), new(atomic.Int32)
			held[kind] = n
			for range 60 {
				go func() {
					if s.Acquire(ctx, kind) == nil {
						n.Add(1)
					}
				}()
			}
			synctest.Wait()
			require.Equal(t, want, n.Load(), kind)
		}
		s.Release("a")
		synctest.Wait()
		require.EqualValues(t, 21, held["a"].Load(), "the place goes to a kind that has few")
		require.EqualValues(t, 2, held["e"].Load()+held["f"].Load())

		cancel()
		synctest.Wait()
		s.Release("a")
		require.NoError(t, s.Acquire(t.Context(), "g"), "those that gave up get no place")
		waits, _ := s.Waits()
		require.EqualValues(t, 6*60-40, waits)
	})
}
