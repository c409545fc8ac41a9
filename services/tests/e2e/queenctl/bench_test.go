package queenctl_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestBenchMeasuresAndCleansUp(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	var report struct {
		Push, EndToEnd struct {
			Seconds, PerSecond float64
			LatencyMs          struct{ P50, Max float64 }
		}
	}
	c.ok(t, "bench", "-n", "201", "--rate", "1000").into(t, &report)
	require.GreaterOrEqual(t, report.Push.Seconds, 0.2)
	require.Positive(t, report.EndToEnd.PerSecond)
	require.Positive(t, report.Push.LatencyMs.P50)
	require.GreaterOrEqual(t, report.EndToEnd.LatencyMs.Max, report.EndToEnd.LatencyMs.P50)
	require.Regexp(t, `^STAGE .*\npush .*\nend-to-end .*\n$`, c.ok(t, "bench", "-n", "1", "--size", "1048576", "-o", "table").stdout)
	require.Empty(t, c.Get(t, "/api/v1/resources/queues").Object(t)["queues"])

	c.run(t, "", "bench", "-n", "0").exits(t, 1, "--messages")
	c.run(t, "", "bench", "--size", "1048577").exits(t, 1, "--size")
	c.run(t, "", "bench", "--size", "1048576", "-n", "4097").exits(t, 1, "4.0GiB")
	c.run(t, "", "bench", "--rate", "1").exits(t, 1, "--timeout")
	c.run(t, "", "bench", "--token", "wrong").exits(t, 3)
}

func TestInterruptedBenchDeletesItsQueue(t *testing.T) {
	t.Parallel()
	c := newTenant(t)
	p := c.start(t, nil, "bench", "--rate", "100")
	harness.Eventually(t, time.Minute, "bench has pushed", func() bool {
		var list struct{ Queues []struct{ Partitions int } }
		c.Get(t, "/api/v1/resources/queues").Into(t, &list)
		return len(list.Queues) == 1 && list.Queues[0].Partitions > 0
	})
	p.interrupt(t).exits(t, 130, "of 20000 messages pushed")
	require.Empty(t, c.Get(t, "/api/v1/resources/queues").Object(t)["queues"])
}
