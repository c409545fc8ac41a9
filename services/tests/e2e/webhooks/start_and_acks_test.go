package webhooks_test

import (
	"crypto/rand"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestNewWebhookMustSayWhereItStartsInAQueueWithMessages(t *testing.T) {
	t.Parallel()
	b := start(t, harness.Setup{Brokers: 1})
	for kind, store := range map[string]func(queue string){
		"staged": func(queue string) { b.DB.ExecAsApplication(t, `SELECT queen.send('`+queue+`', '1')`) },
		"delayed": func(queue string) {
			b.Post(t, "/api/v1/push", `{"items":[{"queue":"`+queue+`","payload":1,"delayMs":3600000}]}`)
		},
		"pushed": func(queue string) { b.PushEach(t, queue, "p", 1) },
	} {
		h := prepareHook(t, b.Client, "q-"+rand.Text(), nil)
		store(h.queue)
		res, err := b.Call(t.Context(), http.MethodPut, h.path, []byte(`{"url":"`+h.URL+`"}`))
		require.NoError(t, err)
		require.Equal(t, http.StatusBadRequest, res.Status, kind)
		require.Equal(t, "webhook_start_required", res.Object(t)["code"])
		require.Equal(t, http.StatusNotFound, b.Get(t, h.path).Status)

		h.put(t, `"subscriptionMode":"all"`)
		h.put(t, `"concurrency":2`)
		require.Equal(t, "all", b.Get(t, h.path).Object(t)["subscriptionMode"], "a change keeps it")
		if kind == "pushed" {
			h.requireAttempts(t, "0/1")
		}
	}
}

func TestFailedAcksShowAndRepeatNoMessage(t *testing.T) {
	t.Parallel()
	b := start(t, harness.Setup{Brokers: 1})
	h := newHook(t, b.Client, "", nil)
	b.DB.Exec(t, `CREATE FUNCTION public.fail() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no acks'; END $$;
		CREATE TRIGGER fail BEFORE UPDATE ON queen.log_consumers FOR EACH ROW WHEN (NEW.committed > OLD.committed) EXECUTE FUNCTION public.fail()`)
	b.PushEach(t, h.queue, "p", 1)
	require.Contains(t, h.awaitState(t, "failing").LastError.Error, "cannot ack")
	require.Len(t, harness.Families(t, b.Client)["queen_webhook_failing"].GetMetric(), 1)
	require.Contains(t, string(b.Get(t, "/api/v1/findings?fresh=true").Body), "cannot store its acks")
	const expiry = `SELECT lease_expires_at::text FROM queen.log_consumers`
	first := harness.Value[string](t, b.DB, expiry)
	harness.Eventually(t, timeout, "the lease is renewed", func() bool { return harness.Value[string](t, b.DB, expiry) > first })

	b.DB.Exec(t, `DROP TRIGGER fail ON queen.log_consumers`)
	h.awaitState(t, "active")
	b.PushEach(t, h.queue, "p", 1)
	h.requireAttempts(t, "0/1", "1/1")
}
