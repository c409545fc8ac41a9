package e2e_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestOnlyADedupWindowDropsRepeatsWithinARequest(t *testing.T) { //nolint:tparallel // maintenance mode applies to the whole broker
	t.Parallel()
	b := harness.StartOne(t, "FILE_BUFFER_DIR="+t.TempDir())
	s := newStream(t, b, 1)
	push := func(t *testing.T, items []harness.Item) bool { return b.Push(t, items...)[1].Status == "duplicate" }
	// Each function writes the items and reports whether the second was a duplicate.
	for q, write := range map[string]func(*testing.T, []harness.Item) bool{
		"push": push,
		"transaction": func(t *testing.T, items []harness.Item) bool {
			return b.Commit(t, harness.Transaction{Operations: []any{harness.PushOp(items...)}}).Results[1].Duplicate
		},
		"cycle": func(t *testing.T, items []harness.Item) bool {
			var results []struct{ Dups []any }
			require.NoError(t, json.Unmarshal(s.commit(t, members{"push_items": items}).Pushes, &results))
			return len(results[0].Dups) > 0
		},
		"spool": func(t *testing.T, items []harness.Item) bool {
			require.Equal(t, true, b.Post(t, "/api/v1/system/maintenance", `{"enabled":true}`).Object(t)["maintenanceMode"])
			defer b.Post(t, "/api/v1/system/maintenance", `{"enabled":false}`)
			return push(t, items)
		},
	} {
		t.Run(q, func(t *testing.T) {
			b.Configure(t, q, `{}`)
			for _, c := range []struct {
				id             string
				window, stored int
			}{{"a", 60, 1}, {"b", 0, 3}, {"c", 60, 1}} {
				// The broker gets no hint about this change, so its cached options are stale.
				b.DB.Exec(t, `UPDATE queen.queues SET dedup_window_seconds = $2 WHERE name = $1`, q, c.window)
				var items []harness.Item
				for n := range 3 {
					items = append(items, harness.Item{Queue: q, TransactionID: c.id, Payload: n})
				}
				require.Equal(t, c.window > 0, write(t, items), c)
				p := b.Pop(t, q, "wait=true&timeout=20000")
				require.Equal(t, numbers(0, c.stored), p.Payloads())
				for _, m := range p.Messages {
					b.AckOK(t, "", harness.Ack{TransactionID: c.id, PartitionID: m.PartitionID, LeaseID: m.LeaseID})
					require.Equal(t, m.Offset, b.DB.Committed(t, q, "Default", "__QUEUE_MODE__"))
				}
			}
		})
	}
}
