package webhooks_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestRequestDescribesItsMessage(t *testing.T) {
	t.Parallel()
	const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	b := harness.Shared(t)
	h := prepareHook(t, b.Client, "größe "+uuid.NewString(), nil)
	h.URL += "/in%2Fbox?key=a+b%26&to[]={ü}"
	h.put(t, `"headers":{"Authorization":"Bearer fixed"}`)
	headers := map[string]string{"traceparent": traceparent, "tracestate": "a=b", "Authorization": "other", "note": "é😀\r\nX: y"}
	item := harness.Item{Queue: h.queue, Partition: "Zoë/50% +", TransactionID: "a b+ü", Payload: 1, Headers: headers}
	pushed := b.Push(t, item)[0]

	d := h.Await(t, 1)[0]
	h.requireSigned(t, d)
	require.Equal(t, "POST /in%2Fbox?key=a+b%26&to[]=%7B%C3%BC%7D", d.Method+" "+d.URI)
	for name, want := range map[string]string{
		"Content-Type": "application/json", "Webhook-Id": pushed.MessageID, "Authorization": "Bearer fixed", "Note": "",
		"Traceparent": traceparent, "Tracestate": "a=b", "Queen-Offset": "0", "Queen-Attempt": "1",
		"Queen-Queue": h.queue, "Queen-Partition": item.Partition, "Queen-Transaction-Id": item.TransactionID,
	} {
		require.Regexp(t, `^[ -~]*$`, d.Header.Get(name))
		got, err := url.PathUnescape(d.Header.Get(name))
		require.NoError(t, err)
		require.Equal(t, want, got, name)
	}
	want, err := json.Marshal(headers)
	require.NoError(t, err)
	require.JSONEq(t, string(want), d.Header.Get("Queen-Headers"))
	require.Regexp(t, `^[ -~]+$`, d.Header.Get("Queen-Headers"))
}

func TestBodyIsThePayloadByteForByte(t *testing.T) {
	t.Parallel()
	requireExactBodies(t, newHook(t, harness.Shared(t).Client, "", nil))
}

func requireExactBodies(t *testing.T, h *hook) {
	t.Helper()
	payloads := []string{
		"{ \"b\" : 1.50,\n\t\"a\":1e400, \"a\":[ ] }", `"<é>&\u00e9\u0000\ud83d\/"`, `null`, `false`, `""`, `12345678901234567890123`,
		`"` + strings.Repeat("large ", 400_000) + `"`,
	}
	for _, payload := range payloads {
		res := h.client.Post(t, "/api/v1/push", fmt.Sprintf(`{"items":[{"queue":%q,"payload":%s}]}`, h.queue, payload))
		require.Equal(t, http.StatusCreated, res.Status, res)
	}
	for i, d := range h.Await(t, len(payloads)) {
		require.Equal(t, payloads[i], d.Body)
		h.requireSigned(t, d)
	}
}

func TestEveryMessageArrivesOnceAndInOrder(t *testing.T) {
	t.Parallel()
	b, partitions := harness.Shared(t), longtest.Pick(100, 10_000)
	h := newHook(t, b.Client, "", nil)
	for range 3 {
		h.fill(t, partitions, 3)
	}
	h.AwaitInOrder(t, 9*partitions)
	h.awaitCommitted(t, b.DB, "p0", 8)
	s := h.awaitStatus(t, "the success shows", func(s hookStatus) bool { return s.LastSuccessAt != "" && s.InFlight == 0 })
	require.Nil(t, s.LastError)
	require.Len(t, h.attempts(), 9*partitions)
}

func TestWebhookContinuesAnExistingGroup(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := prepareHook(t, b.Client, uuid.NewString(), nil)
	h.fill(t, 1, 3)
	leased := b.PopPartition(t, h.queue, "p0", "subscriptionMode=all&batch=1&consumerGroup="+group)
	h.put(t, `"subscriptionMode":"new"`) // a pop of one partition has not said where the others start
	h.requireOnly(t, 0)
	b.AckOK(t, group, leased.Acks("completed")...)
	h.requireAttempts(t, "1/1", "2/1")
}

func TestFilterCompletesOtherMessagesWithoutARequest(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, `"filter":{"type":["paid","sent"],"region":["eu"]},`+quickRetries, inTurn(harness.Reply{Status: 500}))
	var items []harness.Item
	for _, headers := range []string{
		`{}`, `{"type":"paid","region":"eu"}`, `{"type":"paid"}`, `{"type":"new","region":"eu"}`,
		`{"type":"sent","region":"eu","more":"x"}`, `{"type":"sent","region":"us"}`,
	} {
		items = append(items, harness.Item{Queue: h.queue, Partition: "p0", Payload: 1, Headers: json.RawMessage(headers)})
	}
	b.PushQueued(t, items...)
	h.awaitCommitted(t, b.DB, "p0", 5)
	h.requireAttempts(t, "1/1", "1/2", "4/1")
}

func TestFilteredMessagesDoNotUseTheRate(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, `"filter":{"type":["paid"]},"ratePerSecond":0.01`, nil)
	h.fill(t, 1, 500)
	b.PushQueued(t, harness.Item{Queue: h.queue, Partition: "p0", Payload: 1, Headers: map[string]string{"type": "paid"}})
	h.requireAttempts(t, "500/1")
}

func TestRowChangeReachesTheEndpoint(t *testing.T) {
	t.Parallel()
	b := start(t, harness.Setup{Sweepers: 1})
	h := newHook(t, b.Client, "", nil)
	b.DB.Application(t, harness.Tenant())
	asApplication := "SET LOCAL SESSION AUTHORIZATION " + b.DB.Name + "_application; "
	b.DB.Exec(t, asApplication+`CREATE TABLE orders (customer TEXT, n INT);
		CREATE FUNCTION announce() RETURNS TRIGGER LANGUAGE plpgsql AS $$
		BEGIN PERFORM queen.send('`+h.queue+`', to_jsonb(NEW), NEW.customer); RETURN NULL; END $$;
		CREATE TRIGGER announce AFTER INSERT ON orders FOR EACH ROW EXECUTE FUNCTION announce()`)
	b.DB.Exec(t, `BEGIN; `+asApplication+`INSERT INTO orders VALUES ('c0', -1); ROLLBACK`)
	b.DB.Exec(t, asApplication+`INSERT INTO orders SELECT 'c' || i % 3, i / 3 FROM generate_series(0, 29) AS i`)
	h.AwaitInOrder(t, 30)
	for _, d := range h.Deliveries() {
		require.JSONEq(t, fmt.Sprintf(`{"customer":%q,"n":%d}`, d.Partition, d.Offset), d.Body)
		h.requireSigned(t, d)
	}
}

func TestRequestOutlastsItsLease(t *testing.T) {
	t.Parallel()
	b, respond := harness.Shared(t), make(chan struct{})
	h := prepareHook(t, b.Client, uuid.NewString(), inTurn(harness.Reply{Until: respond}))
	b.Configure(t, h.queue, `{"leaseTime":1,"maxDeliveries":1}`)
	h.put(t, noRetry)
	h.fill(t, 1, 2)
	h.Await(t, 1)
	expiry := func() time.Time { return *b.DB.Cursor(t, h.queue, "p0", group).ExpiresAt }
	first := expiry()
	harness.Eventually(t, timeout, "the lease is renewed", func() bool { return expiry().After(first) })
	time.Sleep(longtest.Pick(0, time.Until(expiry())))
	h.requireOnly(t, 1)
	close(respond)
	h.awaitCommitted(t, b.DB, "p0", 1)
	h.requireAttempts(t, "0/1", "1/1")
}

func TestNewURLGetsTheRemainingMessages(t *testing.T) {
	t.Parallel()
	old := newHook(t, harness.Shared(t).Client, quickRetries, failOffset(1))
	old.fill(t, 1, 3)
	old.Await(t, 2)
	h := prepareHook(t, old.client, old.queue, nil)
	h.put(t, quickRetries)
	for i, d := range h.Await(t, 2) {
		require.Equal(t, i+1, d.Offset)
		old.requireSigned(t, d)
	}
}

func TestChangeOfSettingsKeepsTheOrderAndTheConcurrency(t *testing.T) {
	t.Parallel()
	respond := make(chan struct{})
	h := newHook(t, harness.Shared(t).Client, `"concurrency":2,`+noRetry, always(harness.Reply{Until: respond}))
	h.fill(t, 8, 2)
	h.awaitOpen(t, 2)
	h.put(t, `"concurrency":5,`+noRetry)
	h.awaitOpen(t, 5)
	h.requireOnly(t, len(h.Deliveries()))
	close(respond)
	h.AwaitInOrder(t, 16)
}
