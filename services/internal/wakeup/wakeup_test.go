package wakeup_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/wakeup"
)

func TestAPollReadsAtItsIntervalAndOnceForAllKicksDuringARead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p, began := wakeup.NewPoll(), time.Now()
		var reads []time.Duration
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go p.Run(ctx, time.Minute, func(context.Context) time.Duration {
			reads = append(reads, time.Since(began))
			time.Sleep(2 * time.Second)
			return 0
		})
		time.Sleep(time.Minute + time.Second)
		next := p.Next()
		p.Kick()
		p.Kick()
		<-next
		require.Equal(t, 64*time.Second, time.Since(began), "the read that was under way does not count")
		<-p.Next()
		require.Equal(t, []time.Duration{time.Minute, 62 * time.Second, 2 * time.Minute}, reads)
	})
}
