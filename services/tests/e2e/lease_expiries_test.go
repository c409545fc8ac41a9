package e2e_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestALeaseThatKeepsExpiringIsReported(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]string{"by default": `{}`, "before maxDeliveries": `{"maxDeliveries":10}`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := harness.StartOne(t)
			const q = "exports"
			b.Configure(t, q, options)
			ids := b.PushTogether(t, q, "p", 2)
			pop := func() harness.Popped { return b.PopPartition(t, q, "p", "consumerGroup=g&batch=10") }
			stuck := func() []any { return b.Get(t, groupPath("g", "queues", q, "stuck")).Object(t)["partitions"].([]any) }
			for range 3 { // redeliveries that are no expiries
				b.AckOK(t, "g", pop().Acks("retry")[0])
			}
			for range 3 {
				pop()
				require.Empty(t, stuck())
				b.DB.ExpireLeases(t, q)
			}
			require.Len(t, stuck(), 1, "the third lease has expired")

			held := pop()
			row := stuck()[0].(map[string]any)
			require.Equal(t, []any{"expiring", ids[0], 7.0, nil}, []any{row["state"], row["transactionId"], row["attempts"], row["until"]})
			require.Contains(t, row["lastError"], "expired 3 times")
			require.NotNil(t, row["since"])
			require.Contains(t, b.Get(t, groupPath("g", "queues", q, "cursors")).String(), `"leaseExpiries": 3`)
			report := freshFindings(t, b.Client, "maxLagMs=0")
			require.Equal(t, []string{"expiring " + q}, report.kinds("groups"))
			require.Equal(t, "error", report.Status)
			series := fmt.Sprintf(`queen_consumer_group_expiring_partitions{group="g",queue=%q} 1`, q)
			harness.Eventually(t, time.Minute, "the metric shows it", func() bool {
				return strings.Contains(string(b.Get(t, "/metrics/prometheus").Body), series)
			})

			b.AckOK(t, "g", held.Acks("completed")[0])
			require.Empty(t, stuck(), "progress ends it")
			b.DB.ExpireLeases(t, q)
			pop()
			b.DB.ExpireLeases(t, q)
			require.Empty(t, stuck(), "the next message starts anew")
		})
	}
}
