package e2e_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const searchPath = "/api/v1/messages/search?"

// searchResult sums the calls of a search. Messages and dead letters are "partition@offset".
type searchResult struct {
	found, dead          []string
	searched, unreadable int
	progress             []float64
}

func searchToEnd(t *testing.T, b *harness.Broker, path string) (r searchResult) {
	t.Helper()
	type page struct {
		Messages, DeadLetters []struct {
			Partition string
			Offset    int
		}
		Partitions []struct{ Name string }
		Search     struct {
			Searched, Unreadable int
			Progress             float64
			Complete             bool
		}
		Next string
	}
	for p := (page{}); !p.Search.Complete; {
		p = readAs[page](t, b, path+"&after="+p.Next)
		require.Equal(t, p.Next == "", p.Search.Complete)
		for _, m := range p.Messages {
			r.found = append(r.found, fmt.Sprint(m.Partition, "@", m.Offset))
		}
		for _, m := range p.DeadLetters {
			r.dead = append(r.dead, fmt.Sprint(m.Partition, "@", m.Offset))
		}
		for _, partition := range p.Partitions {
			r.found = append(r.found, partition.Name)
		}
		r.searched, r.unreadable = r.searched+p.Search.Searched, r.unreadable+p.Search.Unreadable
		r.progress = append(r.progress, p.Search.Progress)
	}
	return r
}

func TestSearchFindsAPastedTransactionID(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	id := b.PushTogether(t, q, "a", 3)[0]
	b.PushEach(t, q, "a", 2)
	b.PushQueued(t, harness.Item{Queue: q + "-2", Partition: "b", TransactionID: id, Payload: 1})
	byID := func(pasted string) string { return searchPath + "transactionId=" + url.QueryEscape(pasted) }
	require.Equal(t, []string{"a@0", "b@0"}, searchToEnd(t, b, byID(id)+"&limit=1").found)

	b.DB.Exec(t, `WITH gone AS (DELETE FROM queen.log_txns WHERE partition_id = $1 AND base_offset = 0)
		UPDATE queen.log_partitions SET txns_start = 3 WHERE id = $1`, b.DB.PartitionID(t, q, "a"))
	for _, pasted := range []string{id, " " + id + "\n", `"` + id + `"`, "„" + id + "“;", id + ",", id + "\u200b", strings.ToUpper(id)} {
		r := searchToEnd(t, b, byID(pasted)+"&queue="+q)
		require.Equal(t, []string{"a@0"}, r.found, pasted)
		require.Equal(t, 5, r.searched)
	}
	require.Empty(t, searchToEnd(t, b, byID(id[1:])+"&queue="+q).found)

	b.AckOK(t, "", b.Pop(t, q, "batch=1").Acks("dlq")...)
	postOK(t, b, "/api/v1/resources/queues/"+q+"/purge", `{}`)
	r := searchToEnd(t, b, byID(id))
	require.Equal(t, [][]string{{"b@0"}, {"a@0"}}, [][]string{r.found, r.dead})
	require.Empty(t, searchToEnd(t, b, byID(id)+"&queue="+q+"-2").dead)

	require.Empty(t, searchToEnd(t, b, byID(repeat(2048))+"&queue="+q+"&header="+strings.Repeat("x", 8194)).found)
	requireRejectedReads(t, b, map[string]string{
		searchPath: "is required", byID(" "): "white space", byID("\x00"): "NUL", byID(repeat(2049)): "2048",
		byID(id) + "&after=x": "earlier page", searchPath + "header=" + strings.Repeat("x", 8195): "8194",
	})
}

func TestSearchFilters(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	for i, headers := range []any{object{"Source": "Web"}, object{"source": "webshop"}, object{"urn:x": "a=b"}, nil} {
		b.PushQueued(t, harness.Item{Queue: q, Partition: "p", Payload: object{"n": i}, Headers: headers})
	}
	b.AckOK(t, "", b.Pop(t, q, "batch=1").Acks("completed")...)
	for query, want := range map[string][]string{
		"header=SOURCE": {"p@1", "p@0"}, "header=source%3Dweb": {"p@0"}, "header=source:+web": {"p@0"}, "header=urn:x%3Da%3Db": {"p@2"},
		"header=source&contains=:1": {"p@1"}, "header=web": nil, "header=source%3D": nil,
		"header=" + url.QueryEscape(`"Source": "Web",`): {"p@0"},
	} {
		for _, path := range []string{searchPath, "/api/v1/messages?"} {
			require.Equal(t, want, searchToEnd(t, b, path+"queue="+q+"&"+query).found, path+query)
		}
		require.Len(t, readAs[offsetPage](t, b, "/api/v1/partitions/messages?partition=p&queue="+q+"&"+query).Messages, len(want), query)
	}
	b.DB.Exec(t, `UPDATE queen.log_segments SET created_at = '2020-01-01' WHERE partition_id = $1 AND base_offset < 2`, b.DB.PartitionID(t, q, "p"))
	for query, want := range map[string][]string{
		"from=2021-01-01T00:00:00Z": {"p@3", "p@2"}, "to=2021-01-01T00:00:00Z": {"p@1", "p@0"},
		"status=completed&partition=p": {"p@0"}, "partition=other": nil, "task=other": nil,
	} {
		require.Equal(t, want, searchToEnd(t, b, searchPath+"limit=1&contains=n&queue="+q+"&"+query).found, query)
	}
}

func TestSearchContinuesThroughManyEncryptedPartitions(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	const q, each = "sealed", 1200 // more than one statement reads or lists
	b.Configure(t, q, encrypting)
	var items []harness.Item
	var want []string
	for i := range each {
		payload := object{"rare": i%170 == 0}
		items = append(items, harness.Item{Queue: q, Partition: "deep", Payload: payload}, harness.Item{Queue: q, Partition: fmt.Sprint("p", i), Payload: payload})
		if i%170 == 0 {
			want = append(want, fmt.Sprint("deep@", i), fmt.Sprint("p", i, "@0"))
		}
	}
	ids := b.PushQueued(t, items...)
	postOK(t, b, "/api/v1/stats/refresh", "")
	for _, limit := range []string{"3", "100"} {
		r := searchToEnd(t, b, searchPath+"contains=TRUE&limit="+limit)
		require.ElementsMatch(t, want, r.found)
		require.Equal(t, 2*each, r.searched)
		require.IsNonDecreasing(t, r.progress)
		require.Positive(t, r.progress[0])
	}
	byID := searchPath + "transactionId=" + ids[2*999+1]
	require.Equal(t, 2*each, searchToEnd(t, b, byID).searched)

	withoutKey := b.Sibling(t, keyEnv(secondKey)...)
	require.Equal(t, each, searchToEnd(t, withoutKey, searchPath+"contains=true&partition=deep").unreadable)
	require.Equal(t, []string{"p999@0"}, searchToEnd(t, withoutKey, byID).found)
}

func TestSearchFindsAnyPartOfAKey(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	namespace := uuid.NewString()
	for _, key := range []string{"Customer-ÄB7", "customer-8", "100%", "a_b", `c\d`, "Straße", "ΟΔΟΣ", "İzmir"} {
		b.PushEach(t, q, key, 1)
		postOK(t, b, "/api/v1/kv", mustJSON(t, object{"operations": []object{{"op": "put", "ns": namespace, "key": key, "value": key, "ttlSeconds": 600}}}))
	}
	path := "/api/v1/resources/partitions?limit=1&queue=" + q + "&contains="
	for text, want := range map[string][]string{
		"TOMER": {"Customer-ÄB7", "customer-8"}, " äb ": {"Customer-ÄB7"}, "a\u0308b": {"Customer-ÄB7"}, "%": {"100%"}, "_": {"a_b"}, `\`: {`c\d`},
		"STRASSE": {"Straße"}, "δος": {"ΟΔΟΣ"}, "izm": {"İzmir"}, ".*": nil,
	} {
		r := searchToEnd(t, b, path+url.QueryEscape(text))
		require.ElementsMatch(t, want, r.found, text)
		require.Equal(t, 8, r.searched)

		var values []any
		for page := (object{"truncated": true}); page["truncated"] == true; {
			page = postOK(t, b, "/api/v1/resources/kv/list", mustJSON(t, object{"namespace": namespace, "contains": text, "limit": 1, "after": page["nextAfter"]}))
			for _, row := range page["rows"].([]any) {
				values = append(values, row.(object)["value"])
			}
		}
		require.ElementsMatch(t, want, values, text)
	}
	requireRejectedReads(t, b, map[string]string{path + "a&name=a": "exclude each other", path + "+": "white space"})
}

func TestSearchOfNamesIsBounded(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	b.PushEach(t, "first", "Wanted-1", 1)
	b.PushEach(t, "second", "wanted-2", 1)
	b.DB.Exec(t, `INSERT INTO queen.log_partitions (queue_id, name) SELECT q.id, n FROM queen.queues AS q, generate_series(1, 50000) AS n`)
	r := searchToEnd(t, b, "/api/v1/resources/partitions?contains=ANTED")
	require.ElementsMatch(t, []string{"Wanted-1", "wanted-2"}, r.found)
	require.Equal(t, 100_002, r.searched)
	require.Greater(t, len(r.progress), 1, "the number of calls")
}

func TestSearchListsTheNewestDeadLettersOfAnID(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	var all []string
	for _, n := range []int{1, 99, 1} { // the last one displaces the first
		items := make([]harness.Item, n)
		for i := range items {
			items[i] = harness.Item{Queue: q, Partition: fmt.Sprint("p", len(all)), TransactionID: "same", Payload: 1}
			all = append(all, items[i].Partition+"@0")
		}
		b.PushQueued(t, items...)
		for left := n; left > 0; {
			popped := b.Pop(t, q, "partitions=100&wait=true")
			require.NotEmpty(t, popped.Messages)
			left -= len(b.AckOK(t, "", popped.Acks("dlq")...))
		}
		require.ElementsMatch(t, all[max(len(all)-100, 0):], searchToEnd(t, b, searchPath+"transactionId=same&queue="+q).dead)
	}
}
