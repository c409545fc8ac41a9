package e2e_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestAPopClaimsUpToAThousandPartitions(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t), queueName(t)
	b.Configure(t, q, fmt.Sprintf(`{"namespace":%q,"leaseTime":600}`, q))
	limits := map[int]int{999: 999, 1001: 1000, 0: 1000}
	for asked := range limits { // these groups then pop from the hot list
		b.Pop(t, q, fmt.Sprintf("consumerGroup=listed%d", asked)).RequireEmpty(t)
	}
	harness.Eventually(t, time.Minute, "the hot list has the groups", func() bool {
		return b.Metric(t, "queen_hotlist_rings") == float64(len(limits))
	})
	pushSpread(t, b, q, 1100, 1)
	for asked, want := range limits {
		query := func(group string) string {
			return fmt.Sprintf("batch=5000&partitions=%d&consumerGroup=%s%[1]d", asked, group)
		}
		require.Len(t, b.Pop(t, q, query("listed")).Partitions(), want, "from the hot list, %d asked", asked)
		require.Len(t, b.Pop(t, q, query("searched")).Partitions(), want, "from the search of a new group, %d asked", asked)
		require.Len(t, b.Discover(t, query("labelled")+"&namespace="+q).Partitions(), want, "by label, %d asked", asked)
	}
}

func TestALeaseOfAThousandPartitionsIsRenewedAndEnded(t *testing.T) {
	t.Parallel()
	b, q := harness.StartOne(t), queueName(t)
	other := b.Sibling(t)
	pushSpread(t, b, q, 1000, 1)
	for group, end := range map[string]func(acks []harness.Ack){
		"here":      func(acks []harness.Ack) { b.AckOK(t, "here", acks...) },
		"elsewhere": func(acks []harness.Ack) { other.AckOK(t, "elsewhere", acks...) },
		"transaction": func(acks []harness.Ack) {
			var tx harness.Transaction
			for _, ack := range acks {
				ack.ConsumerGroup = "transaction"
				tx.Operations = append(tx.Operations, harness.AckOp(ack))
			}
			b.Commit(t, tx)
		},
	} {
		p := b.Pop(t, q, "batch=1000&partitions=1000&leaseSeconds=600&consumerGroup="+group)
		acks := p.Acks("completed")
		require.Len(t, acks, 1000)
		require.Equal(t, 1000, b.Extend(t, p.LeaseID, `{"seconds":700}`).Renewed, group)
		end(acks[:990])
		require.Equal(t, 10, b.Extend(t, p.LeaseID, `{"seconds":800}`).Renewed, group)
		end(acks[990:])
		require.Equal(t, 1000, harness.Value[int](t, b.DB,
			`SELECT count(*) FROM queen.log_consumers WHERE consumer_group = $1 AND committed = 0 AND worker_id IS NULL`, group))
	}
}
