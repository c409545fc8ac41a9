package webhooks_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestPauseResumeSeekAndSkip(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, noRetry, failOffset(1))
	h.operate(t, "pause", "")
	h.fill(t, 1, 3)
	h.requireOnly(t, 0)
	require.Equal(t, "paused", h.status(t).State)

	h.operate(t, "resume", "")
	h.awaitHalt(t)
	h.operate(t, "partitions/p0/skip", `{"offset":1}`)
	h.awaitCommitted(t, b.DB, "p0", 2)
	require.Len(t, b.DLQ(t, h.queue, ""), 1)

	h.SetReply(nil)
	h.operate(t, "seek", `{"toStart":true}`)
	h.requireAttempts(t, "0/1", "1/1", "2/1", "0/1", "1/1", "2/1")
}

// holdMidway pushes 100 messages to a new webhook, and calls during while the 50th waits for its
// response. By then the broker pops several at once. It requires that the others are not sent.
func holdMidway(t *testing.T, c *harness.Client, during func(*hook)) *hook {
	t.Helper()
	respond := make(chan struct{})
	h := newHook(t, c, noRetry, inTurn(append(make([]harness.Reply, 49), harness.Reply{Until: respond})...))
	h.fill(t, 1, 100)
	h.Await(t, 50)
	during(h)
	time.Sleep(takesEffect)
	close(respond)
	h.requireOnly(t, 50)
	return h
}

func TestPauseStopsMessagesThatArePopped(t *testing.T) {
	t.Parallel()
	h := holdMidway(t, harness.Shared(t).Client, func(h *hook) { h.operate(t, "pause", "") })
	h.operate(t, "resume", "")
	h.AwaitInOrder(t, 100)
	require.Len(t, h.attempts(), 100)
}

func TestSeekPassesMessagesThatArePopped(t *testing.T) {
	t.Parallel()
	h := holdMidway(t, harness.Shared(t).Client, func(h *hook) { h.operate(t, "seek", `{"toEnd":true}`) })
	h.fill(t, 1, 1)
	require.Equal(t, 100, h.Await(t, 51)[50].Offset)
}

func TestSkipPassesARequestThatHangs(t *testing.T) {
	t.Parallel()
	h := newHook(t, harness.Shared(t).Client, noRetry, inTurn(harness.Reply{Delay: time.Hour}))
	h.fill(t, 1, 2)
	h.Await(t, 1)
	h.operate(t, "partitions/p0/skip", `{"offset":0}`)
	h.requireAttempts(t, "0/1", "1/1")
	h.awaitOpen(t, 0)
}

func TestClientsCannotPopTheGroup(t *testing.T) {
	t.Parallel()
	for name, brokers := range map[string]func(*testing.T) []*harness.Broker{
		"shared": func(t *testing.T) []*harness.Broker { return harness.Shared(t).Each },
		"with a broker outside the mesh that has webhooks off": func(t *testing.T) []*harness.Broker {
			b := start(t, harness.Setup{Brokers: 2})
			return append(b.Each, b.Sibling(t))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			each, q := brokers(t), uuid.NewString()
			each[0].Configure(t, q, fmt.Sprintf(`{"namespace":%q,"task":%[1]q}`, q))
			popEverywhere := func(query string, status int, text string) {
				for _, b := range each {
					for _, route := range []string{"/queue/" + q + "?", "/queue/" + q + "/partition/p0?", "?namespace=" + q + "&", "?task=" + q + "&"} {
						var res harness.Response
						harness.Eventually(t, timeout, fmt.Sprint(route, query, " returns ", status), func() bool {
							res = b.Get(t, "/api/v1/pop"+route+"consumerGroup="+query)
							return (res.Status == http.StatusConflict) == (status == http.StatusConflict)
						})
						require.Contains(t, []int{status, http.StatusOK}, res.Status, res)
						require.Contains(t, string(res.Body), text)
					}
				}
			}
			h := prepareHook(t, each[0].Client, q, nil)
			popEverywhere(group, http.StatusNoContent, "")
			h.put(t, "")
			for _, query := range []string{"", "&wait=true", "&autoAck=true"} {
				popEverywhere(group+query, http.StatusConflict, `"code":"webhook_group"`)
			}
			popEverywhere("other", http.StatusNoContent, "")
			each[0].RequireNone(t, harness.PopPath(q+"-other", "consumerGroup="+group))
			requireOK(t, each[0].Delete(t, h.path))
			popEverywhere(group, http.StatusNoContent, "")
		})
	}
}

func TestPopThatAlreadyWaitsTakesNoMessageOfAWebhook(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := prepareHook(t, b.Client, uuid.NewString(), harness.Hang)
	b.Configure(t, h.queue, `{"namespace":"`+h.queue+`"}`)
	var pops sync.WaitGroup
	defer pops.Wait()
	for _, route := range []string{"/queue/" + h.queue + "?", "/queue/" + h.queue + "/partition/p9?", "?namespace=" + h.queue + "&"} {
		pops.Go(func() {
			res, err := b.Call(t.Context(), http.MethodGet, "/api/v1/pop"+route+"wait=true&timeout=8000&autoAck=true&consumerGroup="+group, nil)
			if assert.NoError(t, err) {
				assert.NotContains(t, string(res.Body), "transactionId", route)
			}
		})
	}
	time.Sleep(takesEffect) // a pop that comes later is rejected at once
	h.put(t, `"concurrency":1`)
	h.fill(t, 10, 1)
}

func TestDeletionUnderTrafficLeavesNothing(t *testing.T) {
	t.Parallel()
	b := start(t, harness.Setup{Brokers: 2})
	for name, path := range map[string]string{
		"webhook":          "webhooks/NAME/NAME",
		"group":            "consumer-groups/NAME",
		"group of a queue": "consumer-groups/NAME/queues/NAME",
		"cursors":          "consumer-groups/NAME/queues/NAME?deleteMetadata=false",
		"queue":            "resources/queues/NAME",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for range longtest.Pick(1, 10) {
				q := uuid.NewString()
				h := prepareHook(t, b.Client, q, func(d harness.Delivery) harness.Reply {
					if d.Index == 0 {
						return harness.Hang(d)
					}
					return harness.Reply{Reset: d.Index%3 == 0, Delay: 5 * time.Millisecond}
				})
				b.PutWebhook(t, q, q, h.URL, `"timeoutMs":900000,`+quickRetries)
				h.fill(t, 8, 500)
				h.Await(t, 50)
				requireOK(t, b.Delete(t, "/api/v1/"+strings.ReplaceAll(path, "NAME", q)))
				h.awaitOpen(t, 0)
				time.Sleep(takesEffect)
				h.requireOnly(t, len(h.Deliveries()))

				require.Equal(t, http.StatusNotFound, b.Get(t, harness.WebhookPath(q, q)).Status)
				require.Equal(t, name != "queue", b.DB.HasQueue(t, q))
				require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.webhooks WHERE queue = $1`, q))
				require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_consumers WHERE consumer_group = $1`, q), "cursors")
				require.Zero(t, harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.consumer_groups_metadata WHERE consumer_group = $1`, q), "registrations")
			}
		})
	}
}

func TestRecreatedWebhookStartsAnew(t *testing.T) {
	t.Parallel()
	old := newHook(t, harness.Shared(t).Client, "", always(harness.Reply{Status: http.StatusGone}))
	old.fill(t, 1, 2)
	old.awaitState(t, "paused")
	requireOK(t, old.client.Delete(t, old.path))
	h := prepareHook(t, old.client, old.queue, nil)
	h.put(t, `"subscriptionMode":"new"`)
	h.fill(t, 1, 1)
	h.requireAttempts(t, "2/1")
	require.Nil(t, h.status(t).LastError)
}
