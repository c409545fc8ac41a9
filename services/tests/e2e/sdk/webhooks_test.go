package sdk

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestWebhookIsSetChangedTestedAndDeleted(t *testing.T) {
	t.Parallel()
	const queue, group = "shop/orders é", "billing 100%"
	ctx, receiver := t.Context(), harness.StartReceiver(t, nil)
	c := connect(t, harness.Start(t, harness.AllowReceivers, "QUEEN_WEBHOOK_MAX_PER_TENANT=1"))
	options := client.WebhookOptions{
		SubscriptionMode: new("all"), Timeout: new(time.Minute), Concurrency: new(3), RatePerSecond: new(0.5), Filter: map[string][]string{"type": {"a", "b"}},
		RetryLimit: new(0), RetryDelay: new(time.Duration(0)), RetryBackoff: new(1.5), RetryMaxDelay: new(time.Second), OnExhausted: new("dlq"),
	}
	created, err := c.SetWebhook(ctx, client.WebhookSet{
		Queue: queue, Group: group, URL: receiver.URL + "/?k=v", Headers: map[string]string{"X-Kept": "1", "X-Changed": "2"}, Options: options,
	})
	require.NoError(t, err)
	require.True(t, created.Created)
	require.Regexp(t, "^whsec_", created.Secret)
	_, err = c.SetWebhook(ctx, client.WebhookSet{Queue: queue, Group: "second", URL: receiver.URL})
	require.ErrorIs(t, err, client.ErrWebhookLimit)

	read, err := c.Webhook(ctx, queue, group)
	require.NoError(t, err)
	require.Empty(t, read.Secret)
	settings := read.Settings()
	settings.Secret, settings.Headers["x-changed"] = client.NewWebhookSecret(), "3"
	changed, err := c.SetWebhook(ctx, settings)
	require.NoError(t, err)
	require.Equal(t, options, changed.Options)
	require.WithinDuration(t, time.Now().Add(24*time.Hour), changed.OldSecretExpiresAt, time.Hour)

	tested, err := c.TestWebhook(ctx, queue, group)
	require.NoError(t, err)
	require.True(t, tested.Delivered)
	got := receiver.Await(t, 1)[0]
	require.Equal(t, []string{"/?k=v", "1", "3", tested.ID}, []string{got.URI, got.Header.Get("X-Kept"), got.Header.Get("X-Changed"), got.Header.Get("Webhook-Id")})

	for _, existed := range []bool{true, false} {
		deleted, err := c.DeleteWebhook(ctx, queue, group)
		require.NoError(t, err)
		require.Equal(t, existed, deleted.Deleted)
	}
	_, err = c.Webhook(ctx, queue, group)
	require.ErrorIs(t, err, client.ErrNotFound)
}

func TestWebhookShowsItsErrorsAndStopsAConsumer(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	b := harness.Start(t, harness.AllowReceivers)
	c, receiver := connect(t, b), harness.StartReceiver(t, func(harness.Delivery) harness.Reply { return harness.Reply{Status: http.StatusTeapot} })
	consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: "q", Group: "g", Wait: time.Second},
		func(context.Context, *client.Delivery[any]) error { return nil })
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- consumer.Run(ctx) }()
	w, err := c.SetWebhook(ctx, client.WebhookSet{Queue: "q", Group: "g", URL: receiver.URL, Options: client.WebhookOptions{RetryLimit: new(0)}})
	require.NoError(t, err)
	require.ErrorIs(t, <-ended, client.ErrWebhookGroup)

	b.PushTogether(t, "q", "p", 1)
	harness.Eventually(t, time.Minute, "the partition halts", func() bool {
		w, err = c.Webhook(ctx, "q", "g")
		return err == nil && w.HaltedPartitions == 1 && w.State == client.WebhookFailing
	})
	require.Equal(t, []any{http.StatusTeapot, "p", 1}, []any{w.LastError.Status, w.LastError.Partition, w.LastError.Attempt})
	require.Equal(t, []client.WebhookFailure{*w.LastError}, w.RecentErrors)
	tested, err := c.TestWebhook(ctx, "q", "g")
	require.NoError(t, err)
	require.Equal(t, []any{false, http.StatusTeapot}, []any{tested.Delivered, tested.Status})
}

func TestWebhooksAreListedOverSeveralPages(t *testing.T) {
	t.Parallel()
	const count = 102
	c, receiver := connect(t, harness.Start(t, harness.AllowReceivers)), harness.StartReceiver(t, nil)
	results := make(chan error, count)
	for i := range count {
		go func() {
			_, err := c.SetWebhook(t.Context(), client.WebhookSet{
				Queue: fmt.Sprint("q", i%2), Group: fmt.Sprint("g", i), URL: receiver.URL, Secret: client.NewWebhookSecret(),
			})
			results <- err
		}()
	}
	for range count {
		require.NoError(t, <-results)
	}
	require.Len(t, listed(t, c.Webhooks(t.Context(), "")), count)
	require.Len(t, listed(t, c.Webhooks(t.Context(), "q1")), count/2)
}

func TestWebhooksAreOffByDefault(t *testing.T) {
	t.Parallel()
	c := connect(t, harness.Shared(t))
	enabled, err := c.WebhooksEnabled(t.Context())
	require.NoError(t, err)
	require.False(t, enabled)
	_, err = c.SetWebhook(t.Context(), client.WebhookSet{Queue: "q", Group: "g", URL: harness.StartReceiver(t, nil).URL})
	require.ErrorIs(t, err, client.ErrWebhooksDisabled)
}
