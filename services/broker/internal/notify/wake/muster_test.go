package wake_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/notify/wake"
)

func TestAMusterEndsWhenEnoughAreIdle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h, mine, began := wake.NewHub(), topic("q", "", "a"), time.Now()
		defer h.Close()
		go func() {
			time.Sleep(time.Millisecond)
			idle(h, mine).Close() // the class outlives its last waiter
			register(h, 2, topic("q", "", "b"))
			idle(h, mine)
			time.Sleep(time.Millisecond)
			idle(h, mine)
		}()
		require.True(t, h.Muster(mine, 2, time.Second))
		require.True(t, h.Muster(mine, 2, time.Second))
		require.Equal(t, 2*time.Millisecond, time.Since(began))
		h.Found(mine)
		require.False(t, h.Muster(mine, 2, time.Second), "one of them is looking")
	})
}
