package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSidecarRowsThatFallDueWithinAQuarterOfTheWindowShareAStep(t *testing.T) {
	t.Parallel()
	for window, delay := range map[time.Duration]time.Duration{15 * time.Minute: 225 * time.Second, time.Hour: 15 * time.Minute} {
		bubbleCase(t, window.String(), Config{}, func(t *testing.T, b *fixture) {
			p := b.addPartitions(b.queue(fakeQueue{txns: window}), 1, 0, 0)[0]
			for at := time.Duration(0); at < window; at += time.Second { // one falls due each second, the first just before the start
				p.txns = append(p.txns, ago(1, window+time.Millisecond-at)...)
			}
			second := 2*delay + b.cfg.Interval
			b.run(second + time.Second)
			require.Equal(t, []time.Duration{delay, second}, since(b.began, b.db.named("TxnsStep")))
			require.Len(t, p.txns, int((window-second)/time.Second)-1, "a step deletes all that are due")
		})
	}
}

func TestASinglePassDoesNotDelayTheSidecarPurge(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		p := b.addPartitions(b.queue(fakeQueue{txns: time.Hour}), 1, 0, 0)[0]
		p.txns = ago(1, time.Hour+time.Second)
		forecast, err := b.DryRun(t.Context())
		require.NoError(t, err)
		require.Len(t, forecast.Queues, 1)
		require.EqualValues(t, 1, forecast.Queues[0].SidecarRows)
		b.once()
		require.Empty(t, p.txns)
	})
}
