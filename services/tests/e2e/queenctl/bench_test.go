package queenctl_test

import (
	"bytes"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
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

func TestBenchWithANamedQueue(t *testing.T) {
	o := withOrders(t)
	server := o.proxy(t, "/api/v1/", func(w http.ResponseWriter, r *http.Request, broker http.Handler) {
		body, _ := io.ReadAll(r.Body)
		assert.LessOrEqual(t, bytes.Count(body, []byte(`"sentAt"`)), 2)
		assert.Contains(t, []string{"", "1", "2"}, r.URL.Query().Get("batch"))
		r.Body = io.NopCloser(bytes.NewReader(body))
		broker.ServeHTTP(w, r)
	})
	o.sh("bench --queue orders --total 50 --producers 3 --consumers 2 --batch 2 --auto-create=false --yes --server "+server, 0)
	o.prints("queue depth orders -o jsonpath=.pending", "56")
	o.column("cg list", "name", "")

	o.sh("bench --queue load --auto-create=false", 1, `"load" does not exist`)
	require.NotContains(t, o.sh("bench --queue load --total 7 --payload-size 5 --skip-pop --producers 256 --batch 10000", 0).stdout, "endToEnd")
	o.prints("queue depth load -o jsonpath=.pending", "7")
	require.Len(t, o.sh("peek load -n 1 -o jsonpath=.data.text", 0).lines()[0], 5)
	o.sh("bench --queue load --total 7 --auto-delete", 1, `delete queue "load" with the 7 messages`, "--yes")
	o.prints("queue depth load -o jsonpath=.pending", "7")
	o.sh("bench --queue load --total 7 --auto-create --auto-delete --yes", 0)
	o.sh("queue configure load", 0)
	o.sh("bench --queue load --total 7 --auto-delete", 0)
	kept := o.sh("bench --total 1 --auto-delete=false -o jsonpath=.queue", 0).lines()[0]
	o.column("queue list", "name", "orders "+kept)

	for _, flag := range []string{"--producers 0", "--producers 257", "--consumers 0", "--consumers 257", "--batch 10001"} {
		o.sh("bench "+flag, 1, "must be from 1 to")
	}
}
