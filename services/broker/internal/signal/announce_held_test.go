package signal_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/signal"
)

// unblocker records the time of each Unblock.
type unblocker struct {
	waker
	at chan time.Time
}

func (u unblocker) Unblock(uuid.UUID, string, string, string) { u.at <- time.Now() }

func TestAHoldWakesPopsOnlyWhenAShortWaitEnds(t *testing.T) {
	t.Parallel()
	for wait, timed := range map[time.Duration]bool{0: true, 10 * time.Second: true, 10*time.Second + 1: false, signal.NoEnd: false} {
		synctest.Test(t, func(t *testing.T) {
			c := &calls{}
			a, u := full(c), unblocker{waker{c}, make(chan time.Time, 1)}
			a.Waker = u
			began := time.Now()
			a.Held(tenant, partition, "g", "q", "p", wait)
			time.Sleep(time.Minute)
			require.Equal(t, []string{"hot hold q/p of g " + wait.String(), "peers held q/p of g " + wait.String()}, c.take())
			require.Equal(t, timed, len(u.at) == 1, wait)
			if timed {
				require.Equal(t, wait, (<-u.at).Sub(began))
			}
		})
	}
}
