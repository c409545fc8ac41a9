package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const anHourMs = 3_600_000

// pushWith pushes one item with further members.
func pushWith(t *testing.T, b *harness.Broker, queue, members string) harness.Response {
	t.Helper()
	return b.Post(t, "/api/v1/push", fmt.Sprintf(`{"items":[{"queue":%q,"payload":1,%s}]}`, queue, members))
}

func delayedCount(t *testing.T, b *harness.Broker, queue string) int {
	t.Helper()
	return harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_staged_delayed WHERE queue = $1`, queue)
}

// awaitMessages pops until it has n messages.
func awaitMessages(t *testing.T, c *harness.Client, queue string, n int) (got harness.Popped) {
	t.Helper()
	harness.Eventually(t, time.Minute, "the messages arrive", func() bool {
		popped, err := c.TryPop(t.Context(), harness.PopPath(queue, "autoAck=true&batch=100&wait=true&timeout=1000"))
		require.NoError(t, err)
		got.Messages = append(got.Messages, popped.Messages...)
		return len(got.Messages) >= n
	})
	return got
}

func TestADelayedItemTakesItsPlaceWhenItIsDue(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	harness.StartSweeper(t, b.DB)
	const exact = `{"n":18446744073709551615,"n":"\u0000"}`
	began := time.Now()
	results := b.Push(t,
		harness.Item{Queue: "q", Payload: "tomorrow", DeliverAt: began.Add(24 * time.Hour)},
		harness.Item{Queue: "q", Payload: json.RawMessage(exact), DelayMs: 700, TransactionID: "soon", Headers: object{"a": "b"}},
		harness.Item{Queue: "q", Payload: "repeated", DelayMs: 700, TransactionID: "soon"},
		harness.Item{Queue: "q", Payload: "next", DelayMs: 700},
		harness.Item{Queue: "q", Payload: "overdue", DeliverAt: began.Add(-time.Hour)},
		harness.Item{Queue: "q", Payload: "now"})
	for i, result := range results {
		require.Equal(t, map[bool]string{false: "queued", true: "duplicate"}[i == 2], result.Status, result)
	}
	got := awaitMessages(t, b.Client, "q", 4)
	require.GreaterOrEqual(t, time.Since(began), 700*time.Millisecond)
	require.Equal(t, []string{`"overdue"`, `"now"`, exact, `"next"`}, got.Payloads())
	soon, next := got.Messages[2], got.Messages[3]
	require.Equal(t, []any{results[1].MessageID, "soon", json.RawMessage(`{"a":"b"}`)}, []any{soon.ID, soon.TransactionID, soon.Headers})
	require.Equal(t, []string{results[3].MessageID, results[3].TransactionID}, []string{next.ID, next.TransactionID})
	require.Equal(t, 1, delayedCount(t, b, "q"))

	postOK(t, b, "/api/v1/resources/queues/q/purge", `{}`)
	require.Zero(t, delayedCount(t, b, "q"))

	b.PushQueued(t, harness.Item{Queue: "new", Payload: 1, DelayMs: anHourMs}, harness.Item{Queue: "other", Payload: 1, DelayMs: anHourMs})
	b.DeleteQueue(t, "new")
	require.Zero(t, delayedCount(t, b, "new"))
	require.True(t, b.DB.HasQueue(t, "other"))
}

func TestADelayedItemWithAKnownIDIsADuplicate(t *testing.T) {
	t.Parallel()
	b, q := shared(t)
	item := func(partition, id string, delayMs int64) harness.Item {
		return harness.Item{Queue: q, Partition: partition, TransactionID: id, Payload: 1, DelayMs: delayMs}
	}
	first := b.Push(t, item("ann", "stored", 0), item("ann", "waiting", anHourMs))
	again := b.Push(t, item("bob", "stored", anHourMs), item("ann", "waiting", 9*anHourMs), item("ann", "new", anHourMs), item("ann", "stored", anHourMs), item("bob", "waiting", anHourMs))
	var statuses []string
	for _, result := range again {
		statuses = append(statuses, result.Status)
	}
	require.Equal(t, []string{"queued", "duplicate", "queued", "duplicate", "queued"}, statuses)
	require.Equal(t, []string{first[1].MessageID, first[0].MessageID}, []string{again[1].MessageID, again[3].MessageID})
	require.Equal(t, 4, delayedCount(t, b, q))

	b.Configure(t, q, `{"dedupWindowSeconds":0}`)
	b.PushQueued(t, item("ann", "stored", anHourMs), item("ann", "waiting", anHourMs), item("ann", "waiting", anHourMs))
}

func TestEveryWayToAskForADelayIsHonouredOrRejected(t *testing.T) {
	t.Parallel()
	b, tomorrow := harness.Shared(t), time.Now().Add(24*time.Hour)
	for i, members := range []string{
		`"delayMs":86400000`, `"delay_ms":"86400000"`, `"delayMs":8.64e7`, `"delayMs":86399999.5,"deliverAt":null`,
		fmt.Sprintf(`"deliverAt":%q,"delayMs":0`, tomorrow.In(time.FixedZone("", 7200)).Format(time.RFC3339)),
		fmt.Sprintf(`"deliver_at":%q,"delayMs":null`, tomorrow.UTC().Format(time.DateTime)),
		fmt.Sprintf(`"deliverAt":%d`, tomorrow.Unix()), fmt.Sprintf(`"deliverAt":%d`, tomorrow.UnixMilli()),
	} {
		queue := fmt.Sprint(queueName(t), i)
		response := pushWith(t, b, queue, members)
		require.Equal(t, http.StatusCreated, response.Status, "%s: %s", members, response)
		require.Empty(t, response.Header.Get("Queen-Warning"))
		due := harness.Value[time.Time](t, b.DB, `SELECT deliver_at FROM queen.log_staged_delayed WHERE queue = $1`, queue)
		require.WithinDuration(t, tomorrow, due, 10*time.Minute, members)
	}

	queue := queueName(t)
	for members, text := range map[string]string{
		`"delay":5000`: `did you mean "delayMs"`, `"delaySeconds":5`: `did you mean "delayMs"`, `"dealyMs":5`: `did you mean "delayMs"`,
		`"delay_millis":5`: `did you mean "delayMs"`, `"delayMs":-1`: "from 0 to 315360000000", `"delayMs":315360000001`: "from 0 to 315360000000", `"delayMs":"NaN"`: "items[0].delayMs",
		`"delayMs":true`: "items[0].delayMs", `"deliverAt":"tomorrow"`: "RFC 3339", `"delayMs":1,"deliverAt":"2001-01-01"`: "only one of",
	} {
		response := pushWith(t, b, queue, members)
		require.Equal(t, http.StatusBadRequest, response.Status, "%s: %s", members, response)
		require.Contains(t, response.ErrorText(t), text)
	}
	for path, body := range map[string]string{
		"/api/v1/push":           `{"items":[{"queue":%q,"payload":1}],%s}`,
		"/api/v1/transaction":    `{"operations":[{"type":"push","items":[{"queue":%q,"payload":1,%s}]}]}`,
		"/api/v1/ephemeral/push": `{"queue":%q,"messages":[{"payload":1,%s}]}`,
	} {
		for _, members := range []string{`"delayMs":5`, `"deliver_at":"2999-01-01"`, `"delay":5`, `"delaySeconds":5`} {
			response := b.Post(t, path, fmt.Sprintf(body, queue, members))
			require.Equal(t, http.StatusBadRequest, response.Status, "%s %s: %s", path, members, response)
			require.Contains(t, string(response.Body), "did you mean")
		}
	}
	require.False(t, b.DB.HasQueue(t, queue))

	unset := []string{`"delay":0`, `"delaySeconds":null`, `"delayMs":0`, `"deliverAt":""`}
	for _, members := range unset {
		require.Equal(t, http.StatusCreated, pushWith(t, b, queue, members).Status, members)
	}
	require.Len(t, b.Pop(t, queue, "batch=10").Messages, len(unset))
	require.Equal(t, http.StatusCreated, pushWith(t, b, queue, `"delayMs":315360000000`).Status)
	require.Equal(t, 1, delayedCount(t, b, queue))
}

func TestADelayedItemHasTheSizeLimitOfAStagedMessage(t *testing.T) {
	b := harness.StartOne(t)
	harness.StartSweeper(t, b.DB)
	push := func(size int) harness.Response {
		return b.Post(t, "/api/v1/push", `{"items":[{"queue":"q","payload":0},{"queue":"q","delayMs":1,"payload":"`+strings.Repeat("x", size-2)+`"}]}`)
	}
	response := push(16<<20 + 1)
	require.Equal(t, http.StatusRequestEntityTooLarge, response.Status, response)
	require.Contains(t, string(response.Body), "items[1]")
	require.False(t, b.DB.HasQueue(t, "q"))
	require.Equal(t, http.StatusCreated, push(16<<20).Status)
	require.Len(t, awaitMessages(t, b.Client, "q", 2).Messages[1].Data, 16<<20)
}

func TestADelayedItemNeverWaitsInTheClear(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	unaware := b.Sibling(t, keyEnv(firstKey)...)
	unaware.PushTogether(t, "q", "other", 1) // it now remembers that the queue does not encrypt
	b.Configure(t, "q", encrypting)
	putDefaults(t, b.Client, encrypting)
	for queue, broker := range map[string]*harness.Broker{"q": unaware, "new": b} {
		item := secretItem(queue, "delayed")
		item.DelayMs = 1
		broker.PushQueued(t, item)
	}
	require.Empty(t, placesOfSecret(t, b.DB))
	require.Equal(t, []string{idOfKey(firstKey)}, neededKeys(t, b.DB))

	harness.StartSweeper(t, b.DB, keyEnv(secondKey, firstKey)...)
	reader := b.Sibling(t, keyEnv(secondKey, firstKey)...)
	require.Contains(t, awaitMessages(t, reader.Client, "q", 2).Payloads(), secretOf("delayed"))
	require.Equal(t, []string{secretOf("delayed")}, awaitMessages(t, reader.Client, "new", 1).Payloads())
	require.Empty(t, placesOfSecret(t, b.DB))
}

func TestADelayedItemBelongsToItsTenant(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, harness.TenancyByClaim()...)
	harness.StartSweeper(t, b.DB)
	tenant := uuid.NewString()
	owner, operator := b.WithSubject(tenant, "shop"), b.WithToken(harness.DefaultTenant)
	owner.PushQueued(t, harness.Item{Queue: "q", Payload: 1}, harness.Item{Queue: "q", Payload: 2, DelayMs: 1})
	got := awaitMessages(t, owner, "q", 2).Messages
	require.NotEmpty(t, got[0].ProducerSub)
	require.Equal(t, got[0].ProducerSub, got[1].ProducerSub)
	operator.Pop(t, "q", "").RequireEmpty(t)

	require.Less(t, operator.Post(t, "/api/v1/system/tenants/"+tenant+"/suspend", `{}`).Status, http.StatusMultipleChoices)
	direct := owner.Post(t, "/api/v1/push", `{"items":[{"queue":"q","payload":1}]}`)
	delayed := owner.Post(t, "/api/v1/push", `{"items":[{"queue":"q","payload":1,"delayMs":1}]}`)
	require.GreaterOrEqual(t, direct.Status, http.StatusBadRequest)
	require.Equal(t, direct.Status, delayed.Status, delayed)
	require.Zero(t, delayedCount(t, b, "q"))
}

func TestADelayedItemIsNotSpooled(t *testing.T) {
	t.Parallel()
	in, _ := startSpooling(t, harness.Setup{})
	holdPushes(t, in.Client, true)
	results := in.Push(t, harness.Item{Queue: "q", Payload: 1, DelayMs: anHourMs}, harness.Item{Queue: "q", Payload: 2})
	require.Equal(t, []string{"failed", "buffered"}, []string{results[0].Status, results[1].Status})
	require.Contains(t, results[0].Error, "not stored")
	require.Equal(t, http.StatusServiceUnavailable, pushWith(t, in.Broker, "q", `"delayMs":1000`).Status)
	require.Zero(t, delayedCount(t, in.Broker, "q"))

	holdPushes(t, in.Client, false)
	in.PushQueued(t, harness.Item{Queue: "q", Payload: 1, DelayMs: anHourMs})
	require.Equal(t, []string{"2"}, awaitMessages(t, in.Client, "q", 1).Payloads())
}

func TestATimerTakesJSONAndNeedsNoTransactionID(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	b.Configure(t, "q", encrypting)
	timer := func(key int, members string) string {
		return fmt.Sprintf(`{"op":"schedule","queue":"q","timerKey":"%d","delayMs":0,%s}`, key, members)
	}
	var response struct {
		Results []struct{ Txn, MessageID string }
	}
	require.NoError(t, json.Unmarshal(postTimers(t, b,
		timer(0, `"payload":`+secretOf("timer")), timer(1, `"payloadJson":"test","txn":null`), timer(2, `"payloadJson":null,"txn":""`),
		timer(3, `"payload":"WzFd","payloadJson":null`)).Body, &response))
	postOK(t, b, "/api/v1/transaction", `{"timers":[`+timer(4, `"payloadJson":[4, 5]`)+`]}`)
	require.Empty(t, placesOfSecret(t, b.DB))

	harness.StartSweeper(t, b.DB, keyEnv(firstKey)...)
	got := awaitMessages(t, b.Client, "q", 5)
	require.Equal(t, []string{secretOf("timer"), `"test"`, "null", "[1]", "[4, 5]"}, got.Payloads())
	require.Len(t, response.Results, 4)
	for i, result := range response.Results {
		require.Equal(t, []string{result.MessageID, result.MessageID}, []string{result.Txn, got.Messages[i].TransactionID})
	}

	for members, text := range map[string]string{
		`"payload":"e30=","payloadJson":{}`: "only one of", `"payloadJson":{},"payloadZstd":true`: "base64", `"payload":"hello"`: "payloadJson", `"payload":null`: "payloadJson",
		`"payloadJson":1,"transactionId":"mine"`: "did you mean",
	} {
		rejected := postTimers(t, b, timer(9, members))
		require.Equal(t, http.StatusBadRequest, rejected.Status, rejected)
		require.Contains(t, string(rejected.Body), text)
	}
}
