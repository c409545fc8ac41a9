package compat_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestTheReleaseDeliversMessagesThatHaveHeaders(t *testing.T) {
	t.Parallel()
	released := releases[0] // the only one without headers
	db := harness.NewDatabaseFor(t, true)
	old := released.StartBroker(t, db)
	released.StartSweeper(t, db, "QUEEN_SWEEPER_IDLE_MAX_SLEEP_MS=1000")
	upgraded := current.StartBroker(t, db)

	for queue, c := range map[string]struct {
		payload      string
		count, batch int
	}{
		"single":         {`1`, 1, 10},
		"small":          {`"small"`, 5, 10},
		"partial":        {`"partial"`, 7, 3},
		"many":           {`"many"`, 1000, 300},
		"compressible":   {repetitive(600_000), 10, 4},
		"incompressible": {noise(300_000), 10, 4},
	} {
		t.Run(queue, func(t *testing.T) {
			t.Parallel()
			pushed := items(queue, "p", "m", slices.Repeat([]string{c.payload}, c.count)...)
			for i := len(pushed) - 1; i >= 0; i -= 2 { // the last one has headers, and every second before it
				pushed[i].Headers = object{"n": fmt.Sprint(i)}
			}
			upgraded.PushQueued(t, pushed...)
			requireReadWithoutHeaders(t, old, pushed, c.batch)
			requireDeadLetterWithoutHeaders(t, old, upgraded, pushed)
		})
	}

	t.Run("timer", func(t *testing.T) {
		t.Parallel()
		apply(t, upgraded, "/api/v1/timers", strings.Replace(timer("timer", "k", 0, `"due"`), "{", `{"headers":{"a":"b"},`, 1))
		fired := pop(t, upgraded, "timer", "")
		require.Equal(t, []string{`"due"`}, fired.Payloads())
		require.Nil(t, fired.Messages[0].Headers, "the released sweeper stores no headers")
	})

	t.Run("push to the release", func(t *testing.T) {
		t.Parallel()
		old.PushQueued(t, harness.Item{Queue: "old", Payload: 1, Headers: object{"a": "b"}})
		require.Nil(t, pop(t, upgraded, "old", "").Messages[0].Headers)
	})

	t.Run("replay by the release", func(t *testing.T) {
		t.Parallel()
		upgraded.PushQueued(t, harness.Item{Queue: "replay", Payload: 1, Headers: object{"a": "b"}})
		upgraded.AckOK(t, "", pop(t, upgraded, "replay", "").Acks("dlq")...)
		post(t, old, "/api/v1/dlq/"+old.DLQ(t, "replay", "")[0].ID+"/replay", `{}`)
		require.Nil(t, pop(t, upgraded, "replay", "").Messages[0].Headers)
	})
}

// requireReadWithoutHeaders has the release browse, deliver and complete the messages.
func requireReadWithoutHeaders(t *testing.T, old *harness.Broker, pushed []harness.Item, batch int) {
	t.Helper()
	queue, last := pushed[0].Queue, pushed[len(pushed)-1]
	var got []harness.Message
	for len(got) < len(pushed) {
		popped := pop(t, old, queue, fmt.Sprintf("consumerGroup=old&batch=%d", batch))
		old.AckOK(t, "old", popped.Acks("completed")...)
		got = append(got, popped.Messages...)
	}
	require.Len(t, got, len(pushed))
	for i, m := range got {
		require.Equal(t, []any{pushed[i].TransactionID, payload(pushed[i]), json.RawMessage(nil)}, []any{m.TransactionID, string(m.Data), m.Headers})
	}
	require.EqualValues(t, len(pushed)-1, old.DB.Committed(t, queue, "p", "old"))

	listed := asList(get(t, old, "/api/v1/messages?limit=1000&queue="+queue)["messages"])
	require.Len(t, listed, len(pushed))
	for _, m := range listed {
		require.Equal(t, true, asObject(m)["payloadAvailable"])
		require.NotContains(t, m, "headers")
	}
	one := get(t, old, "/api/v1/messages/"+got[0].PartitionID+"/"+last.TransactionID)
	require.Equal(t, last.TransactionID, one["transactionId"])
	require.NotContains(t, one, "headers")
}

// requireDeadLetterWithoutHeaders has the release give up the last message of a batch that a new
// broker delivered with its headers.
func requireDeadLetterWithoutHeaders(t *testing.T, old, upgraded *harness.Broker, pushed []harness.Item) {
	t.Helper()
	queue, last := pushed[0].Queue, len(pushed)-1
	popped := pop(t, upgraded, queue, "consumerGroup=new&batch=1000")
	require.Len(t, popped.Messages, len(pushed))
	require.JSONEq(t, fmt.Sprintf(`{"n":"%d"}`, last), string(popped.Messages[last].Headers))
	acks := popped.Acks("completed")
	acks[last].Status = "dlq"
	require.True(t, old.AckOK(t, "new", acks...)[last].DLQ)
	dead := upgraded.DLQ(t, queue, "")
	require.Len(t, dead, 1)
	require.Equal(t, []any{payload(pushed[last]), json.RawMessage(nil)}, []any{string(dead[0].Data), dead[0].Headers})
}
