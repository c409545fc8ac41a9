package forwarding_test

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// sized returns n messages whose JSON texts have that size and hardly compress.
func sized(q string, n, size int) []harness.Item {
	out := items(q, 0, n)
	for i := range out {
		random := make([]byte, size)
		_, _ = rand.Read(random)
		out[i].Payload = base64.StdEncoding.EncodeToString(random)[:size-len(`""`)]
	}
	return out
}

// routes is forwards if the reason is empty, and otherwise serves.
func (c *cluster) routes(t *testing.T, call, reason string, do func()) {
	t.Helper()
	if reason == "" {
		c.forwards(t, call, do)
	} else {
		c.serves(t, call, reason, do)
	}
}

func TestOnlySmallPushesAreForwarded(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	for _, row := range []struct {
		messages, size int
		reason         string
	}{
		{64, 10, ""}, {65, 10, "large"},
		{1, 64 << 10, ""}, {1, 64<<10 + 1, "large"},
		{2, 32 << 10, ""}, {2, 32<<10 + 1, "large"},
	} {
		t.Logf("%+v", row)
		q := c.queue(t, `{}`)
		c.routes(t, push, row.reason, func() { c.entry.PushQueued(t, sized(q, row.messages, row.size)...) })
		require.Len(t, c.stored(t, q), row.messages)
	}
}

func TestOnlySmallClaimsAreForwarded(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	for messages, reason := range map[int]string{30: "", 50: "large"} {
		q := c.queue(t, `{}`)
		var ids []string
		for _, item := range sized(q, messages, 32<<10) {
			ids = append(ids, c.entry.PushQueued(t, item)...)
		}
		c.routes(t, claim, reason, func() {
			popped := c.startPop(t.Context(), q, "")(t)
			require.Equal(t, ids, popped.IDs(), "the limit does not shorten a batch")
			require.Equal(t, 1, popped.Messages[0].DeliveryAttempt)
		})
	}
}

func TestSomeKindsOfPopStayLocal(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	for _, row := range []struct{ path, options string }{
		{"/queue/%s/partition/p?", ""},
		{"?namespace=%s&", ""},
		{"/queue/%s?autoAck=true&", ""},
		{"/queue/%s?wait=true&", `,"minPopWaitTime":10`},
	} {
		t.Log(row)
		q := c.preferred.PreferredQueue(t, c.entry.Client)
		c.entry.Configure(t, q, fmt.Sprintf(`{"namespace":%q%s}`, q, row.options))
		c.push(t, q, 0, 2)
		c.serves(t, claim, "ineligible", func() {
			popped, err := c.entry.TryPop(t.Context(), "/api/v1/pop"+fmt.Sprintf(row.path, q)+group)
			require.NoError(t, err)
			c.complete(t, q, popped, 0, 2)
		})
	}
	require.Zero(t, c.entry.Forwarded(t, claim))
}

func TestAPushToSeveralQueuesGoesToEachPreferredBroker(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{Brokers: 3})
	var queues []string
	for _, b := range c.brokers {
		queues = append(queues, b.PreferredQueue(t, c.entry.Client))
	}
	var batch []harness.Item
	for n := range 9 {
		batch = append(batch, harness.Item{Queue: queues[n%3], Partition: "p", TransactionID: fmt.Sprint(n), Payload: n / 3})
	}
	first := c.entry.Push(t, batch[:6]...)
	for i, r := range c.entry.Push(t, batch...) {
		if i < len(first) {
			require.Equal(t, []string{"queued", "duplicate", first[i].MessageID}, []string{first[i].Status, r.Status, r.MessageID})
		} else {
			require.Equal(t, "queued", r.Status)
		}
	}
	for _, q := range queues {
		require.Equal(t, numbers(0, 3), c.stored(t, q))
	}
	require.Equal(t, []float64{2, 2, 2},
		[]float64{c.preferred.Received(t, push), c.entry.ServedLocally(t, push, "preferred"), c.brokers[2].Received(t, push)})
}

func TestSettingsThatPreventForwarding(t *testing.T) {
	t.Parallel()
	off := []string{"QUEEN_FORWARDING=0"}
	for name, row := range map[string]struct {
		preferred, entry []string
		reason           string
	}{
		"off here":        {nil, off, "off"},
		"off on the peer": {off, nil, "incompatible"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := launch(t, harness.Setup{}, row.preferred, row.entry)
			c.awaitLocal(t, row.reason)
			q := c.queue(t, `{}`)
			c.serves(t, push, row.reason, func() { c.entry.PushQueued(t, items(q, 0, 2)...) })
			c.serves(t, claim, row.reason, func() { c.complete(t, q, c.entry.Pop(t, q, group), 0, 2) })
			require.Zero(t, c.preferred.Received(t, push)+c.preferred.Received(t, claim)+c.entry.Metric(t, "queen_forwarding_peers"))
		})
	}
}

// awaitLocal waits until entry has found the reason not to forward.
func (c *cluster) awaitLocal(t *testing.T, reason string) {
	t.Helper()
	q, before := c.queue(t, `{}`), c.entry.ServedLocally(t, push, reason)
	harness.Eventually(t, timeout, "a push is local as "+reason, func() bool {
		c.entry.PushQueued(t, items(q, 0, 1)...)
		return c.entry.ServedLocally(t, push, reason) > before
	})
}

func TestAForwardedMessageCountsOnce(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{})
	q := c.queue(t, `{"maxSize":10}`)
	c.push(t, q, 0, 6)
	c.push(t, q, 6, 9)
	c.push(t, q, 9, 10)
	require.Len(t, c.pop(t, q, "").Messages, 10)
	for name, want := range map[string]float64{"push_requests": 3, "push_messages": 10, "pop_requests": 1, "pop_messages": 10} {
		name = "queen_process_" + name + "_total"
		require.Equal(t, []float64{want, 0}, []float64{c.entry.Metric(t, name), c.preferred.Metric(t, name)}, name)
	}

	// The limit is soft, so this message may be stored, but its repeats are duplicates.
	probe := fmt.Sprintf(`{"items":[{"queue":%q,"transactionId":"probe","payload":0}]}`, q)
	for _, b := range slices.Backward(c.brokers) {
		var response harness.Response
		harness.Eventually(t, timeout, "the queue is full", func() bool {
			response = b.Post(t, "/api/v1/push", probe)
			return response.Status == http.StatusTooManyRequests
		})
		require.Regexp(t, `has 1[01] pending or delayed messages`, response.Object(t)["detail"])
		require.Equal(t, 1.0, b.Metric(t, "queen_queue_full_rejections_total"))
	}
}

func TestATraceContinuesOnThePreferredBroker(t *testing.T) {
	t.Parallel()
	collector := harness.StartCollector(t)
	env := append(collector.Env(), "OTEL_TRACES_SAMPLER=parentbased_traceidratio", "OTEL_TRACES_SAMPLER_ARG=0")
	c := launch(t, harness.Setup{Env: env}, []string{"OTEL_SERVICE_NAME=preferred"}, []string{"OTEL_SERVICE_NAME=entry"})
	c.heal(t)
	q := c.queue(t, `{}`)
	for i, row := range []struct{ call, method, path, body string }{
		{push, http.MethodPost, "/api/v1/push", `{"items":[{"queue":"` + q + `","payload":0}]}`},
		{claim, http.MethodGet, harness.PopPath(q, group), ""},
	} {
		trace := fmt.Sprintf("%032x", i+1)
		c.forwards(t, row.call, func() {
			_, err := c.entry.Call(t.Context(), row.method, row.path, []byte(row.body), "traceparent", "00-"+trace+"-00f067aa0ba902b7-01")
			require.NoError(t, err)
		})
		hop := collector.Await(t, "the forwarded "+row.call, func(s harness.Span) bool {
			return s.Trace == trace && s.Service == "preferred" && s.Name == "forwarded "+row.call
		})
		collector.Await(t, "its parent", func(s harness.Span) bool { return s.ID == hop.Parent && s.Service == "entry" })
		collector.Await(t, "its database call", func(s harness.Span) bool {
			return s.Trace == trace && s.Service == "preferred" && s.Attributes["db.query.text"] != ""
		})
	}
}
