package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const fetchPath = "/api/v1/fetch"

type fetchedEntry struct {
	Queue, Partition string
	Records          []struct {
		Offset        int64
		TransactionID string
		Payload       json.RawMessage
		Headers       map[string]string
		TS            time.Time
		ReplayOf      json.RawMessage
	}
	HighWatermark, LogStartOffset *int64
	Error, Detail                 string
}

func (e fetchedEntry) payloads() []string {
	out := []string{}
	for _, r := range e.Records {
		out = append(out, string(r.Payload))
	}
	return out
}

// summary is the error, the number of records and the watermarks.
func (e fetchedEntry) summary() string {
	if e.HighWatermark == nil && e.LogStartOffset == nil {
		return e.Error
	}
	return strings.TrimSpace(fmt.Sprintf("%s %d of [%d,%d)", e.Error, len(e.Records), *e.LogStartOffset, *e.HighWatermark))
}

// fetchAt builds an entry of a fetch. more is appended to its members.
func fetchAt(queue, partition string, offset int, more ...string) string {
	return fmt.Sprintf(`{"queue":%q,"partition":%q,"offset":%d%s}`, queue, partition, offset, strings.Join(append([]string{""}, more...), ","))
}

func fetchBody(waitMs int, entries ...string) string {
	return fmt.Sprintf(`{"maxWaitMs":%d,"entries":[%s]}`, waitMs, strings.Join(entries, ","))
}

func entriesOf(t *testing.T, a harness.Response) []fetchedEntry {
	t.Helper()
	require.Equal(t, http.StatusOK, a.Status, a)
	var response struct{ Entries []fetchedEntry }
	a.Into(t, &response)
	return response.Entries
}

func fetchNow(t *testing.T, b *harness.Broker, entries ...string) []fetchedEntry {
	t.Helper()
	return entriesOf(t, b.Post(t, fetchPath, fetchBody(0, entries...)))
}

func TestFetchReadsFromAnyOffsetAndChangesNothing(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	ids := b.PushTogether(t, q, "p", 5)
	const exact = `{"b": 1.50, "a":"\u00e9<"}`
	require.Equal(t, http.StatusCreated, b.Post(t, "/api/v1/push", `{"items":[{"queue":"`+q+`","partition":"p","payload":`+exact+`}]}`).Status)
	leased := b.PopPartition(t, q, "p", "batch=2")

	got := fetchNow(t, b, fetchAt(q, "p", 3), fetchAt(q, "p", 0), fetchAt(q, "p", 6), fetchAt(q, "p", 7),
		fetchAt(q, "new", 0), fetchAt(q, "new", 1), fetchAt(q+"-none", "p", 0))
	for i, want := range []string{
		"3 of [0,6)", "6 of [0,6)", "0 of [0,6)", "OFFSET_OUT_OF_RANGE 0 of [0,6)", "0 of [0,0)", "OFFSET_OUT_OF_RANGE 0 of [0,0)", "UNKNOWN_TOPIC_OR_PARTITION",
	} {
		require.Equal(t, want, got[i].summary(), i)
		require.Equal(t, got[i].Error == "", got[i].Detail == "", i)
	}
	require.Equal(t, []string{"3", "4", exact}, got[0].payloads())
	first := got[0].Records[0]
	require.Equal(t, []any{q, "p", int64(3), ids[3]}, []any{got[0].Queue, got[0].Partition, first.Offset, first.TransactionID})
	require.WithinDuration(t, time.Now(), first.TS, time.Hour)
	require.NotContains(t, string(b.Post(t, fetchPath, fetchBody(0, fetchAt(q, "p", 0))).Body), "headers")

	require.False(t, b.DB.HasQueue(t, q+"-none"))
	require.Equal(t, "1 1", harness.Value[string](t, b.DB, `SELECT count(DISTINCT p.id) || ' ' || count(c.*) FROM queen.queues AS q
		JOIN queen.log_partitions AS p ON p.queue_id = q.id LEFT JOIN queen.log_consumers AS c ON c.partition_id = p.id WHERE q.name = $1`, q))
	b.AckOK(t, "", leased.Acks("completed")...)
	require.Equal(t, numbers(2, 4), b.PopPartition(t, q, "p", "batch=2").Payloads())

	purged(t, b, q, `{}`)
	b.PushEach(t, q, "p", 1)
	got = entriesOf(t, b.Post(t, fetchPath, fetchBody(60_000, fetchAt(q, "p", 5), fetchAt(q, "p", 7))))
	require.Equal(t, []string{"OFFSET_OUT_OF_RANGE 0 of [6,7)", "0 of [6,7)"}, []string{got[0].summary(), got[1].summary()}, "an error ends the wait")
	require.Equal(t, "1 of [6,7)", fetchNow(t, b, fetchAt(q, "p", 6))[0].summary())
}

func TestFetchRequests(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushQueued(t, harness.Item{Queue: q, Payload: 1}, harness.Item{Queue: q, Partition: "7", Payload: 2})
	a := b.Post(t, fetchPath+"/", `{"Entries":[{"queue":"`+q+`","offset":"0","max_bytes":1e30},{"queue":"`+q+`","partition":7,"offset":0}],"max-wait-ms":"99999999"}`)
	got := entriesOf(t, a)
	require.Equal(t, []any{"Default", []string{"1"}, []string{"2"}}, []any{got[0].Partition, got[0].payloads(), got[1].payloads()})
	require.JSONEq(t, `{"entries":[]}`, string(b.Post(t, fetchPath, fetchBody(60_000)).Body))

	most := strings.Repeat(fetchAt(q, "7", 0)+",", 1023) + fetchAt(q, "7", 0)
	got = fetchNow(t, b, most)
	require.Len(t, got, 1024)
	for _, e := range got {
		require.Len(t, e.Records, 1)
	}
	for body, text := range map[string]string{
		fetchBody(0, most, fetchAt(q, "7", 0)):            "at most 1024",
		`{}`:                                              "entries",
		`{"entries":{}}`:                                  "entries",
		fetchAt(q, "7", 0):                                `inside "entries"`,
		fetchBody(-1):                                     "maxWaitMs",
		fetchBody(0, `{"offset":0}`):                      "entries[0].queue",
		fetchBody(0, `{"queue":"q"}`):                     "entries[0].offset",
		fetchBody(0, `{"queue":"q","ofset":1}`):           `did you mean "offset"`,
		fetchBody(0, fetchAt(q, "7", -1)):                 "entries[0].offset",
		fetchBody(0, fetchAt(q, "7", 0, `"maxBytes":-1`)): "entries[0].maxBytes",
		fetchBody(0, fetchAt(q, "7", 0, `"maxWaitMs":1`)): `beside "entries"`,
	} {
		requireBadPost(t, b, fetchPath, body, text)
	}
}

// pushText stores n strings of the given size in one segment.
func pushText(t *testing.T, b *harness.Broker, queue, partition string, n, size int) {
	t.Helper()
	items := make([]harness.Item, n)
	for i := range items {
		items[i] = harness.Item{Queue: queue, Partition: partition, Payload: repeat(size)}
	}
	b.PushQueued(t, items...)
}

// It runs alone, because beside other tests its large responses may time out.
func TestFetchKeepsItsByteLimits(t *testing.T) {
	b, q := shared(t)
	for range 3 {
		pushText(t, b, q, "small", 4, 1000)
	}
	size := 0
	var raw struct {
		Entries []struct{ Records []json.RawMessage }
	}
	b.Post(t, fetchPath, fetchBody(0, fetchAt(q, "small", 1))).Into(t, &raw)
	for _, r := range raw.Entries[0].Records[:2] {
		size += len(r) + 1
	}
	for maxBytes, want := range map[int]int{0: 1, 1: 1, size - 2: 1, size - 1: 2, 3*size + 10: 6} {
		require.Len(t, fetchNow(t, b, fetchAt(q, "small", 1, fmt.Sprint(`"maxBytes":`, maxBytes)))[0].Records, want, maxBytes)
	}

	pushText(t, b, q, "medium", 12, 100_000)
	require.Len(t, fetchNow(t, b, fetchAt(q, "medium", 0))[0].Records, 10, "1 MiB by default")
	many := make([]string, 20)
	for i := range many {
		many[i] = fetchAt(q, "medium", 0, `"maxBytes":2000000`)
	}
	a := b.ForLoad().Post(t, fetchPath, fetchBody(0, many...))
	require.Less(t, len(a.Body), 16<<20+10_000)
	for _, e := range entriesOf(t, a) {
		require.NotEmpty(t, e.Records, "the entries share the response")
	}
}

// It runs alone, because beside other tests its large responses may time out.
func TestFetchServesRecordsAboveItsLimitInTurn(t *testing.T) {
	b, q := shared(t)
	pushText(t, b, q, "huge", 1, 17<<20)
	b.PushEach(t, q, "tiny", 1)
	served := map[string]bool{}
	harness.Eventually(t, time.Minute, "both entries are served", func() bool {
		got := entriesOf(t, b.ForLoad().Post(t, fetchPath, fetchBody(0, fetchAt(q, "huge", 0), fetchAt(q, "tiny", 0))))
		require.Equal(t, 1, len(got[0].Records)+len(got[1].Records))
		for _, e := range got {
			served[e.Partition] = served[e.Partition] || len(e.Records) == 1
		}
		return served["huge"] && served["tiny"]
	})
}

func TestFetchReportsDamageAtItsOffset(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	b.PushEach(t, "q", "p", 5)
	b.DB.Exec(t, `UPDATE queen.log_segments SET blob = 'damaged' WHERE base_offset = 1`)
	b.DB.Exec(t, `DELETE FROM queen.log_segments WHERE base_offset = 3`)
	got := fetchNow(t, b, fetchAt("q", "p", 0), fetchAt("q", "p", 1), fetchAt("q", "p", 2), fetchAt("q", "p", 3), fetchAt("q", "p", 4))
	for i, e := range got {
		require.Equal(t, []string{"1 of [0,5)", "segment_corrupt 0 of [0,5)"}[i%2], e.summary(), i)
	}

	t.Log("a broker decrypts, and one without the key returns what precedes the first encrypted message")
	b.PushEach(t, "secret", "Default", 1)
	keyed := b.Sibling(t, keyEnv(firstKey)...)
	keyed.Configure(t, "secret", encrypting)
	keyed.PushQueued(t, secretItem("secret", "a"))
	require.Equal(t, []string{"0", secretOf("a")}, fetchNow(t, keyed, fetchAt("secret", "Default", 0))[0].payloads())
	got = fetchNow(t, b, fetchAt("secret", "Default", 0), fetchAt("secret", "Default", 1))
	require.Equal(t, []string{"1 of [0,2)", "encryption_key_missing 0 of [0,2)"}, []string{got[0].summary(), got[1].summary()})
	require.Contains(t, got[1].Detail, idOfKey(firstKey))
}
