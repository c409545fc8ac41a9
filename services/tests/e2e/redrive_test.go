package e2e_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const redrivePath = "/api/v1/dlq/redrive"

// redriven sends a redrive, by default to all groups, with more members, and returns its replayed and remaining. It first
// requires that a dry run forecasts the same.
func redriven(t *testing.T, b *harness.Broker, queue, more string) [2]int {
	t.Helper()
	if !strings.Contains(more, "onlyGroup") {
		more += `,"onlyGroup":false`
	}
	forecast := postOK(t, b, redrivePath, fmt.Sprintf(`{"queue":%q,"dryRun":true%s}`, queue, more))
	out := postOK(t, b, redrivePath, fmt.Sprintf(`{"queue":%q%s}`, queue, more))
	require.Equal(t, without(out, "dryRun"), without(forecast, "dryRun"))
	return [2]int{int(out["replayed"].(float64)), int(out["remaining"].(float64))}
}

// giveUp dead-letters the message at an offset for a group.
func giveUp(t *testing.T, b *harness.Broker, queue, partition, group string, offset int, reason string) {
	t.Helper()
	postOK(t, b, seekPartitionPath(group, queue, partition), fmt.Sprintf(`{"offset":%d}`, offset))
	acks := b.PopPartition(t, queue, partition, "batch=1&consumerGroup="+group).Acks("dlq")
	acks[0].Error = reason
	require.True(t, b.AckOK(t, group, acks...)[0].DLQ)
}

// allOf returns all payloads of a partition.
func allOf(t *testing.T, b *harness.Broker, queue, partition string) []string {
	t.Helper()
	postOK(t, b, seekPartitionPath("reader", queue, partition), `{"toStart":true}`)
	return b.PopPartition(t, queue, partition, "consumerGroup=reader&batch=10000&autoAck=true").Payloads()
}

func TestRedriveKeepsOrderAndReplaysAMessageOnce(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 3)
	b.PushTogether(t, q, "r", 1)
	giveUp(t, b, q, "r", "a", 0, "")
	giveUp(t, b, q, "p", "a", 2, "")
	for offset := range 3 {
		giveUp(t, b, q, "p", "b", offset, "")
	}
	giveUp(t, b, q, "p", "a", 0, "")

	require.Equal(t, [2]int{1, 3}, redriven(t, b, q, `,"limit":1`))
	require.Equal(t, []string{"0", "0"}, allOf(t, b, q, "r"), "the oldest comes first")
	require.Equal(t, [2]int{2, 1}, redriven(t, b, q, `,"limit":2`))
	require.Equal(t, [2]int{1, 0}, redriven(t, b, q, `,"consumerGroup":"a"`))
	left := b.DLQ(t, q, "")
	require.Len(t, left, 1)
	require.Equal(t, "b", left[0].ConsumerGroup, "a filter deletes only what it matches")
	require.EqualValues(t, 1, postOK(t, b, redrivePath, `{"dryRun":true,"toQueue":"elsewhere","queue":"`+q+`"}`)["replayed"])
	require.Equal(t, [2]int{0, 0}, redriven(t, b, q, ``))
	require.Empty(t, b.DLQ(t, q, ""))
	require.Equal(t, []string{"0", "1", "2", "0", "1", "2"}, allOf(t, b, q, "p"))

	giveUp(t, b, q, "p", "a", 3, "")
	require.Equal(t, [2]int{1, 0}, redriven(t, b, q, ``), "a replayed message that fails again is a new dead letter")
}

func TestRedriveFilters(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 4)
	for offset, reason := range []string{"old", "100% full", "100 x full", "other"} {
		giveUp(t, b, q, "p", "g", offset, reason)
	}
	b.DB.Exec(t, `UPDATE queen.log_dlq SET failed_at = now() - interval '2 hours' WHERE partition_id = $1 AND error = 'old'`, b.DB.PartitionID(t, q, "p"))
	for more, text := range map[string]string{
		`,"error":"x"`: "queue, consumerGroup, partition, from, to, errorContains, toQueue, limit, dryRun", `,"errorContains":""`: "is empty",
		`,"partition":null`: "is null", `,"limit":0`: "from 1 to 100000", `,"to":"soon"`: "RFC 3339", `,"from":"now","to":"1h ago"`: "later than to",
	} {
		requireBadPost(t, b, redrivePath, fmt.Sprintf(`{"queue":%q%s}`, q, more), text)
	}
	requireBadPost(t, b, redrivePath, `{}`, `"queue" is required`)
	requireBadPost(t, b, redrivePath+"?dryRun=true", `{"queue":"`+q+`"}`, "unknown parameter")
	require.Equal(t, http.StatusNotFound, b.Post(t, redrivePath, `{"queue":"none-`+q+`"}`).Status)
	for more, limit := range map[string]int{``: 1000, `,"limit":100000`: 100_000, `,"limit":100001`: 100_000} {
		require.EqualValues(t, limit, postOK(t, b, redrivePath, fmt.Sprintf(`{"queue":%q,"dryRun":true%s}`, q, more))["limit"])
	}

	to := `,"toQueue":"to-` + q + `"`
	require.Equal(t, [2]int{0, 0}, redriven(t, b, q, to+`,"partition":"none"`))
	require.Equal(t, [2]int{0, 0}, redriven(t, b, q, to+`,"consumerGroup":"none"`))
	require.False(t, b.DB.HasQueue(t, "to-"+q))
	require.Equal(t, [2]int{1, 0}, redriven(t, b, q, to+`,"errorContains":"100%"`))
	require.Equal(t, [2]int{2, 0}, redriven(t, b, q, to+`,"from":"1h ago","partition":"p"`))
	require.Equal(t, [2]int{1, 0}, redriven(t, b, q, to+`,"to":"1h ago"`))
	require.Equal(t, []string{"1", "2", "3", "0"}, allOf(t, b, "to-"+q, "p"))
}

func TestRedriveOfEncryptedAndUnreplayableDeadLetters(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	const q = "sealed"
	b.Configure(t, q, encrypting)
	b.PushTogether(t, q, "p", 5)
	for offset := range 5 {
		giveUp(t, b, q, "p", "g", offset, "")
	}
	b.DB.Exec(t, `UPDATE queen.log_dlq SET consumer_group = '__timer__', "offset" = -1 WHERE "offset" = 0`)
	b.DB.Exec(t, `UPDATE queen.log_dlq SET payload = '{}' WHERE "offset" = 1`)
	b.DB.Exec(t, `UPDATE queen.log_dlq SET key_id = $1 WHERE "offset" = 2`, idOfKey(secondKey))
	sealed := func(queue string) []bool {
		return harness.Value[[]bool](t, b.DB, `SELECT array_agg(key_id IS NOT NULL ORDER BY base_offset) FROM queen.log_segments WHERE partition_id = $1`,
			b.DB.PartitionID(t, queue, "p"))
	}

	out := postOK(t, b, redrivePath, `{"queue":"sealed","toQueue":"other","limit":1}`)
	require.Equal(t, []any{1.0, 1.0, map[string]any{"timers": 1.0, "keyMissing": 1.0, "unreadable": 1.0}}, []any{out["replayed"], out["remaining"], out["skipped"]})
	require.Equal(t, []bool{true}, sealed("other"))
	giveUp(t, b, "other", "p", "g", 0, "")
	require.Equal(t, [2]int{1, 0}, redriven(t, b, "other", `,"toQueue":"sealed"`))
	out = postOK(t, b, redrivePath, `{"queue":"sealed","onlyGroup":false}`)
	require.Equal(t, []any{1.0, 0.0}, []any{out["replayed"], out["remaining"]})
	require.Equal(t, []string{"0", "1", "2", "3", "4", "3", "4"}, allOf(t, b, q, "p"))
	require.Equal(t, []bool{true, true, true}, sealed(q))
	require.Len(t, b.DLQ(t, q, ""), 3)

	require.Equal(t, [3]int{7, 3, 0}, purged(t, b, q, `{"deadLetters":true}`))
	b.DeleteQueue(t, "other")
	require.Empty(t, neededKeys(t, b.DB))

	postOK(t, b, "/api/v1/system/maintenance", `{"enabled":true}`)
	require.Equal(t, http.StatusServiceUnavailable, b.Post(t, redrivePath, `{"queue":"sealed"}`).Status)
	postOK(t, b, redrivePath, `{"queue":"sealed","dryRun":true}`)
}

func TestConcurrentAndAbandonedRedrivesReplayEachMessageOnce(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	const each = 1200
	fillInSQL(t, b, q, 2, 0, each)
	body := fmt.Appendf(nil, `{"queue":%q,"limit":5000,"onlyGroup":false}`, q)
	var wg sync.WaitGroup
	for _, timeout := range []time.Duration{15 * time.Millisecond, time.Minute, time.Minute} {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			a, err := b.Call(ctx, http.MethodPost, redrivePath, body)
			if ctx.Err() == nil && (err != nil || a.Status != http.StatusOK) {
				t.Errorf("redrive: %v, %v", a, err)
			}
		})
	}
	wg.Wait()
	require.Empty(t, b.DLQ(t, q, ""))
	require.Equal(t, numbers(0, each), allOf(t, b, q, "p1"))
	require.Equal(t, numbers(0, each), allOf(t, b, q, "p2"))
}

func TestRedriveOfALargeQueue(t *testing.T) {
	parallelUnlessLong(t)
	const limit = 60_000 // more than one plan, and well within the client's timeout
	for name, shape := range largeShapes() {
		t.Run(name, func(t *testing.T) {
			parallelUnlessLong(t)
			b, q := largeBroker(t)
			total := shape.partitions * shape.each
			fillInSQL(t, b, q, shape.partitions, 0, shape.each)
			pushed := besidePushes(t, b, q, func() { require.Equal(t, [2]int{1, min(total-1, 10_000)}, redriven(t, b, q, `,"limit":1`)) })
			pushed += besidePushes(t, b, q, func() {
				for left := total - 1; left > 0; {
					out := postOK(t, b, redrivePath, fmt.Sprintf(`{"queue":%q,"limit":%d,"onlyGroup":false}`, q, limit))
					require.EqualValues(t, min(left, limit), out["replayed"])
					left -= min(left, limit)
					require.EqualValues(t, min(left, 10_000), out["remaining"])
				}
			})
			require.Equal(t, [3]int{total + pushed, 0, 0}, purged(t, b, q, `{"deadLetters":true,"dryRun":true}`))
		})
	}
}
