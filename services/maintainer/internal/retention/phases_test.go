package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSidecarRowsThatFallDueWithinTheDelayShareAStep(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		p := b.addPartitions(b.queue(fakeQueue{txns: time.Hour}), 1, 0, 0)[0]
		for i := range 100 { // one falls due each second, the first just before the start
			p.txns = append(p.txns, ago(1, time.Hour+time.Millisecond-time.Duration(i)*time.Second)...)
		}
		b.run(69 * time.Second)
		require.Equal(t, []time.Duration{30 * time.Second, 65 * time.Second}, since(b.began, b.db.named("TxnsStep")))
		require.Len(t, p.txns, 100-66, "a step deletes all that are due")
	})
}

func TestASingleCycleDoesNotDelayTheSidecarPurge(t *testing.T) {
	bubble(t, Config{}, func(t *testing.T, b *fixture) {
		p := b.addPartitions(b.queue(fakeQueue{txns: time.Hour}), 1, 0, 0)[0]
		p.txns = ago(1, time.Hour+time.Second)
		forecast, err := b.DryRun(t.Context())
		require.NoError(t, err)
		require.Len(t, forecast.Queues, 1)
		require.EqualValues(t, 1, forecast.Queues[0].SidecarRows)
		_, err = b.Once(t.Context())
		require.NoError(t, err)
		require.Empty(t, p.txns)
	})
}
