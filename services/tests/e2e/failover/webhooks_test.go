package failover_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// The standby misses the deletion of one webhook and the creation of another.
func TestWebhooksFollowAFailoverThatTakesCommitsBack(t *testing.T) {
	t.Parallel()
	pair := harness.StartPair(t, harness.Asynchronous)
	s := harness.StartSetup(t, harness.Setup{Database: pair.DB, Brokers: 1, Env: []string{harness.AllowReceivers}})
	respond := make(chan struct{})
	kept := harness.StartReceiver(t, func(harness.Delivery) harness.Reply { return harness.Reply{Until: respond} })
	restored, lost := harness.StartReceiver(t, nil), harness.StartReceiver(t, nil)
	s.PutWebhook(t, "orders", "kept", kept.URL, "")
	s.PutWebhook(t, "mails", "restored", restored.URL, "")
	s.PushEach(t, "orders", "p", 10)
	kept.Await(t, 1)
	pair.Second.CatchUp(t)
	pair.Second.Stop(t)

	require.Equal(t, http.StatusOK, s.Delete(t, harness.WebhookPath("mails", "restored")).Status)
	s.PutWebhook(t, "mails", "lost", lost.URL, "")
	pair.First.Kill(t)
	close(respond)
	pair.Second.Start(t)
	pair.Second.Promote(t)
	kept.AwaitInOrder(t, 10)
	harness.Eventually(t, changeTimeout, "the broker knows the restored webhook", func() bool {
		return s.Get(t, harness.PopPath("mails", "consumerGroup=restored")).Status == http.StatusConflict
	})
	s.PushEach(t, "mails", "p", 3)
	restored.AwaitInOrder(t, 3)
	require.Empty(t, lost.Deliveries())
}
