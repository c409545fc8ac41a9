package admission

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
)

func TestDelayFollowsTheRequestsAtTheDatabase(t *testing.T) {
	t.Parallel()
	const most = 20 * time.Millisecond
	for name, c := range map[string]struct {
		busy, pushes, throttledPops, claims, added, peers int
		want                                              time.Duration
	}{
		"half of the limit":       {busy: 12, pushes: 6},
		"between":                 {busy: 12, pushes: 6, claims: 3, want: most / 2},
		"the limit":               {busy: 12, pushes: 12, want: most},
		"a push of 12 partitions": {busy: 12, pushes: 1, added: 11, want: most},
		"with other brokers":      {busy: 12, pushes: 4, peers: 5, want: most / 2},
		"beyond it":               {busy: 12, pushes: 100, want: most},
		"pops that are held":      {busy: 12, throttledPops: 100},
		"a limit of 0 when idle":  {want: most},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				g := newGate(t, Config{BusyRequests: c.busy}, noop.Meter{})
				var ends []func()
				keep := func(end func(), err error) {
					require.NoError(t, err)
					ends = append(ends, end)
				}
				for range c.pushes {
					keep(g.Enter(t.Context(), Push))
				}
				for range c.throttledPops {
					keep(g.Enter(t.Context(), Pop))
				}
				for range c.claims {
					keep(g.Acquire(t.Context(), Pop))
				}
				g.AddLoad(c.added)
				idle := most * time.Duration(1-min(c.busy, 1))
				require.Equal(t, idle, g.Delay(most), "a burst alone is no load")
				time.Sleep(loadSpan)
				g.SetPeerLoad(c.peers)
				require.Equal(t, c.want, g.Delay(most))
				require.Equal(t, c.pushes+c.claims+c.added, g.Load(), "a broker reports only its own requests")

				g.SetPeerLoad(0)
				g.AddLoad(-c.added)
				for _, end := range ends {
					end()
				}
				time.Sleep(loadSpan)
				require.Equal(t, idle, g.Delay(most))
			})
		})
	}
}
