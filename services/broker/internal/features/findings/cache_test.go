package findings

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
)

// slowRead counts how often a cache calls it.
type slowRead struct {
	cache *dbcall.Cache[cacheKey, any]
	takes time.Duration
	err   error
	calls int
}

func (s *slowRead) get(ctx context.Context, options Options) dbcall.Cached[any] {
	c := &checker{Options: options, began: time.Now()}
	return s.cache.Get(ctx, cacheKey{}, c.usable, func() (any, error) {
		s.calls++
		select {
		case <-time.After(s.takes):
			return s.calls, s.err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
}

func TestReportsShareAReadForATimeThatGrowsWithItsCost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		takes, reused time.Duration
		err           error
	}{
		{10 * time.Millisecond, 200 * time.Millisecond, nil},
		{5 * time.Second, 30 * time.Second, nil},
		{5 * time.Second, 30 * time.Second, errors.New("timeout")},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &slowRead{cache: newCache(), takes: c.takes, err: c.err}
			var viewers sync.WaitGroup
			for range 50 {
				viewers.Go(func() { s.get(t.Context(), Options{}) })
			}
			viewers.Wait()
			time.Sleep(c.reused - time.Millisecond)
			require.Equal(t, c.err, s.get(t.Context(), Options{}).Err)
			require.Equal(t, 1, s.calls)
			time.Sleep(time.Millisecond)
			require.Equal(t, 2, s.get(t.Context(), Options{}).Value)
			require.Equal(t, 3, s.get(t.Context(), Options{Fresh: true}).Value)
		})
	}
}

func TestARequestThatEndsDoesNotFailTheOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &slowRead{cache: newCache(), takes: time.Minute}
		reader, cancelReader := context.WithCancel(t.Context())
		go s.get(reader, Options{})
		synctest.Wait()
		waiter, cancelWaiter := context.WithTimeout(t.Context(), time.Second)
		defer cancelWaiter()
		require.ErrorIs(t, s.get(waiter, Options{}).Err, context.DeadlineExceeded)
		cancelReader()
		require.NoError(t, s.get(t.Context(), Options{}).Err)
	})
}
