package e2e_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestRetryBudget(t *testing.T) {
	t.Parallel()
	nack := func(t *testing.T, b *harness.Broker, q, status string) []result {
		t.Helper()
		p := b.Pop(t, q, "batch=1")
		require.Len(t, p.Messages, 1)
		return results(b.Ack(t, "", p.Acks(status)...))
	}
	released := []result{{success: true, released: true}}
	dead := []result{{success: true, released: true, dlq: true}}

	for _, limit := range []int{0, 2} {
		t.Run(fmt.Sprintf("limit %d dead-letters at failure %d", limit, limit+1), func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.Configure(t, q, fmt.Sprintf(`{"retryLimit":%d}`, limit))
			b.PushEach(t, q, "p", 1)
			for range limit {
				require.Equal(t, released, nack(t, b, q, "failed"))
			}
			require.Equal(t, dead, nack(t, b, q, "failed"))
			require.Equal(t, limit, b.DLQ(t, q, "")[0].RetryCount, "the retries spent")
			b.RequireNone(t, harness.PopPath(q, ""))
		})
	}
	t.Run("an unconfigured queue allows three retries", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		b.PushEach(t, q, "p", 1)
		for range 6 {
			require.Equal(t, released, nack(t, b, q, "retry"))
			require.Empty(t, b.DLQ(t, q, ""))
		}
		for range 3 {
			require.Equal(t, released, nack(t, b, q, "failed"))
		}
		require.Equal(t, dead, nack(t, b, q, "failed"))
	})
	t.Run("expiry and retry charge nothing", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		b.Configure(t, q, `{"retryLimit":2}`)
		b.PushEach(t, q, "p", 1)
		for i := range 4 {
			p := b.Pop(t, q, "")
			require.Equal(t, i+1, p.Messages[0].DeliveryAttempt)
			b.DB.ExpireLeases(t, q)
		}
		require.Empty(t, b.DLQ(t, q, ""))
		require.Equal(t, released, nack(t, b, q, "failed"))
		require.Equal(t, released, nack(t, b, q, "retry"))
		require.Equal(t, released, nack(t, b, q, "failed"))
		require.Equal(t, dead, nack(t, b, q, "failed"))
	})
	t.Run("a pop with autoAck resets it", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		b.Configure(t, q, `{"retryLimit":1}`)
		b.PushTogether(t, q, "p", 2)
		require.Equal(t, released, nack(t, b, q, "failed"))
		require.Equal(t, numbers(0, 1), b.Pop(t, q, "batch=1&autoAck=true").Payloads())
		require.Equal(t, released, nack(t, b, q, "failed"))
		require.Equal(t, dead, nack(t, b, q, "failed"))
	})
	t.Run("retention resets it", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		b.Configure(t, q, `{"retryLimit":1}`)
		b.PushEach(t, q, "p", 2)
		require.Equal(t, released, nack(t, b, q, "failed"))
		evict(t, b, b.DB.PartitionID(t, q, "p"), 1)
		require.Equal(t, dead, nack(t, b, q, "dlq"))
		deadLetter := b.DLQ(t, q, "")[0]
		require.Equal(t, []any{"1", 0}, []any{string(deadLetter.Data), deadLetter.RetryCount})
	})
	t.Run("messages that fail in turn each spend their own", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		b.Configure(t, q, `{"retryLimit":2}`)
		b.PushTogether(t, q, "p", 2)
		for round, want := range [][]result{released, released, released, released, dead} {
			p := b.Pop(t, q, "batch=2")
			require.Equal(t, round+1, p.Messages[0].DeliveryAttempt)
			require.Equal(t, want, results(b.Ack(t, "", p.Messages[round%2].Ack("failed"))))
		}
		require.Equal(t, 2, b.DLQ(t, q, "")[0].RetryCount)
	})
	t.Run("each group has its own", func(t *testing.T) {
		t.Parallel()
		b, q := shared(t)
		b.Configure(t, q, `{"retryLimit":0}`)
		b.PushEach(t, q, "p", 1)
		p := b.Pop(t, q, "consumerGroup=a")
		require.True(t, b.AckOK(t, "a", p.Acks("failed")...)[0].DLQ)
		p = b.Pop(t, q, "consumerGroup=b")
		require.Len(t, p.Messages, 1)
		require.True(t, b.AckOK(t, "b", p.Acks("completed")...)[0].Success)
		require.Len(t, b.DLQ(t, q, ""), 1)
	})
}
