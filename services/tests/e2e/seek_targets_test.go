package e2e_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// postOK sends a request that must succeed, and returns the response body.
func postOK(t *testing.T, b *harness.Broker, path, body string) map[string]any {
	t.Helper()
	a := b.Post(t, path, body)
	require.Equal(t, http.StatusOK, a.Status, a)
	return a.Object(t)
}

// requireBadPost requires a 400 whose error contains a text.
func requireBadPost(t *testing.T, b *harness.Broker, path, body, text string) {
	t.Helper()
	a := b.Post(t, path, body)
	require.Equal(t, http.StatusBadRequest, a.Status, "%s: %s", body, a)
	require.Contains(t, a.Object(t)["error"], text, body)
}

func TestSeekToAnOffsetAndToTheStart(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushTogether(t, q, "p", 3)
	b.PushTogether(t, q, "p", 40)
	b.PushTogether(t, q, "other", 2)
	path := seekPartitionPath("g", q, "p")
	for _, offset := range []int64{20, 0, 2, 3, 42} { // each seek ends the lease of the pop before it
		require.EqualValues(t, offset, postOK(t, b, path, fmt.Sprintf(`{"offset":%d}`, offset))["offset"])
		require.Equal(t, offset, b.PopPartition(t, q, "p", "consumerGroup=g&batch=2").Messages[0].Offset)
	}
	postOK(t, b, path, `{"offset":"43"}`)
	b.RequireNone(t, harness.PopPartitionPath(q, "p", "consumerGroup=g"))

	requireBadPost(t, b, path, `{"offset":44}`, "0 (its start) to 43 (its end)")
	requireBadPost(t, b, path, `{"offset":-1}`, "a whole number from 0")
	requireBadPost(t, b, seekPath("g", q), `{"offset":1}`, "one partition")
	for _, body := range []string{
		`{"toEnd":true,"timestamp":"2020-01-01"}`,
		`{"offset":1,"toEnd":true}`, `{"offset":1,"toStart":true}`, `{"toStart":true,"timestamp":"now"}`, `{"toStart":false}`, `{"offset":null}`,
	} {
		requireBadPost(t, b, path, body, "exactly one target")
	}
	require.EqualValues(t, 42, b.DB.Committed(t, q, "p", "g"))

	out := postOK(t, b, seekPath("g", q), `{"toStart":true}`)
	require.Equal(t, []any{true, 2.0}, []any{out["seekToStart"], out["partitionsUpdated"]})
	require.Len(t, b.PopPartition(t, q, "p", "consumerGroup=g&batch=100").Messages, 43)

	// The start is the first retained message.
	postOK(t, b, purgePath(q), `{}`)
	b.PushTogether(t, q, "p", 1)
	requireBadPost(t, b, path, `{"offset":42}`, "43 (its start) to 44 (its end)")
	postOK(t, b, path, `{"toStart":true}`)
	require.EqualValues(t, 43, b.PopPartition(t, q, "p", "consumerGroup=g").Messages[0].Offset)
}

func TestSeekEndsHaltsButNotPauses(t *testing.T) {
	t.Parallel()
	o := newOperator(t, haltAtOnce)
	o.group = "g"
	b, q := o.b, o.queue
	b.PushTogether(t, q, "halted", 2)
	b.PushTogether(t, q, "paused", 2)
	o.fail("halted")
	o.do("paused", "pause", "")
	b.RequireNone(t, harness.PopPartitionPath(q, "halted", "consumerGroup=g"))

	postOK(t, b, seekPath("g", q), `{"toStart":true}`)
	require.Len(t, b.PopPartition(t, q, "halted", "consumerGroup=g&batch=5").Messages, 2)
	b.RequireNone(t, harness.PopPartitionPath(q, "paused", "consumerGroup=g"))

	require.Equal(t, http.StatusOK, b.Delete(t, groupPath("g", "queues", q)+"?deleteMetadata=false").Status)
	b.RequireNone(t, harness.PopPartitionPath(q, "paused", "consumerGroup=g&subscriptionMode=all"))
	require.Equal(t, http.StatusOK, b.Delete(t, groupPath("g", "queues", q)).Status)
	require.Len(t, b.PopPartition(t, q, "paused", "consumerGroup=g&subscriptionMode=all&batch=5").Messages, 2)
}
