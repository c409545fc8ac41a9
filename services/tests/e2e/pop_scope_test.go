package e2e_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestWildcardPopCreatesTheQueueAndTheOthersDoNot(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.RequireNone(t, harness.PopPath(q, ""))
	require.True(t, b.DB.HasQueue(t, q))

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
	for i, name := range []string{q + ".mail.a", q + ".mail.b", q + ".sms", "one." + q + ".c", "two." + q} {
		b.PushQueued(t, harness.Item{Queue: name, Payload: i})
	}
	for query, want := range map[string][]string{
		"consumerGroup=g1&namespace=" + q:           numbers(0, 3),
		"consumerGroup=g2&task=mail&namespace=" + q: numbers(0, 2),
		"namespace=" + q:                            numbers(0, 3),
		"task=" + q:                                 numbers(3, 5),
	} {
		p := b.Discover(t, query+"&batch=100&partitions=10")
		require.ElementsMatch(t, want, p.Payloads(), query)
		require.Empty(t, p.Queue, "discovery names no queue")
	}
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
