package e2e_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	defaultsPath = "/api/v1/queue-defaults"
	safeDefaults = `{"maxDeliveries":5,"retentionEnabled":true,"completedRetentionSeconds":604800}`
)

func putDefaults(t *testing.T, c *harness.Client, options string) map[string]any {
	t.Helper()
	response := c.Put(t, defaultsPath, `{"options":`+options+`}`)
	require.Equal(t, http.StatusOK, response.Status, response)
	return response.Object(t)
}

// requireOptions requires some options of a queue.
func requireOptions(t *testing.T, c *harness.Client, queue string, want object) {
	t.Helper()
	options, _ := c.Get(t, "/api/v1/resources/queues/"+queue).Object(t)["options"].(map[string]any)
	for name, value := range want {
		require.EqualValues(t, value, options[name], "%s of %s", name, queue)
	}
}

func TestEveryWayToCreateAQueueAppliesTheDefaults(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, "QUEEN_WEBHOOK_ALLOW=127.0.0.1", harness.BuiltInDefaults)
	harness.StartSweeper(t, b.DB)
	b.Configure(t, "before", `{"retryLimit":3,"retryDelay":0}`)
	b.PushTogether(t, "before", "p", 1)
	failAll(t, b, "before", "g", 1)
	require.Equal(t, "none", b.Get(t, defaultsPath).Object(t)["source"])
	putDefaults(t, b.Client, safeDefaults)

	b.PushTogether(t, "shop.push", "p", 1)
	b.Pop(t, "pop", "consumerGroup=g")
	b.Commit(t, harness.Transaction{Operations: []any{harness.PushOp(harness.Item{Queue: "transaction", Payload: 1})}})
	b.Configure(t, "configure", `{}`)
	postOK(t, b, "/api/v1/configure", `{"queue":"merge","mode":"merge","options":{"retryLimit":1}}`)
	redriven(t, b, "before", `,"toQueue":"redrive"`)
	b.PutWebhook(t, "webhook", "g", harness.StartReceiver(t, harness.Hang).URL, "")
	postTimers(t, b, timerOf("timer", "k", 0, "1", ""))
	b.DB.ExecAsApplication(t, `SELECT queen.send('send', '1')`)
	for _, queue := range []string{"shop.push", "pop", "transaction", "configure", "merge", "redrive", "webhook", "timer", "send"} {
		harness.Eventually(t, time.Minute, "the queue "+queue+" exists", func() bool { return b.DB.HasQueue(t, queue) })
		requireOptions(t, b.Client, queue, object{"retryDelay": 2000, "retryBackoff": 2, "maxDeliveries": 5, "completedRetentionSeconds": 604800})
	}
	requireOptions(t, b.Client, "shop.push", object{"leaseTime": 60, "namespace": "shop"})
	requireOptions(t, b.Client, "configure", object{"leaseTime": 300})
	requireOptions(t, b.Client, "before", object{"retryDelay": 0, "maxDeliveries": 0})

	report := freshFindings(t, b.Client, "")
	require.Empty(t, report.kinds("retries"), "it is only a suggestion")
	require.Len(t, report.Suggestions, 1)
	require.Equal(t, []string{"no-retry-delay", "before"}, []string{report.Suggestions[0].Kind, report.Suggestions[0].Queue})
	require.Equal(t, http.StatusOK, b.Delete(t, defaultsPath).Status)
	b.PushTogether(t, "after", "p", 1)
	requireOptions(t, b.Client, "after", object{"retryLimit": 10, "retentionEnabled": false})
	requireOptions(t, b.Client, "pop", object{"maxDeliveries": 5})
}

func TestConfigureTakesTheDefaultsForWhatItOmitsOrResets(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	b.Configure(t, "q", `{"maxDeliveries":9,"retryDelay":7,"leaseTime":8}`)
	putDefaults(t, b.Client, `{"maxDeliveries":5,"retryDelay":900,"leaseTime":30}`)
	postOK(t, b, "/api/v1/configure", `{"queue":"q","mode":"merge","options":{"retryDelay":null}}`)
	requireOptions(t, b.Client, "q", object{"retryDelay": 900, "maxDeliveries": 9, "leaseTime": 8})
	b.Configure(t, "q", `{"maxDeliveries":null}`)
	requireOptions(t, b.Client, "q", object{"retryDelay": 900, "maxDeliveries": 5, "leaseTime": 30})
}

func TestDefaultsAreCheckedAndCanBeWrittenBack(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t)
	for body, text := range map[string]string{
		`{}`: "options", `{"options":null}`: "options", `{"options":[]}`: "options", `{"retryLimit":1}`: "unknown member",
		`{"options":{"retryLimt":1}}`: "retryLimit", `{"options":{"colour":1}}`: "unknown member", `{"options":{"retryLimit":-1}}`: "retryLimit",
		`{"options":{"onExhausted":"drop"}}`: "dlq, halt", `{"options":{"ttl":60}}`: "maxWaitTimeSeconds",
	} {
		response := b.Put(t, defaultsPath, body)
		require.Equal(t, http.StatusBadRequest, response.Status, body)
		require.Contains(t, response.Object(t)["error"], text, body)
	}
	stored := putDefaults(t, b.Client, `{"retry_limit":"7","leaseTime":null,"retryBackoff":3,"maxSize":5}`)
	require.JSONEq(t, `{"retryLimit":7,"retryBackoff":3,"maxSize":5}`, mustJSON(t, stored["options"]))
	require.Contains(t, mustJSON(t, stored["warnings"]), "retryDelay is 0")
	require.Equal(t, stored, b.Put(t, defaultsPath, mustJSON(t, stored)).Object(t))
	require.Equal(t, without(stored, "warnings"), b.Get(t, defaultsPath).Object(t))

	b.PushTogether(t, "bounded", "p", 5)
	harness.Eventually(t, time.Minute, "maxSize applies", func() bool { return pushStatus(t, b.Client, "bounded") == http.StatusTooManyRequests })
}

func TestTheDefaultsOfATenantOverlayThoseOfTheInstallation(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, append(harness.TenancyByHeader(), `QUEEN_QUEUE_DEFAULTS={"maxDeliveries":4}`)...)
	own, other := b.WithTenantHeader(uuid.NewString()), b.WithTenantHeader(uuid.NewString())
	putDefaults(t, own, `{"retryLimit":8}`)
	for c, want := range map[*harness.Client]object{own: {"maxDeliveries": 4, "retryLimit": 8}, other: {"maxDeliveries": 4, "retryLimit": 10}} {
		c.PushTogether(t, "q", "p", 1)
		requireOptions(t, c, "q", want)
	}
	require.Equal(t, "installation", own.Delete(t, defaultsPath).Object(t)["source"])

	harness.StartOn(t, b.DB, harness.TenancyByHeader()...)
	require.Equal(t, "installation", other.Get(t, defaultsPath).Object(t)["source"], "a broker without the variable has started")
	ended := harness.RunBroker(t, b.DB, []string{`QUEEN_QUEUE_DEFAULTS={"maxDelivery":4}`})
	require.Contains(t, fmt.Sprint(ended), "QUEEN_QUEUE_DEFAULTS")
}

func TestTheFirstMessagesOfAQueueFollowTheDefaults(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, keyEnv(firstKey)...)
	putDefaults(t, b.Client, `{"encryptionEnabled":true,"dedupWindowSeconds":0}`)
	item := secretItem("push", "push")
	item.TransactionID = "same"
	b.PushQueued(t, item, item)
	b.Commit(t, harness.Transaction{Operations: []any{harness.PushOp(secretItem("transaction", "transaction"))}})
	require.Equal(t, http.StatusOK, postTimers(t, b, timerOf("timer", "k", 0, secretOf("timer"), "")).Status)
	require.Empty(t, placesOfSecret(t, b.DB))

	b.DB.Exec(t, `SELECT queen.grant_application(current_user, $1, allow_plaintext => true)`, harness.Tenant())
	b.DB.Exec(t, `SELECT queen.send('send', '"`+secret+`"')`)
	harness.StartSweeper(t, b.DB, keyEnv(firstKey)...)
	for queue, n := range map[string]int{"push": 2, "transaction": 1, "timer": 1, "send": 1} {
		require.Contains(t, awaitPayloads(t, b, queue, n)[n-1], secret)
	}
	require.Empty(t, placesOfSecret(t, b.DB))
}
