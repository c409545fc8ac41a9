package client

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSetWebhookIsRepeatedOnlyIfNoSecretCanBeLost(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		status   int
		secret   string
		repeated bool
	}{{0, "", false}, {503, "", false}, {429, "", true}, {0, NewWebhookSecret(), true}, {503, NewWebhookSecret(), true}} {
		url, requests := respondWith(t, test.status, 200)
		_, err := mustNew(t, Config{URLs: []string{url}}).SetWebhook(t.Context(), WebhookSet{Queue: "q", Group: "g", URL: url, Secret: test.secret})
		require.Equal(t, test.repeated, requests.Load() == 2, test)
		if test.repeated {
			require.NoError(t, err)
		} else {
			require.ErrorContains(t, err, "generated secret is lost")
		}
	}
}

func TestSetWebhookRejectsWhatItCannotSend(t *testing.T) {
	t.Parallel()
	url, requests := respondWith(t, 200)
	for _, s := range []WebhookSet{
		{Queue: "q"},
		{Queue: "q", Group: "g", URL: "secret\xff"},
		{Queue: "q", Group: "g", Headers: map[string]string{"A": "secret\xff"}},
	} {
		_, err := mustNew(t, Config{URLs: []string{url}}).SetWebhook(t.Context(), s)
		require.ErrorIs(t, err, ErrInvalid)
		require.NotContains(t, err.Error(), "secret")
	}
	require.Zero(t, requests.Load())
}

func TestWebhookOptionsTellZeroFromUnset(t *testing.T) {
	t.Parallel()
	options := WebhookOptions{RetryLimit: new(0), RetryDelay: new(time.Duration(0)), Timeout: new(1500 * time.Microsecond)}
	encoded, err := json.Marshal(options)
	require.NoError(t, err)
	require.JSONEq(t, `{"retryLimit":0,"retryDelay":0,"timeoutMs":2}`, string(encoded))
	require.NoError(t, json.Unmarshal([]byte(`{"timeoutMs":null,"retryDelay":1000}`), &options))
	require.Equal(t, WebhookOptions{RetryLimit: new(0), RetryDelay: new(time.Second)}, options)
}

func TestErrorsOfWebhooksMatchByCode(t *testing.T) {
	t.Parallel()
	kinds := map[error]*Error{
		ErrWebhooksDisabled: {StatusCode: 403, Code: "webhooks_disabled"},
		ErrWebhookLimit:     {StatusCode: 403, Code: "webhook_limit"},
		ErrWebhookGroup:     {StatusCode: 409, Code: "webhook_group"},
	}
	for kind, own := range kinds {
		for _, err := range kinds {
			require.Equal(t, err == own, errors.Is(err, kind))
		}
		require.NotErrorIs(t, &Error{StatusCode: own.StatusCode}, kind)
	}
}
