package webhooks

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPopsAreAsLargeAsCanBeSentSoon(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		latency                 time.Duration
		backlog, requests, want int // the backlog of each partition
		filtered                bool
	}{
		"short partitions fill every place":         {latency: 2 * time.Second, backlog: 1, requests: 500, want: 500},
		"a slow endpoint gets little of a long one": {latency: 2 * time.Second, backlog: 9999, requests: 500, want: 2},
		"a fast endpoint gets much of a long one":   {latency: time.Millisecond, backlog: 9999, requests: 500, want: 500},
		"filtered messages need no request":         {backlog: 9999, requests: 1, filtered: true, want: maxPopSize},
	} {
		d := demand{latency: c.latency}
		var size int
		for range 20 {
			size, _ = d.popSize(c.requests)
			var batches []*batch
			for messages := range slices.Chunk(slices.Repeat([]message{{filtered: c.filtered}}, size), c.backlog) {
				batches = append(batches, &batch{messages: messages})
			}
			d.record(batches)
		}
		require.Equal(t, c.want, size, name)
	}
}

func TestPrefetchEndsWhenTheEndpointHangs(t *testing.T) {
	t.Parallel()
	var d demand
	now := time.Now()
	for range 1000 {
		now = now.Add(time.Millisecond)
		d.responded(now, time.Millisecond, true)
	}
	require.InDelta(t, 100, d.prefetch(now), 1)
	require.Less(t, d.prefetch(now.Add(sendWithin)), 1.0)
}
