package e2e_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestMaxDeliveriesFindsTheMessageThatKillsItsConsumer(t *testing.T) {
	t.Parallel()
	for name, path := range map[string]func(q string) string{
		"partition": func(q string) string { return harness.PopPartitionPath(q, "p", "consumerGroup=g") },
		"labels":    func(q string) string { return "/api/v1/pop?consumerGroup=g&partitions=8&namespace=" + q },
		// The hot list does not notice a lease that the test expires, so these leases run out.
		"queue": func(q string) string { return harness.PopPath(q, "consumerGroup=g&leaseSeconds=1&wait=true") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.Configure(t, q, `{"maxDeliveries":2,"namespace":"`+q+`"}`)
			ids := b.PushTogether(t, q, "p", 4)
			for _, want := range [][]string{{"0", "1", "2", "3"}, {"0"}, {"1"}, {"1"}, {"2"}, {"3"}} {
				p, err := b.TryPop(t.Context(), path(q))
				require.NoError(t, err)
				require.Equal(t, want, p.Payloads())
				if !slices.Contains(want, "1") {
					ack := p.Messages[0].Ack("completed")
					ack.LeaseID = "" // valid even if the test stalls for longer than the lease
					b.AckOK(t, "g", ack)
				} else if name != "queue" {
					b.DB.ExpireLeases(t, q)
				}
			}
			dead := b.DLQ(t, q, "")
			require.Len(t, dead, 1)
			require.Equal(t, ids[1], dead[0].TransactionID)
			require.Contains(t, dead[0].ErrorMessage, "maxDeliveries (2)")
		})
	}
}
