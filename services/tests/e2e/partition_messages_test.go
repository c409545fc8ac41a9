package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// offsetPage is a page of a partition's messages, or of a search.
type offsetPage struct {
	FirstOffset, NextStart *int64
	LastOffset             int64
	Next                   string
	Messages               []struct {
		Offset            int64
		Partition, Status string
		Data              json.RawMessage
	}
	Search struct {
		Searched           int
		Complete, Unlisted bool
	}
}

func (p offsetPage) offsets() (out []int64) {
	for _, m := range p.Messages {
		out = append(out, m.Offset)
	}
	return out
}

// readAs requires a 200 and decodes it.
func readAs[T any](t *testing.T, b *harness.Broker, path string) (out T) {
	t.Helper()
	a := b.Get(t, path)
	require.Equal(t, http.StatusOK, a.Status, a)
	a.Into(t, &out)
	return out
}

// requireRejectedReads requires a 400 for each path, with an error that contains the text.
func requireRejectedReads(t *testing.T, b *harness.Broker, texts map[string]string) {
	t.Helper()
	for path, text := range texts {
		a := b.Get(t, path)
		require.Equal(t, http.StatusBadRequest, a.Status, "%s: %s", path, a)
		require.Contains(t, a.Object(t)["error"], text, path)
	}
}

func TestPartitionMessagesByOffset(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	const p, big = "a/../b", `{"n":12345678901234567890}`
	names := "?queue=" + q + "&partition=" + url.QueryEscape(p)
	list := "/api/v1/partitions/messages" + names
	at := func(offset string) string { return "/api/v1/partitions/messages/" + offset + names }
	b.PushTogether(t, q, p, 4)
	b.PushQueued(t, harness.Item{Queue: q, Partition: p, Payload: json.RawMessage(big)})
	b.AckOK(t, "g", b.Pop(t, q, "consumerGroup=g&subscriptionMode=all&batch=1").Acks("completed")...)
	b.AckOK(t, "g", b.Pop(t, q, "consumerGroup=g&batch=1").Acks("dlq")...)
	id := b.DB.PartitionID(t, q, p)
	b.DB.Exec(t, `WITH gone AS (DELETE FROM queen.log_txns WHERE partition_id = $1)
		UPDATE queen.log_partitions SET txns_start = last_offset + 1, oldest_txn_at = NULL WHERE id = $1`, id)
	forgotten := readAs[offsetPage](t, b, "/api/v1/messages"+names+"&contains=123")
	require.Empty(t, forgotten.Messages)
	require.True(t, forgotten.Search.Unlisted)

	first := readAs[offsetPage](t, b, list+"&limit=3")
	require.Equal(t, []int64{4, 3, 2}, first.offsets())
	require.Equal(t, big, string(first.Messages[0].Data)) // JSONEq would round the number
	require.Equal(t, []int64{0, 4, 1}, []int64{*first.FirstOffset, first.LastOffset, *first.NextStart})
	rest := readAs[offsetPage](t, b, list+"&limit=2&start=1")
	require.Equal(t, []int64{1, 0}, rest.offsets())
	require.Nil(t, rest.NextStart)
	require.Equal(t, []string{"pending", "dead_letter", "completed"}, []string{first.Messages[2].Status, rest.Messages[0].Status, rest.Messages[1].Status})
	require.Equal(t, []int64{4}, readAs[offsetPage](t, b, list+"&contains=67890&start=99").offsets())
	require.Contains(t, string(b.Get(t, at("4")).Body), `"data":`+big)
	require.EqualValues(t, 2, b.Get(t, at("2")).Object(t)["data"])

	postOK(t, b, "/api/v1/resources/queues/"+q+"/purge", `{}`)
	require.Nil(t, readAs[offsetPage](t, b, list).FirstOffset)
	b.PushTogether(t, q, p, 1)
	require.Equal(t, []int64{5}, readAs[offsetPage](t, b, list).offsets())
	require.Empty(t, readAs[offsetPage](t, b, list+"&start=4").Messages)
	for _, path := range []string{at("4"), at("6"), at("5") + "x", list + "x"} {
		require.Equal(t, http.StatusNotFound, b.Get(t, path).Status, path)
	}
	require.Empty(t, readAs[offsetPage](t, b, list+"&contains="+strings.Repeat("x", 1024)).Messages)
	requireRejectedReads(t, b, map[string]string{
		"/api/v1/partitions/messages?queue=q": "partition is required", at("-1"): "from 0", at("x"): "from 0",
		list + "&start=-1": "from 0", list + "&limit=0": "from 1", list + "&contains=%00": "NUL", list + "&contains=+": "white space",
		list + "&contains=" + strings.Repeat("x", 1025): "1024", "/api/v1/messages?contains=x&offset=1": "exclude each other",
	})
}

func TestSearchInEncryptedPayloadsMissesNothing(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	const q, total = "sealed", 1200 // more than a search lists at once
	b.Configure(t, q, encrypting)
	var items []harness.Item
	for i := range total {
		items = append(items, harness.Item{Queue: q, Partition: fmt.Sprint("p", i%3), Payload: map[string]any{"rare": i%175 == 0}})
	}
	b.PushQueued(t, items...)

	var found []string
	searched := 0
	for after, done := "", false; !done; {
		p := readAs[offsetPage](t, b, "/api/v1/messages?limit=6&contains="+url.QueryEscape(`"RARE": true`)+"&after="+after)
		require.LessOrEqual(t, len(p.Messages), 6)
		require.Equal(t, p.Next == "", p.Search.Complete)
		require.False(t, p.Search.Unlisted)
		for _, m := range p.Messages {
			found = append(found, fmt.Sprint(m.Partition, "@", m.Offset))
		}
		searched += p.Search.Searched
		after, done = p.Next, p.Search.Complete
	}
	require.ElementsMatch(t, []string{"p0@0", "p1@58", "p2@116", "p0@175", "p1@233", "p2@291", "p0@350"}, found)
	require.Equal(t, total, searched)
}
