package e2e_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestWildcardPopCreatesTheQueueAndTheOthersDoNot(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.RequireNone(t, harness.PopPath(q+".eu.x", ""))
	var namespace, task string
	var lease int
	b.DB.Row(t, `SELECT namespace, task, lease_time FROM queen.queues WHERE name = $1`, []any{q + ".eu.x"}, []any{&namespace, &task, &lease})
	require.Equal(t, []any{q, "eu", 60}, []any{namespace, task, lease})
	b.RequireNone(t, harness.PopPath(q+"-g", "consumerGroup=g"))
	require.True(t, b.DB.HasQueue(t, q+"-g"))

	b.RequireNone(t, harness.PopPartitionPath(q+"-single", "p", "consumerGroup=g"))
	require.False(t, b.DB.HasQueue(t, q+"-single"))
	b.RequireNone(t, "/api/v1/pop?namespace="+q+"-ns&task=t&consumerGroup=g")
	require.False(t, b.DB.HasQueue(t, q+"-ns"))
}

func TestDiscoveryServesEveryMatchingQueue(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for _, name := range []string{q + ".mail.a", q + ".mail.b", q + ".sms.c"} {
		b.PushQueued(t, harness.Item{Queue: name, Payload: name})
	}
	elsewhere := q + "x.mail.d"
	b.PushQueued(t, harness.Item{Queue: elsewhere, Payload: elsewhere})
	all := func(query string) []string {
		t.Helper()
		p := b.Discover(t, query+"&batch=100&partitions=10")
		if p.Status == http.StatusOK {
			require.Empty(t, p.Queue, "discovery names no queue")
		}
		return p.Payloads()
	}
	quote := func(names ...string) []string {
		for i := range names {
			names[i] = `"` + names[i] + `"`
		}
		return names
	}
	require.ElementsMatch(t, quote(q+".mail.a", q+".mail.b", q+".sms.c"), all("consumerGroup=g1&namespace="+q))
	require.ElementsMatch(t, quote(q+".mail.a", q+".mail.b"), all("consumerGroup=g2&task=mail&namespace="+q))
	require.Empty(t, all("consumerGroup=g3&task=other&namespace="+q))
	require.Empty(t, all("consumerGroup=g4&namespace="+q[:len(q)-1]), "labels match as a whole")
	require.ElementsMatch(t, quote(q+".mail.a", q+".mail.b", q+".sms.c"), all("namespace="+q))
}

func TestDiscoveryByTaskAlone(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushQueued(t, harness.Item{Queue: "one." + q + ".x", Payload: 1}, harness.Item{Queue: "two." + q, Payload: 2},
		harness.Item{Queue: q + ".three", Payload: 3})
	require.ElementsMatch(t, []string{"1", "2"}, b.Discover(t, "partitions=5&task="+q).Payloads())
}

func TestDiscoveryUsesLabelsOfConfigure(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushQueued(t, harness.Item{Queue: q + ".a.b", Payload: 1})
	b.Configure(t, q+".a.b", `{}`) // a full replace empties the labels
	b.RequireNone(t, "/api/v1/pop?namespace="+q)
	b.Configure(t, q+".a.b", `{"namespace":"`+q+`-ns","task":"tt"}`)
	require.Equal(t, []string{"1"}, b.Discover(t, "task=tt&namespace="+q+"-ns").Payloads())
}

func TestDiscoveryIgnoresQueryLabelsElsewhere(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushEach(t, q, "", 1)
	require.Len(t, b.Pop(t, q, "namespace=other&task=other").Messages, 1)
}
