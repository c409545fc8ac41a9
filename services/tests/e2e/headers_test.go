package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// headerSets are the headers of consecutive messages. "" stands for none.
var headerSets = []string{`{"source":"web","n":"0"}`, "", `{"é \"\\":"<a>\n\u0001😀","empty":""}`, `{"source":"web","n":"3"}`}

// headerItems returns one item for each of headerSets, with the transaction ids h0, h1 and so on.
func headerItems(queue, partition string) []harness.Item {
	items := make([]harness.Item, len(headerSets))
	for i, set := range headerSets {
		items[i] = harness.Item{Queue: queue, Partition: partition, TransactionID: "h" + strconv.Itoa(i), Payload: i}
		if set != "" {
			items[i].Headers = json.RawMessage(set)
		}
	}
	return items
}

func requireHeaders(t *testing.T, want string, got json.RawMessage) {
	t.Helper()
	if want == "" {
		require.Nil(t, got, "the member is absent")
		return
	}
	require.JSONEq(t, want, string(got))
}

// requireHeaderSets requires n messages, each with the headers that its payload names.
func requireHeaderSets(t *testing.T, n int, messages []harness.Message) {
	t.Helper()
	require.Len(t, messages, n)
	for _, m := range messages {
		i, err := strconv.Atoi(string(m.Data))
		require.NoError(t, err)
		requireHeaders(t, headerSets[i], m.Headers)
	}
}

// listedMessages reads any response that has "messages".
func listedMessages(t *testing.T, b *harness.Broker, path string) []harness.Message {
	t.Helper()
	return readAs[struct{ Messages []harness.Message }](t, b, path).Messages
}

// partitionMessages pops all messages of the partition p as a group that only this function uses.
func partitionMessages(t *testing.T, b *harness.Broker, queue string) []harness.Message {
	t.Helper()
	return b.PopPartition(t, queue, "p", "consumerGroup=all&subscriptionMode=all&batch=1000&autoAck=true").Messages
}

func TestHeadersOnEveryRead(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.Configure(t, q, `{"namespace":"`+q+`"}`)
	b.PushQueued(t, headerItems(q, "p")...)
	all, partition := len(headerSets), b.DB.PartitionID(t, q, "p")

	// Batches of one come from the cached rest of the segment, and from lease transfers.
	for name, path := range map[string]string{
		"queue": harness.PopPath(q, ""), "partition": harness.PopPartitionPath(q, "p", ""),
		"partitions": harness.PopPath(q, "partitions=4&"), "labels": "/api/v1/pop?namespace=" + q + "&",
	} {
		for _, batch := range []int{1, 2, all} {
			group := fmt.Sprintf("%s-%d", name, batch)
			for range all / batch {
				p, err := b.TryPop(t.Context(), fmt.Sprintf("%swait=true&subscriptionMode=all&consumerGroup=%s&batch=%d", path, group, batch))
				require.NoError(t, err)
				requireHeaderSets(t, batch, p.Messages)
				b.AckOK(t, group, p.Acks("completed")...)
			}
		}
	}
	newest := b.Pop(t, q, "wait=true&consumerGroup=conflating&subscriptionMode=all&conflation=true")
	requireHeaderSets(t, 1, newest.Messages)
	require.Equal(t, "h3", newest.Messages[0].TransactionID)

	names := "?queue=" + q + "&partition=p"
	requireHeaderSets(t, all, listedMessages(t, b, "/api/v1/messages"+names))
	requireHeaderSets(t, 1, listedMessages(t, b, "/api/v1/messages"+names+"&contains=2"))
	requireHeaderSets(t, all, listedMessages(t, b, "/api/v1/partitions/messages"+names))
	for i, want := range headerSets {
		requireHeaders(t, want, readAs[harness.Message](t, b, fmt.Sprintf("/api/v1/messages/%s/h%d", partition, i)).Headers)
		requireHeaders(t, want, readAs[harness.Message](t, b, fmt.Sprintf("/api/v1/partitions/messages/%d%s", i, names)).Headers)
	}
}

func TestHeadersOnEveryWrite(t *testing.T) {
	t.Parallel()
	all := len(headerSets)
	for name, write := range map[string]func(t *testing.T, b *harness.Broker, q string){
		"a push in other spellings": func(t *testing.T, b *harness.Broker, q string) {
			a := b.Post(t, "/api/v1/push", strings.ReplaceAll(mustJSON(t, members{"items": headerItems(q, "p")}), `"headers"`, `"Headers"`))
			require.Equal(t, http.StatusCreated, a.Status, a)
			require.Empty(t, a.Header.Get("Queen-Warning"))
		},
		"a push with duplicates": func(t *testing.T, b *harness.Broker, q string) {
			items := headerItems(q, "p")
			b.PushQueued(t, items[0])
			items[0].Headers = members{"of": "the duplicate"}
			repeated := items[1]
			repeated.Headers = items[0].Headers
			b.Push(t, items[0], items[1], repeated, items[2], items[3])
		},
		"a transaction": func(t *testing.T, b *harness.Broker, q string) {
			items := headerItems(q, "p")
			single := members{"type": "push", "queue": q, "partition": "p", "payload": 3, "headers": items[3].Headers}
			out := b.Commit(t, harness.Transaction{Operations: []any{harness.PushOp(items[:3]...), single}})
			require.Empty(t, out.Header.Get("Queen-Warning"))
		},
		"a stream cycle with a duplicate": func(t *testing.T, b *harness.Broker, q string) {
			s, items := newStream(t, b, 1), headerItems(q, "p")
			s.commit(t, members{"push_items": items[:1]})
			s.commit(t, members{"push_items": items})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			write(t, b, q)
			requireHeaderSets(t, all, partitionMessages(t, b, q))
		})
	}
}

func TestAPoppedMessageWithHeadersIsAnAck(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushQueued(t, headerItems(q, "p")[2:]...)
	for path, wrap := range map[string]string{"/api/v1/ack": "%s", "/api/v1/ack/batch": `{"acknowledgments":[%s]}`} {
		var raw struct{ Messages []json.RawMessage }
		b.PopPartition(t, q, "p", "batch=1").Into(t, &raw)
		require.Contains(t, string(raw.Messages[0]), `"headers"`)
		a := b.Post(t, path, fmt.Sprintf(wrap, raw.Messages[0]))
		require.Equal(t, true, a.Objects(t)[0]["success"], a)
		require.Empty(t, a.Header.Get("Queen-Warning"))
	}
}

func TestDeadLettersKeepHeaders(t *testing.T) {
	t.Parallel()
	const query = "consumerGroup=g&subscriptionMode=all&batch=1"
	for name, kill := range map[string]func(t *testing.T, b *harness.Broker, q string, p harness.Popped){
		"an ack": func(t *testing.T, b *harness.Broker, _ string, p harness.Popped) { b.AckOK(t, "g", p.Acks("dlq")...) },
		"last attempt": func(t *testing.T, b *harness.Broker, _ string, p harness.Popped) {
			b.AckOK(t, "g", p.Acks("failed")...)
		},
		"a transaction": func(t *testing.T, b *harness.Broker, _ string, p harness.Popped) {
			ack := p.Messages[0].Ack("dlq")
			ack.ConsumerGroup = "g"
			b.Commit(t, harness.Transaction{Operations: []any{harness.AckOp(ack)}})
		},
		"maxDeliveries": func(t *testing.T, b *harness.Broker, q string, _ harness.Popped) { b.DB.ExpireLeases(t, q) },
		"a skip": func(t *testing.T, b *harness.Broker, q string, p harness.Popped) {
			b.AckOK(t, "g", p.Acks("retry")...)
			postOK(t, b, "/api/v1/consumer-groups/g/queues/"+q+"/partitions/p/skip", `{}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, q := shared(t)
			b.Configure(t, q, `{"retryLimit":0,"maxDeliveries":1}`)
			b.PushQueued(t, headerItems(q, "p")...)
			for range headerSets {
				p := b.PopPartition(t, q, "p", query)
				require.Len(t, p.Messages, 1)
				kill(t, b, q, p)
			}
			b.PopPartition(t, q, "p", query).RequireEmpty(t) // gives up the last expired message
			requireHeaderSets(t, len(headerSets), listedMessages(t, b, "/api/v1/dlq?queue="+q))

			dead := b.DLQ(t, q, "") // h3 comes first
			postOK(t, b, "/api/v1/dlq/"+dead[0].ID+"/replay", `{"onlyGroup":false}`)
			postOK(t, b, "/api/v1/messages/"+dead[0].PartitionID+"/h0/retry", `{"onlyGroup":false}`)
			require.Equal(t, [2]int{2, 0}, redriven(t, b, q, ""))
			requireHeaderSets(t, 2*len(headerSets), partitionMessages(t, b, q))
		})
	}
}

// All dead letters of staged rows have the offset -1, which must not make them one message.
func TestDeadLettersOfStagedRowsAreReplayedOneByOne(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	b.PushQueued(t, headerItems(q, "p")[0])
	giveUp(t, b, q, "p", "g", 0, "logged")
	b.DB.Exec(t, `INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", transaction_id, payload, headers, failed_at)
		SELECT $1::uuid, '__send__', -1, 's' || u.n, to_jsonb(u.n - 1), NULLIF(u.headers, '')::jsonb, now() + u.n * interval '1 ms' - interval '1 hour'
		FROM unnest($2::text[]) WITH ORDINALITY AS u (headers, n)`, b.DB.PartitionID(t, q, "p"), headerSets)
	dead := b.DLQ(t, q, "&consumerGroup=__send__")
	require.Nil(t, dead[0].Offset)
	postOK(t, b, "/api/v1/dlq/"+dead[0].ID+"/replay", `{}`)
	require.Equal(t, [2]int{2, 2}, redriven(t, b, q, `,"limit":2`))
	require.Equal(t, [2]int{2, 0}, redriven(t, b, q, ""))
	require.Equal(t, []string{"0", "3", "0", "1", "2", "0"}, allOf(t, b, q, "p"))
	requireHeaderSets(t, 6, partitionMessages(t, b, q))
}

// manyHeaders returns n headers.
func manyHeaders(n int) members {
	set := members{}
	for i := range n {
		set["k"+strconv.Itoa(i)] = "v"
	}
	return set
}

// longHeader returns one header whose name and value have n bytes, in fewer characters.
func longHeader(n int) members { return members{"k": "é" + strings.Repeat("x", n-3)} }

func TestLimitsOfHeaders(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	s := newStream(t, b, 1)
	item := fmt.Sprintf(`{"queue":%q,"partition":"p","payload":1,"headers":%%s}`, q)
	timer := fmt.Sprintf(`{"op":"schedule","queue":%q,"timerKey":"k","txn":"t","delayMs":3600000,"payload":"MQ==","headers":%%s}`, q)
	routes := []struct{ path, body string }{
		{"/api/v1/push", `{"items":[` + item + `]}`},
		{"/api/v1/transaction", `{"operations":[{"type":"push","items":[` + item + `]}]}`},
		{cyclePath, fmt.Sprintf(`{"query_id":%q,"partition_id":%q,"push_items":[%s]}`, s.id, s.partitionID, item)},
		{"/api/v1/timers", `{"operations":[` + timer + `]}`},
		{"/api/v1/transaction", `{"timers":[` + timer + `]}`},
	}
	for headers, text := range map[string]string{
		mustJSON(t, manyHeaders(65)): "more than the 64 entries", mustJSON(t, longHeader(8193)): "more than the 8192 bytes",
		`{"n":1}`: "must be a string", `{"n":null}`: "must be a string", `["a"]`: "an object of strings", `"a"`: "an object of strings",
		`{"":"a"}`: "is empty", `{"a":"1","a":"2"}`: "given twice", `{"a":"\u0000"}`: "NUL", `{"a":"\ud800"}`: "unpaired surrogate",
	} {
		for _, r := range routes {
			a := b.Post(t, r.path, fmt.Sprintf(r.body, headers))
			require.Equal(t, http.StatusBadRequest, a.Status, "%s: %s", r.path, a)
			require.Contains(t, string(a.Body), text, r.path)
			require.Contains(t, string(a.Body), "[0]", "the error names the item")
		}
	}
	require.False(t, b.DB.HasQueue(t, q))

	// Each timer replaces the one before it, with its headers.
	most, longest := mustJSON(t, manyHeaders(64)), mustJSON(t, longHeader(8192))
	for _, c := range []struct{ sent, want string }{{most, most}, {"null", ""}, {longest, longest}, {"{}", ""}} {
		for _, r := range routes {
			a := b.Post(t, r.path, fmt.Sprintf(r.body, c.sent))
			require.Less(t, a.Status, 300, "%s: %s", r.path, a)
			require.NotContains(t, string(a.Body), `"success":false`)
			require.Empty(t, a.Header.Get("Queen-Warning"))
		}
		stored := partitionMessages(t, b, q)
		require.Len(t, stored, 3)
		stored = append(stored, readAs[harness.Message](t, b, "/api/v1/timers/"+q+"/k"))
		stored = append(stored, readAs[struct{ Rows []harness.Message }](t, b, "/api/v1/timers/"+q).Rows[0])
		for _, m := range stored {
			requireHeaders(t, c.want, m.Headers)
		}
	}
}

func TestTheTraceOfARequestIsNotPropagatedByDefault(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	a, err := b.Call(t.Context(), http.MethodPost, "/api/v1/push", []byte(mustJSON(t, members{"items": headerItems(q, "p")})),
		"traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
	require.NoError(t, err)
	require.Equal(t, http.StatusCreated, a.Status, a)
	requireHeaderSets(t, len(headerSets), partitionMessages(t, b, q))
}
