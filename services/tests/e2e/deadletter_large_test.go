package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// jsonb takes about 100 bytes of memory for each value, so a payload with more than 100,000 is stored as bytes.
func TestDeadLetterWithManyValues(t *testing.T) {
	for _, c := range []struct {
		values int
		raw    bool
	}{{100_000, false}, {100_001, true}, {longtest.Pick(200_000, 17_000_000), true}} {
		b, q := shared(t)
		payload := "[" + strings.Repeat("7,", c.values-2) + "7]"
		same := func(got json.RawMessage) bool { return strings.ReplaceAll(string(got), " ", "") == payload }
		for _, route := range []string{"ack", "transaction", "skip"} {
			q := fmt.Sprint(q, "-", c.values, route)
			b.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: json.RawMessage(payload)})
			m := b.Pop(t, q, "consumerGroup=g&leaseSeconds=600").Messages[0]
			poison := m.Ack("dlq")
			poison.ConsumerGroup = "g"
			switch route {
			case "ack":
				require.True(t, b.AckOne(t, poison).DLQ)
			case "transaction":
				b.Commit(t, tx(ack(poison)))
			default:
				a := b.Post(t, "/api/v1/consumer-groups/g/queues/"+q+"/partitions/p/skip", `{"offset":0}`)
				require.Equal(t, http.StatusOK, a.Status, a)
			}
			require.Equal(t, c.raw, harness.Value[bool](t, b.DB,
				`SELECT jsonb_typeof(payload) = 'object' FROM queen.log_dlq WHERE partition_id = $1`, m.PartitionID))
			require.True(t, same(b.DLQ(t, q, "")[0].Data), "it is listed as it was pushed")
			a := b.Post(t, "/api/v1/dlq/redrive", fmt.Sprintf(`{"queue":%q}`, q))
			require.Equal(t, http.StatusOK, a.Status, a)
			require.True(t, same(b.Pop(t, q, "consumerGroup=g").Messages[0].Data))
		}
	}
}

func TestTraceWithManyValuesIsListedAsItWasSent(t *testing.T) {
	t.Parallel()
	b, _, p := leased(t, 1, "")
	m, data := p.Messages[0], "["+strings.Repeat("7,", 100_000)+"7]"
	a := b.Post(t, "/api/v1/traces", fmt.Sprintf(`{"partitionId":%q,"transactionId":%q,"data":%s}`, m.PartitionID, m.TransactionID, data))
	require.Equal(t, http.StatusCreated, a.Status, a)
	require.Contains(t, string(b.Get(t, "/api/v1/traces/"+m.PartitionID+"/"+m.TransactionID).Body), `"data":`+data)
}
