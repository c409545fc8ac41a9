package forwarding_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The stored segment is damaged after the first pop, so the later pops succeed only if none reads it again.
func TestSmallPopsOfALargeSegmentAreForwardedAndReadItOnce(t *testing.T) {
	t.Parallel()
	c := start(t, harness.Setup{Env: []string{"QUEEN_ENCRYPTION_KEY=" + strings.Repeat("a", 64)}})
	for _, row := range []struct {
		options  string
		messages int // the larger segment exceeds the limit of a forwarded claim
	}{{`{}`, 100}, {`{}`, 4000}, {`{"encryptionEnabled":true}`, 100}, {`{"encryptionEnabled":true}`, 4000}} {
		t.Log(row)
		q := c.queue(t, row.options)
		batch := sized(q, row.messages, 500)
		for i := range batch {
			batch[i].Headers = map[string]string{"n": fmt.Sprint(i)}
		}
		c.entry.PushQueued(t, batch...)
		want := c.preferred.Pop(t, q, "consumerGroup=local&subscriptionMode=all&batch=12").Messages
		popThree := func(from int) harness.Popped {
			popped := c.pop(t, q, "&batch=3")
			require.Len(t, popped.Messages, 3)
			for i, m := range popped.Messages {
				w := want[from+i]
				require.Equal(t, []any{w.ID, w.TransactionID, w.Offset, w.Data, w.Headers}, []any{m.ID, m.TransactionID, m.Offset, m.Data, m.Headers})
			}
			return popped
		}
		failed := popThree(0)
		c.entry.DB.Exec(t, `UPDATE queen.log_segments SET blob = 'damaged' WHERE partition_id = $1`, failed.Messages[0].PartitionID)
		c.entry.AckOK(t, "g", failed.Acks("failed")...)
		for from := 0; from < len(want); from += 3 {
			popped := popThree(from)
			c.forwards(t, ack, func() { c.entry.AckOK(t, "g", popped.Acks("completed")...) })
		}

		// Other groups have nothing cached.
		local := c.preferred.Get(t, harness.PopPath(q, "consumerGroup=a&subscriptionMode=all&batch=3"))
		forwarded := c.entry.Get(t, harness.PopPath(q, "consumerGroup=b&subscriptionMode=all&batch=3"))
		require.GreaterOrEqual(t, local.Status, http.StatusBadRequest)
		require.Equal(t, local.Object(t), forwarded.Object(t))
	}
}
