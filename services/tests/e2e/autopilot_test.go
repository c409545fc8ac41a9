package e2e_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// autopilot has a long lease, so that no test is slow enough to get a smaller batch.
const autopilot = "consumerGroup=g&autopilot=true&leaseSeconds=600"

// pushSpread pushes the same number of messages to each of n partitions.
func pushSpread(t *testing.T, b *harness.Broker, q string, n, each int) {
	t.Helper()
	var items []harness.Item
	for _, partition := range partitions(n) {
		for i := range each {
			items = append(items, harness.Item{Queue: q, Partition: partition, Payload: i})
		}
	}
	b.PushQueued(t, items...)
}

func TestAutopilotChoosesOnlyWhatIsOmitted(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	for name, c := range map[string]struct {
		partitions, each  int
		query             string
		messages, claimed int
		chosen            any
	}{
		"many partitions":   {300, 1, "", 100, 100, object{"partitions": 100.0, "batch": 100.0}},
		"a long poll":       {300, 1, "&wait=true", 100, 100, object{"partitions": 100.0, "batch": 100.0}},
		"autoAck":           {300, 1, "&autoAck=true", 100, 100, object{"partitions": 100.0, "batch": 100.0}},
		"deep partitions":   {3, 250, "", 100, 1, object{"partitions": 100.0, "batch": 100.0}},
		"batch of 0":        {1, 250, "&batch=0", 100, 1, object{"partitions": 100.0, "batch": 100.0}},
		"a small batch":     {30, 1, "&batch=7", 7, 7, object{"partitions": 7.0, "batch": 7.0}},
		"a large batch":     {300, 1, "&batch=250", 250, 250, object{"partitions": 250.0, "batch": 250.0}},
		"one partition":     {30, 2, "&partitions=1", 2, 1, object{"partitions": 1.0, "batch": 100.0}},
		"any partitions":    {30, 1, "&partitions=0", 30, 30, object{"partitions": 1000.0, "batch": 100.0}},
		"both limits given": {30, 2, "&batch=5&partitions=2", 4, 2, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := queueName(t)
			pushSpread(t, b, q, c.partitions, c.each)
			p := b.Pop(t, q, autopilot+c.query)
			require.Len(t, p.Messages, c.messages)
			require.Equal(t, c.claimed, p.PartitionsClaimed)
			require.Equal(t, c.chosen, p.Object(t)["autopilot"])
			requireGroupedInOrder(t, p)
		})
	}
}

func TestAutopilotIsIgnoredOutsideAGroupsPopOfAQueue(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t), queueName(t)
	b.Configure(t, q, fmt.Sprintf(`{"namespace":%q}`, q))
	pushSpread(t, b, q, 3, 150)
	b.AckOK(t, "stored", b.Pop(t, q, "consumerGroup=stored&conflation=true&partitions=1").Acks("completed")...)
	for path, want := range map[string]int{
		harness.PopPath(q, "autopilot=true"):                                     150,
		harness.PopPath(q, "autopilot=false&consumerGroup=a"):                    150,
		harness.PopPartitionPath(q, "part-00", "autopilot=true&consumerGroup=b"): 150,
		"/api/v1/pop?autopilot=true&consumerGroup=c&namespace=" + q:              150,
		harness.PopPath(q, "autopilot=true&consumerGroup=d&conflation=true"):     3,
		harness.PopPath(q, "autopilot=true&consumerGroup=stored"):                2,
	} {
		p, err := b.TryPop(t.Context(), path)
		require.NoError(t, err)
		require.Len(t, p.Messages, want, path)
		require.NotContains(t, p.Object(t), "autopilot", path)
	}
	b.Pop(t, q+"-empty", autopilot).RequireEmpty(t)
}

func TestAutopilotSharesPartitionsAmongWaitingPops(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t), queueName(t)
	b.Configure(t, q, `{}`)
	ctx, hangUp := context.WithCancel(t.Context())
	defer hangUp()
	for range 4 {
		park(ctx, b, harness.PopPath(q, autopilot+"&wait=true&timeout=50000"))
	}
	harness.Eventually(t, time.Minute, "all are parked and the hot list serves them", func() bool {
		return b.Metric(t, "queen_pop_parked") == 4 && b.Metric(t, "queen_hotlist_rings") == 1
	})
	pushSpread(t, b, q, 80, 1) // one batch could hold them all
	harness.Eventually(t, 20*time.Second, "several pops are served", func() bool { return b.Metric(t, "queen_pop_parked") <= 2 })
}

func TestAutopilotDrainsManyPartitionsThroughTwoBrokers(t *testing.T) {
	t.Parallel()
	first, q := harness.StartOne(t), queueName(t)
	brokers := []*harness.Broker{first, first.Sibling(t)}
	const total = 2000
	pushSpread(t, first, q, total, 1)
	seen, pops := make(map[string]bool), 0
	for ; len(seen) < total; pops++ {
		p := brokers[pops%2].Pop(t, q, autopilot+"&wait=true&timeout=200")
		for _, m := range p.Messages {
			require.False(t, seen[m.ID], "delivered twice")
			seen[m.ID] = true
		}
		if len(p.Messages) > 0 {
			brokers[(pops+1)%2].AckOK(t, "g", p.Acks("completed")...)
		}
		require.Less(t, pops, total/10)
	}
}

func TestAutopilotGivesASlowGroupLessUntilItIsFastAgain(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t), queueName(t)
	b.Configure(t, q, `{"leaseTime":4}`)
	pushSpread(t, b, q, 300, 1)
	const query = "consumerGroup=g&autopilot=true&wait=true&timeout=30000"
	batch := func(p harness.Popped) any { return p.Object(t)["autopilot"].(object)["batch"] }
	require.Len(t, b.Pop(t, q, query).Messages, 100)
	// No batch is acknowledged, so these pops end up waiting for leases to expire.
	harness.Eventually(t, time.Minute, "the batch is one message", func() bool {
		p := b.Pop(t, q, query)
		return batch(p) == 1.0 && len(p.Messages) == 1
	})
	harness.Eventually(t, time.Minute, "the batch grows", func() bool {
		b.PushEach(t, q, "more", 1)
		p := b.Pop(t, q, query)
		b.Ack(t, "g", p.Acks("completed")...)
		return batch(p) != 1.0
	})
}
