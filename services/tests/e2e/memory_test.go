package e2e_test

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	// smallPodMemory is the result of the chart's memory formula for the settings of startSmallPod,
	// with empty ephemeral queues.
	smallPodMemory = 432 << 20

	responseMemory = `queen_pop_memory_bytes{budget="responses"}`
	segmentMemory  = `queen_pop_memory_bytes{budget="segments"}`
)

func startSmallPod(t *testing.T) *harness.Broker {
	t.Helper()
	return harness.StartSetup(t, harness.Setup{Brokers: 1, Ops: true, Env: []string{
		"QUEEN_DEDUP_CACHE_MB=64", "QUEEN_ACK_REGISTRY_MB=16", "QUEEN_SEGMENT_CACHE_MB=16",
		"QUEEN_MAX_INFLIGHT_BYTES=67108864", "QUEEN_MAX_PARKED_POPS=1024", "QUEEN_EPHEMERAL_REQUIRE_GRANT=false", harness.AllowReceivers,
	}}).Broker
}

// incompressible returns n bytes of text that barely compress.
func incompressible(n int) string {
	raw := make([]byte, n/4*3)
	_, _ = rand.Read(raw)
	return base64.StdEncoding.EncodeToString(raw)
}

func pushPayloads(t *testing.T, b *harness.Broker, queue string, n int, payload func() string) {
	t.Helper()
	items := make([]harness.Item, n)
	for i := range items {
		items[i] = harness.Item{Queue: queue, Partition: "p", Payload: payload()}
	}
	b.PushQueued(t, items...)
}

// popWithoutReading sends a pop and reads only the response headers.
func popWithoutReading(t *testing.T, b *harness.Broker, path string) *rawConn {
	t.Helper()
	c := dial(t, b)
	require.NoError(t, c.Conn.(*net.TCPConn).SetReadBuffer(64<<10))
	c.send(t, "GET "+path+" HTTP/1.1\nHost: localhost\n\n")
	require.Contains(t, c.head(t), "HTTP/1.1 200")
	return c
}

func requirePopMemoryFree(t *testing.T, b *harness.Broker) {
	t.Helper()
	harness.Eventually(t, 30*time.Second, "pops hold no memory", func() bool {
		return b.Metric(t, responseMemory)+b.Metric(t, segmentMemory) == 0
	})
}

func TestStalledConsumersStayWithinTheBudgetAndBlockNoOtherPop(t *testing.T) {
	t.Parallel()
	b, q := startSmallPod(t), queueName(t)
	pushPayloads(t, b, q, 170, func() string { return strings.Repeat("x", 100_000) })
	var stalled []*rawConn
	for g := range 8 { // twice the budget, if each got a full response
		stalled = append(stalled, popWithoutReading(t, b, harness.PopPath(q, fmt.Sprintf("batch=200&consumerGroup=g%d", g))))
	}
	require.InDelta(t, 48<<20, b.Metric(t, responseMemory), 24<<20)

	b.PushTogether(t, q+"-small", "p", 100)
	small := b.Pop(t, q+"-small", "batch=100")
	require.Equal(t, numbers(0, 100), small.Payloads())
	b.AckOK(t, "", small.Acks("completed")...)

	// A message larger than the pop's memory reservation makes the claim start again, but does not
	// count as a delivery attempt.
	large := incompressible(1 << 20)
	for route, path := range map[string]string{
		"wildcard": harness.PopPath(q+"-wildcard", "consumerGroup=g"),
		"specific": harness.PopPartitionPath(q+"-specific", "p", "consumerGroup=g&autoAck=true"),
		"discover": "/api/v1/pop?consumerGroup=g&namespace=discover",
	} {
		b.Configure(t, q+"-"+route, fmt.Sprintf(`{"namespace":%q}`, route))
		pushPayloads(t, b, q+"-"+route, 1, func() string { return large })
		p, err := b.TryPop(t.Context(), path)
		require.NoError(t, err)
		require.Len(t, p.Messages, 1, route)
		require.Len(t, p.Messages[0].Data, len(large)+2)
		require.Equal(t, 1, p.Messages[0].DeliveryAttempt)
		require.Positive(t, b.Metric(t, fmt.Sprintf(`queen_pop_claims_total{outcome="refused",route=%q}`, route)))
	}

	for _, c := range stalled {
		require.NoError(t, c.Close())
	}
	requirePopMemoryFree(t, b)
	require.Len(t, b.Pop(t, q, "batch=200&consumerGroup=last").Messages, 166, "16 MiB")
}

func TestParkedPopsGiveTheirMemoryBack(t *testing.T) {
	t.Parallel()
	b, q := startSmallPod(t), queueName(t)
	b.Configure(t, q, `{}`)
	const groups = 6
	var waiting []*parked
	var leased []harness.Popped
	for g := range groups {
		waiting = append(waiting, park(t.Context(), b, harness.PopPath(q, fmt.Sprintf("wait=true&timeout=60000&batch=5&consumerGroup=g%d", g))))
	}
	awaitParked(t, b, groups)
	requirePopMemoryFree(t, b)
	pushPayloads(t, b, q, 10, func() string { return incompressible(200_000) })
	for g, w := range waiting {
		// The group's next pop waits for this lease to end.
		leased = append(leased, w.wait(t))
		waiting[g] = park(t.Context(), b, harness.PopPath(q, "wait=true&timeout=60000&batch=5&consumerGroup="+leased[g].ConsumerGroup))
	}
	awaitParked(t, b, groups)
	for g, w := range waiting {
		b.AckOK(t, leased[g].ConsumerGroup, leased[g].Acks("completed")...)
		require.EqualValues(t, len(leased[g].Messages), w.wait(t).Messages[0].Offset)
	}
	requirePopMemoryFree(t, b)
}

// tinyItems returns n push items as JSON, spread over some partitions.
func tinyItems(queue string, n, partitions int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, `,{"queue":%q,"partition":"%x","payload":1}`, queue, i%partitions)
	}
	return text.String()[1:]
}

func TestPushToMorePartitionsThanAreWrittenAtOnceStoresAll(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	const partitions = 1100
	a := b.Post(t, "/api/v1/push", `{"items":[`+tinyItems(q, partitions, partitions)+`]}`)
	require.Equal(t, http.StatusCreated, a.Status, a)
	require.Equal(t, partitions, strings.Count(string(a.Body), `"queued"`))
}

func TestPeakMemoryOfASmallPodStaysWithinTheFormula(t *testing.T) {
	longtest.Skip(t)
	if harness.Race() {
		t.Skip("the race detector needs memory of its own")
	}
	b, q := startSmallPod(t), "q"
	// call requires one of the given statuses and discards the response.
	call := func(method, path, body string, statuses ...int) {
		req, err := http.NewRequestWithContext(t.Context(), method, b.URL+path, strings.NewReader(body))
		if err != nil {
			t.Error(err)
			return
		}
		identify(b, req)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = res.Body.Close() }()
		_, _ = io.Copy(io.Discard, res.Body)
		assert.Contains(t, statuses, res.StatusCode, path)
	}
	together := func(what string, n int, do func(i int)) {
		var all sync.WaitGroup
		for i := range n {
			all.Go(func() { do(i) })
		}
		all.Wait()
		t.Logf("%s: %d MiB", what, b.PeakMemory(t)>>20)
		require.Less(t, b.PeakMemory(t), int64(smallPodMemory), what)
	}

	million := `{"items":[` + tinyItems(q, 1_000_000, 1) + `]}`
	together("a million items", 3, func(int) { call(http.MethodPost, "/api/v1/push", million, http.StatusRequestEntityTooLarge) })
	items := tinyItems(q, 100_000, 500)
	together("pushes that fit", 3, func(int) {
		call(http.MethodPost, "/api/v1/push", `{"items":[`+items+`]}`, http.StatusCreated, http.StatusTooManyRequests)
	})
	together("transactions that fit", 2, func(int) {
		call(http.MethodPost, "/api/v1/transaction", `{"operations":[{"type":"push","items":[`+items+`]}]}`, http.StatusOK, http.StatusTooManyRequests)
	})
	for queue, payload := range map[string]func() string{
		"incompressible": func() string { return incompressible(100_000) },
		"compressible":   func() string { return strings.Repeat("x", 100_000) },
	} {
		pushPayloads(t, b, queue, 400, payload)
		together("200 groups of "+queue+" messages", 200, func(g int) {
			call(http.MethodGet, harness.PopPath(queue, fmt.Sprintf("batch=200&consumerGroup=g%d", g)), "", http.StatusOK, http.StatusTooManyRequests)
		})
	}
}
