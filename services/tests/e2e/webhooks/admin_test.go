package webhooks_test

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func requireRejected(t *testing.T, res harness.Response, status int, texts ...string) {
	t.Helper()
	require.Equal(t, status, res.Status, res)
	for _, text := range texts {
		require.Contains(t, string(res.Body), text)
	}
}

// tryPut is like put for a request that may be rejected.
func (h *hook) tryPut(t *testing.T, members string) harness.Response {
	t.Helper()
	return h.client.Put(t, h.path, strings.TrimSuffix(`{"url":"`+h.URL+`",`+members, ",")+"}")
}

// sendTest makes a test delivery and returns what has arrived.
func (h *hook) sendTest(t *testing.T) harness.Delivery {
	t.Helper()
	result := requireOK(t, h.client.Post(t, h.path+"/test", "")).Object(t)
	require.Equal(t, true, result["delivered"], result)
	all := h.Deliveries()
	require.Equal(t, result["id"], all[len(all)-1].Header.Get("Webhook-Id"))
	return all[len(all)-1]
}

// column returns an expression over the webhook's row as text.
func (h *hook) column(t *testing.T, db *harness.Database, expression string) string {
	t.Helper()
	return harness.Value[string](t, db, `SELECT (`+expression+`)::TEXT FROM queen.webhooks WHERE queue = $1`, h.queue)
}

func TestPutReplacesAllMembersAndAcceptsTheBodyOfARead(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, `"headers":{"X-One":"1","x-two":"2"},"filter":{"type":["a"]},"ratePerSecond":0.25,"retryBackoff":1.1,"onExhausted":"dlq"`, nil)
	revision := h.column(t, b.DB, "revision, updated_at")
	read := b.Get(t, h.path)
	require.Equal(t, []any{"X-One", "x-two"}, read.Object(t)["headers"])
	require.Empty(t, requireOK(t, b.Put(t, h.path, string(read.Body))).Header.Get("Queen-Warning"))
	require.Equal(t, revision, h.column(t, b.DB, "revision, updated_at"))

	res := requireOK(t, h.tryPut(t, `"headers":{"x-one":null,"X-Three":"3"},"retryDelay":2,"retryMaxDelay":1`))
	require.Contains(t, res.Header.Get("Queen-Warning"), "retryDelay exceeds retryMaxDelay")
	sent := h.sendTest(t).Header
	require.Equal(t, []string{"1", "", "3"}, []string{sent.Get("X-One"), sent.Get("X-Two"), sent.Get("X-Three")})

	got := h.tryPut(t, "").Object(t)
	for _, varying := range []string{"queue", "url", "createdAt", "updatedAt", "state", "broker"} {
		delete(got, varying)
	}
	text, err := json.Marshal(got)
	require.NoError(t, err)
	require.JSONEq(t, `{"group":"hook","created":false,"headers":[],"subscriptionMode":"all","timeoutMs":30000,"concurrency":16,
		"ratePerSecond":null,"filter":null,"retryLimit":30,"retryDelay":5000,"retryBackoff":2,"retryMaxDelay":3600000,"onExhausted":"halt",
		"oldSecretExpiresAt":null,"inFlight":0,"throttled":false,"haltedPartitions":0,"lastSuccessAt":null,"lastError":null,"recentErrors":[]}`, string(text))
}

func TestRejectedPutCreatesNothing(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := prepareHook(t, b.Client, rand.Text(), nil)
	body := `{"url":"` + h.URL + `"}`
	requireRejected(t, h.tryPut(t, `"only":{"type":["a"]}`), 400, "filter")
	requireRejected(t, h.tryPut(t, `"headers":["Authorization"]`), 400, "no stored value")
	requireRejected(t, b.Put(t, h.path+"?subscriptionMode=all", body), 400, "subscriptionMode")
	for _, name := range []string{"__QUEUE_MODE__", "__timer__", "__send__"} {
		requireRejected(t, b.Put(t, harness.WebhookPath(h.queue, name), body), 400, "reserved")
	}
	requireRejected(t, b.Put(t, harness.WebhookPath(h.queue, strings.Repeat("g", 1025)), body), 400, "1024")
	conditional, err := b.Call(t.Context(), http.MethodPut, h.path, []byte(body), "If-None-Match", "*")
	require.NoError(t, err)
	requireRejected(t, conditional, 400, "If-None-Match")
	require.False(t, b.DB.HasQueue(t, h.queue))
	requireRejected(t, b.Get(t, h.path), 404, "Webhook not found")
	requireRejected(t, b.Post(t, h.path+"/test", ""), 404, "Webhook not found")
}

func TestListPagesThroughAnyNames(t *testing.T) {
	t.Parallel()
	b, queue := harness.Shared(t), "é/1.% "+rand.Text()
	groups, next := []string{"a/test", "test", strings.Repeat("ü", 512)}, any("")
	for _, name := range groups {
		require.Equal(t, true, b.PutWebhook(t, queue, name, harness.StartReceiver(t, nil).URL, "")["created"])
	}
	for _, name := range groups {
		page := b.Get(t, "/api/v1/webhooks?limit=1&"+url.Values{"queue": {queue}, "after": {next.(string)}}.Encode()).Object(t)
		require.Equal(t, name, page["webhooks"].([]any)[0].(map[string]any)["group"])
		require.Equal(t, true, page["enabled"])
		next = page["next"]
	}
	require.Nil(t, next)
	requireRejected(t, b.Get(t, "/api/v1/webhooks?after=x"), 400, "next")
	requireRejected(t, b.Get(t, "/api/v1/webhooks?limit=0"), 400, "1 to 1000")
	require.NotEqual(t, http.StatusOK, b.Put(t, harness.WebhookPath(queue, "a")+"/b", `{"url":"`+harness.StartReceiver(t, nil).URL+`"}`).Status)
}

func TestGroupWithoutAWebhookKeepsItsRetryLimitAndItsCursor(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, `"retryLimit":7`, nil)
	b.PushEach(t, h.queue, "p", 1)
	b.AckOK(t, "plain", b.Pop(t, h.queue, "consumerGroup=plain&subscriptionMode=all&wait=true").Acks("completed")...)
	var partition struct{ Groups []struct{ RetryLimit int } }
	b.Get(t, "/api/v1/resources/queues/"+h.queue+"/partitions/p").Into(t, &partition)
	require.Equal(t, []struct{ RetryLimit int }{{7}, {3}}, partition.Groups)
	require.EqualValues(t, 7, b.Get(t, h.groupPath()+"/cursors").Object(t)["retryLimit"])

	require.Equal(t, false, b.Delete(t, harness.WebhookPath(h.queue, "plain")).Object(t)["deleted"])
	require.NotNil(t, b.DB.Cursor(t, h.queue, "p", "plain"))
	requireOK(t, b.Delete(t, h.groupPath()+"?deleteMetadata=false"))
	requireRejected(t, b.Get(t, h.path), 404)
}

func TestTestDeliveryReportsItsOutcomeAndChangesNothing(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, `"filter":{"type":["a"]},"ratePerSecond":0.001`, nil)
	d := h.sendTest(t)
	h.requireSigned(t, d)
	require.JSONEq(t, `{"type":"queen.test"}`, d.Body)
	require.Equal(t, "true", d.Header.Get("Queen-Test"))
	requireRejected(t, b.Post(t, h.path+"/test", `{"payload":1}`), 400, "payload")

	h.SetReply(always(harness.Reply{Status: http.StatusGone}))
	require.Subset(t, b.Post(t, h.path+"/test", "").Object(t), map[string]any{"delivered": false, "status": 410.0})
	h.put(t, `"timeoutMs":50`)
	h.SetReply(harness.Hang)
	result := b.Post(t, h.path+"/test", "").Object(t)
	require.Nil(t, result["status"])
	require.Contains(t, result["error"], "50 ms")
	h.awaitState(t, "active")
	require.Subset(t, b.Get(t, h.path).Object(t), map[string]any{"lastError": nil, "lastSuccessAt": nil})
}

func TestLimitsCountForEachTenant(t *testing.T) {
	t.Parallel()
	s := start(t, harness.Setup{Brokers: 1, Env: append(harness.TenancyByClaim(), "QUEEN_WEBHOOK_MAX_PER_TENANT=1")})
	release := make(chan struct{})
	first := newHook(t, s.WithToken(uuid.NewString()), "", always(harness.Reply{Until: release}))
	second := prepareHook(t, first.client, "second", nil)
	requireRejected(t, second.tryPut(t, ""), 403, `"webhook_limit"`, "QUEEN_WEBHOOK_MAX_PER_TENANT is 1")
	first.put(t, `"concurrency":1`)
	other := newHook(t, s.WithToken(uuid.NewString()), "", nil)

	var tests sync.WaitGroup
	for range 8 {
		tests.Go(func() {
			_, err := first.client.Call(t.Context(), http.MethodPost, first.path+"/test", nil)
			assert.NoError(t, err)
		})
	}
	first.Await(t, 8)
	requireRejected(t, first.client.Post(t, first.path+"/test", ""), 429, "8 for each tenant")
	other.sendTest(t)
	close(release)
	tests.Wait()
	first.sendTest(t)

	requireOK(t, first.client.Delete(t, first.path))
	second.put(t, "")
}

func TestBrokerThatMayNotConnectStillReadsAndDeletes(t *testing.T) {
	t.Parallel()
	s := start(t, harness.Setup{Brokers: 1})
	h := newHook(t, s.Client, "", nil)
	h.client = s.Sibling(t, "QUEEN_WEBHOOK_ALLOW=::1").Client
	requireRejected(t, h.tryPut(t, ""), 400, "127.0.0.1", "QUEEN_WEBHOOK_ALLOW")
	require.Equal(t, false, h.client.Post(t, h.path+"/test", "").Object(t)["delivered"])

	h.client = s.Sibling(t).Client
	requireRejected(t, h.tryPut(t, ""), 403, `"webhooks_disabled"`, "QUEEN_WEBHOOK_ALLOW")
	requireRejected(t, h.client.Post(t, h.path+"/test", ""), 403, `"webhooks_disabled"`)
	requireOK(t, h.client.Get(t, h.path))
	require.Equal(t, true, h.client.Delete(t, h.path).Object(t)["deleted"])
	require.JSONEq(t, `{"webhooks":[],"next":null,"enabled":false}`, string(h.client.Get(t, "/api/v1/webhooks").Body))
	require.Empty(t, h.Deliveries())
}

func TestExistingGroupKeepsItsConflation(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := prepareHook(t, b.Client, rand.Text(), nil)
	b.PushEach(t, h.queue, "p", 1)
	b.AckOK(t, group, b.Pop(t, h.queue, "subscriptionMode=all&conflation=true&wait=true&consumerGroup="+group).Acks("completed")...)
	b.PushEach(t, h.queue, "p", 3)
	h.put(t, "")
	h.awaitCommitted(t, b.DB, "p", 3)
	require.Equal(t, 3, h.Deliveries()[0].Offset)
}
