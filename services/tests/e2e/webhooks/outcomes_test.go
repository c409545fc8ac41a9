package webhooks_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/freeport"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestFailureNamesItsCauseAndNothingPrivate(t *testing.T) {
	t.Parallel()
	const private = "only-for-the-endpoint"
	for name, c := range map[string]struct {
		reply          harness.Reply
		members, cause string
	}{
		"client error": {harness.Reply{Status: 404, Body: private}, "", "404"},
		"server error": {harness.Reply{Status: 500, Body: private}, "", "500"},
		"redirect":     {harness.Reply{Status: 307, Header: http.Header{"Location": {"/" + private}}}, "", "307"},
		"reset":        {harness.Reply{Reset: true}, "", "reset|closed"},
		"timeout":      {harness.Reply{Delay: time.Hour}, `,"timeoutMs":200`, "time|no response"},
		"closed port":  {harness.Reply{}, "", "refused"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := harness.Shared(t)
			h := prepareHook(t, b.Client, uuid.NewString(), always(c.reply))
			if name == "closed port" {
				h.URL = "http://" + freeport.Address(freeport.For(t))
			}
			h.URL += "/?key=" + private
			h.put(t, `"retryLimit":1,"retryDelay":10,"onExhausted":"dlq","headers":{"X-Key":"`+private+`"}`+c.members)
			h.fill(t, 1, 1)
			s := h.awaitStatus(t, "both attempts fail", func(s hookStatus) bool { return len(s.RecentErrors) == 2 })
			h.awaitCommitted(t, b.DB, "p0", 0)

			dead := b.DLQ(t, h.queue, "")
			require.Len(t, dead, 1)
			require.Regexp(t, c.cause, dead[0].ErrorMessage)
			require.Equal(t, "failing", s.State)
			require.Equal(t, &hookError{Error: dead[0].ErrorMessage, Status: c.reply.Status, Partition: "p0", Attempt: 2}, s.LastError)
			require.LessOrEqual(t, len(h.attempts()), 2)
			for _, one := range b.Each {
				require.NotContains(t, dead[0].ErrorMessage+one.Log(), private)
				require.NotContains(t, one.Log(), h.secret)
			}
		})
	}
}

func TestNameThatResolvesToARejectedAddressGetsNoRequest(t *testing.T) {
	t.Parallel()
	b := harness.StartOne(t, "QUEEN_WEBHOOK_ALLOW=127.0.0.2")
	h := prepareHook(t, b.Client, "q", nil)
	h.URL = strings.Replace(h.URL, "127.0.0.1", "localhost", 1)
	h.put(t, noRetry)
	h.fill(t, 1, 1)
	require.Contains(t, h.awaitHalt(t).LastError.Error, "QUEEN_WEBHOOK_ALLOW")
	require.Empty(t, h.attempts())
	awaitMetric(t, b, `queen_webhook_attempts_total{outcome="blocked"}`, 1)
}

func TestGonePausesTheGroupWithoutUsingARetry(t *testing.T) {
	t.Parallel()
	gone := harness.Reply{Status: http.StatusGone}
	h := newHook(t, harness.Shared(t).Client, noRetry, inTurn(harness.Reply{}, gone, gone))
	h.fill(t, 1, 3)
	for _, requests := range []int{2, 3} {
		h.awaitState(t, "paused")
		h.requireOnly(t, requests)
		h.operate(t, "resume", "")
	}
	h.requireAttempts(t, "0/1", "1/1", "1/1", "1/1", "2/1")
	h.awaitState(t, "active")
}

func TestRetryAfterHoldsOtherPartitionsForAMinuteAtMost(t *testing.T) {
	t.Parallel()
	h := newHook(t, harness.Shared(t).Client, `"concurrency":1`, inTurn(retryAfter(429, longtest.Pick("2", "3600"))))
	h.fill(t, 3, 1)
	h.AwaitInOrder(t, 2)
	got := h.Deliveries()
	require.GreaterOrEqual(t, got[1].Began.Sub(got[0].Ended), longtest.Pick(2*time.Second, time.Minute))
}

func TestExhaustedMessageHaltsOnlyItsPartition(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, `"retryLimit":2,"retryDelay":200,"retryBackoff":3`, failOffset(1))
	b.Configure(t, h.queue, `{"retryLimit":0,"retryMaxDelay":1,"onExhausted":"dlq"}`)
	h.fill(t, 1, 3)
	h.awaitHalt(t)
	h.requireAttempts(t, "0/1", "1/1", "1/2", "1/3")
	got := h.Deliveries()
	require.GreaterOrEqual(t, got[2].Began.Sub(got[1].Ended), 180*time.Millisecond)
	require.GreaterOrEqual(t, got[3].Began.Sub(got[2].Ended), 540*time.Millisecond)
	require.Empty(t, b.DLQ(t, h.queue, ""))

	b.AckOK(t, "other", b.PopPartition(t, h.queue, "p0", "consumerGroup=other&subscriptionMode=all&batch=1").Acks("failed")...)
	require.Len(t, b.DLQ(t, h.queue, ""), 1, "another group has the queue's options")

	b.PushEach(t, h.queue, "p1", 1)
	require.Equal(t, "p1", h.Await(t, 5)[4].Partition)
	h.SetReply(nil)
	h.operate(t, "partitions/p0/resume", "")
	h.AwaitInOrder(t, 4)
}

func TestExhaustedMessageBecomesADeadLetter(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, `"retryLimit":1,"retryDelay":10,"onExhausted":"dlq"`, failOffset(1))
	b.Configure(t, h.queue, `{"retryLimit":9,"retryDelay":300000,"onExhausted":"halt","deadLetterQueue":false,"dlqAfterMaxRetries":false}`)
	h.fill(t, 1, 3)
	h.requireAttempts(t, "0/1", "1/1", "1/2", "2/1")
	dead := b.DLQ(t, h.queue, "&consumerGroup="+group)
	require.Len(t, dead, 1)
	requireOK(t, b.Post(t, "/api/v1/dlq/"+dead[0].ID+"/replay", ""))
	require.Equal(t, "1", h.Await(t, 5)[4].Body)
}

// With the dedup window off, only the offset tells these messages apart.
func TestFailureAmongEqualTransactionIDsSkipsNothing(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := prepareHook(t, b.Client, uuid.NewString(), func(d harness.Delivery) harness.Reply {
		return harness.Reply{Status: map[bool]int{true: 500}[d.Offset%7 == 6 && d.Attempt == 1]}
	})
	b.Configure(t, h.queue, `{"dedupWindowSeconds":0}`)
	for range 30 {
		b.PushQueued(t, harness.Item{Queue: h.queue, TransactionID: "same", Payload: 1})
	}
	h.put(t, `"subscriptionMode":"all",`+quickRetries)
	h.AwaitInOrder(t, 30)
	require.Len(t, h.attempts(), 34)
}

func TestTenFailingPartitionsSlowTheWebhookUntilASuccess(t *testing.T) {
	t.Parallel()
	h := newHook(t, harness.Shared(t).Client, `"concurrency":1,`+quickRetries, always(harness.Reply{Status: 503}))
	h.fill(t, 9, 20)
	h.Await(t, 30)
	require.False(t, h.awaitState(t, "failing").Throttled, "nine partitions are too few")

	h.client.PushEach(t, h.queue, "tenth", 1)
	s := h.awaitStatus(t, "the webhook is throttled", func(s hookStatus) bool { return s.Throttled })
	require.Len(t, s.RecentErrors, 10)
	n := len(h.Deliveries())
	got := h.Await(t, n+4)
	require.GreaterOrEqual(t, got[n+3].Began.Sub(got[n].Ended), 2*time.Second)

	h.SetReply(nil)
	h.AwaitInOrder(t, 181) // at one a second, this would time out
	require.False(t, h.awaitState(t, "active").Throttled)
}

func TestChangedWebhookIsFailingUntilAMessageSucceeds(t *testing.T) {
	t.Parallel()
	h := newHook(t, harness.Shared(t).Client, noRetry, inTurn(harness.Reply{Status: 500}))
	h.fill(t, 1, 1)
	h.awaitHalt(t)
	h.put(t, `"concurrency":2`)
	h.requireOnly(t, 1)
	require.Equal(t, "failing", h.status(t).State)
	h.operate(t, "resume", "")
	h.awaitState(t, "active")
}

func TestRetryAfterOnlyLengthensTheRetryDelay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		reply   harness.Reply
		members string
		atLeast time.Duration
	}{
		"seconds":               {retryAfter(429, "2"), `"retryDelay":1`, 2 * time.Second},
		"at least the delay":    {retryAfter(429, "1"), `"retryDelay":3000,"retryBackoff":1`, 3 * time.Second},
		"at most retryMaxDelay": {retryAfter(503, time.Now().Add(24*time.Hour).UTC().Format(http.TimeFormat)), `"retryDelay":1,"retryMaxDelay":2000`, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHook(t, harness.Shared(t).Client, c.members, inTurn(c.reply))
			h.fill(t, 1, 1)
			h.requireAttempts(t, "0/1", "0/2")
			got := h.Deliveries()
			require.GreaterOrEqual(t, got[1].Began.Sub(got[0].Ended), c.atLeast)
			require.Equal(t, got[0].Header.Get("Webhook-Id"), got[1].Header.Get("Webhook-Id"))
			require.Greater(t, got[1].Header.Get("Webhook-Timestamp"), got[0].Header.Get("Webhook-Timestamp"))
			h.requireSigned(t, got[1])
		})
	}
}

func TestRejectedMessagesDoNotSlowOtherPartitions(t *testing.T) {
	t.Parallel()
	h := newHook(t, harness.Shared(t).Client, `"retryDelay":3600000`, func(d harness.Delivery) harness.Reply {
		return harness.Reply{Status: []int{400, 404, 422, 500}[d.Index%4]}
	})
	h.fill(t, 200, 1)
	h.Await(t, 200) // at one a second, this would time out
	require.False(t, h.awaitState(t, "failing").Throttled)
}
