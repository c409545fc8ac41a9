package queenctl_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Every credential that these tests give contains the word "hidden".
const givenSecret = "whsec_hiddenAAAAAAAAAAAAAAAAAAAAAAAAAA"

var anySecret = regexp.MustCompile(`whsec_[A-Za-z0-9+/=]+`)

// secret returns the one secret that the command has printed.
func (r result) secret(t *testing.T) string {
	t.Helper()
	secrets := anySecret.FindAllString(r.stdout+r.stderr, -1)
	require.Len(t, secrets, 1, r)
	return secrets[0]
}

func (r result) withoutCredentials(t *testing.T) result {
	t.Helper()
	require.NotRegexp(t, "hidden[A-Z0-9]|"+anySecret.String(), r.stdout+r.stderr)
	return r
}

// testDelivery returns the request of "webhook test q g", which exactly these secrets must have signed.
func (c *ctl) testDelivery(t *testing.T, receiver *harness.Receiver, secrets ...string) harness.Delivery {
	t.Helper()
	c.ok(t, "webhook", "test", "q", "g")
	all := receiver.Deliveries()
	d := all[len(all)-1]
	var signatures []string
	for _, secret := range secrets {
		key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
		require.NoError(t, err)
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(d.Header.Get("Webhook-Id") + "." + d.Header.Get("Webhook-Timestamp") + "." + d.Body))
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	require.ElementsMatch(t, signatures, strings.Fields(d.Header.Get("Webhook-Signature")))
	return d
}

// setWebhook runs "webhook set q g" with flags that are separated by blanks.
func (c *ctl) setWebhook(t *testing.T, flags string) result {
	t.Helper()
	return c.run(t, "", strings.Fields("webhook set q g "+flags)...)
}

func TestWebhookSetChangesOnlyWhatItNames(t *testing.T) {
	t.Parallel()
	c, receiver := ownBroker(t, harness.AllowReceivers).with("AUTH=Bearer hidden1", "SECRET="+givenSecret), harness.StartReceiver(t, nil)
	c.file(t, "key", "\ufeffhidden2\r\n")
	c.setWebhook(t, "--url "+receiver.URL+`/?a=b --trace --secret-env SECRET --header-env Authorization=AUTH --header-file X-Key=key --header X-Old:hidden3
		--subscription-mode all --timeout 1m --rate 0.5 --filter type=a,b --filter type=c --retry-limit 0 --retry-delay 0 --retry-backoff 1.5
		--retry-max-delay 1d --on-exhausted dlq`).exits(t, 0, `Created queue "q"`, `"a,b" as one value`).withoutCredentials(t)
	require.Subset(t, c.setWebhook(t, "--concurrency 2").exits(t, 0).object(t), map[string]any{
		"url": receiver.URL + "/?a=b", "headers": []any{"Authorization", "X-Key", "X-Old"}, "subscriptionMode": "all", "timeoutMs": 60000.0,
		"concurrency": 2.0, "ratePerSecond": 0.5, "filter": map[string]any{"type": []any{"a,b", "c"}}, "retryLimit": 0.0, "retryDelay": 0.0,
		"retryBackoff": 1.5, "retryMaxDelay": 86400000.0, "onExhausted": "dlq",
	})
	for _, command := range []string{"list", "get q g"} {
		require.Contains(t, c.ok(t, strings.Fields("webhook "+command+" -o table")...).stdout, receiver.URL+"/?...")
	}
	require.Subset(t, c.setWebhook(t, "--reset rate,timeout --filter v=1 --remove-header x-old").exits(t, 0).object(t),
		map[string]any{"ratePerSecond": nil, "timeoutMs": 30000.0, "filter": map[string]any{"v": []any{"1"}}, "concurrency": 2.0})
	require.Nil(t, c.setWebhook(t, "--reset filter").exits(t, 0).object(t)["filter"])

	for flags, want := range map[string]string{
		"--concurrency 0": "1000", "--timeout 30": "add a unit", "--rate 0": "--reset rate", "--rate 1 --reset rate": "contradicts",
		"--secret=": "empty", "--secret hidden1": "base64", "--secret-env UNSET": "UNSET", "--secret-file missing": "missing", "--url=": "empty",
		"--header hidden1": "name of a header", "--header a=1 --header-env A=AUTH": "twice", "--header Host=hidden1": "Host", "--filter x": "name=value",
	} {
		c.setWebhook(t, flags).exits(t, 1, want).withoutCredentials(t)
	}
	header := c.testDelivery(t, receiver, givenSecret).Header
	require.Equal(t, []string{"Bearer hidden1", "hidden2", ""}, []string{header.Get("Authorization"), header.Get("X-Key"), header.Get("X-Old")})
}

func TestWebhookSecretIsPrintedOnceAndChanged(t *testing.T) {
	t.Parallel()
	c, receiver := ownBroker(t, harness.AllowReceivers), harness.StartReceiver(t, nil)
	for _, flag := range []string{"-q", "-otable", "-oyaml", "-ojsonpath=.state"} {
		c.ok(t, "webhook", "set", "q", "g"+flag, "--url", receiver.URL, flag).secret(t)
	}
	first := c.setWebhook(t, "--header X-Key=hidden1 --url "+receiver.URL).exits(t, 0).secret(t)
	c.setWebhook(t, "--url "+receiver.URL).exits(t, 0).withoutCredentials(t)
	second := c.ok(t, "webhook", "rotate-secret", "q", "g", "-o", "table").secret(t)
	c.run(t, "", "webhook", "rotate-secret", "q", "g").exits(t, 1, "--yes")
	c.testDelivery(t, receiver, first, second)
	c.run(t, givenSecret+"\n", "webhook", "rotate-secret", "q", "g", "--secret-file", "-", "--yes").exits(t, 0).withoutCredentials(t)
	require.Equal(t, "hidden1", c.testDelivery(t, receiver, second, givenSecret).Header.Get("X-Key"))

	losesResponses := c.proxy(t, "PUT /", func(w http.ResponseWriter, r *http.Request, broker http.Handler) {
		broker.ServeHTTP(httptest.NewRecorder(), r)
		w.WriteHeader(http.StatusBadGateway)
	})
	c.run(t, "", "webhook", "set", "q", "new", "--url", receiver.URL, "--server", losesResponses).exits(t, 2, "generated secret is lost")
	last := c.run(t, "", "webhook", "rotate-secret", "q", "g", "--yes", "--server", losesResponses).exits(t, 2).secret(t)
	c.testDelivery(t, receiver, givenSecret, last)
	require.Empty(t, c.setWebhook(t, "--secret "+last).exits(t, 0).stderr)
	c.setWebhook(t, "--secret "+first).exits(t, 0, "only the two latest secrets sign")
}

func TestWebhookIsInspectedAndDeleted(t *testing.T) {
	t.Parallel()
	c := ownBroker(t, harness.AllowReceivers, "QUEEN_WEBHOOK_MAX_PER_TENANT=1")
	receiver := harness.StartReceiver(t, func(harness.Delivery) harness.Reply { return harness.Reply{Status: http.StatusTeapot} })
	c.PushTogether(t, "q", "p", 2)
	c.ok(t, "replay", "q", "--cg", "g", "--to", "beginning")
	c.setWebhook(t, "--retry-limit 0").exits(t, 1, "--url")
	c.setWebhook(t, "--retry-limit 0 --url "+receiver.URL).exits(t, 1, "the group already exists", "--yes")
	c.setWebhook(t, "--retry-limit 0 --yes --url "+receiver.URL).exits(t, 0)
	c.run(t, "", "webhook", "set", "q", "second", "--url", receiver.URL).exits(t, 1, "QUEEN_WEBHOOK_MAX_PER_TENANT")
	c.run(t, "", "tail", "q", "--cg", "g", "--follow", "--yes").exits(t, 1, "webhook", "queenctl peek")
	require.Subset(t, c.run(t, "", "webhook", "test", "q", "g").exits(t, 1, "418").object(t), map[string]any{"delivered": false})
	harness.Eventually(t, time.Minute, "the webhook fails", func() bool { return c.Get(t, harness.WebhookPath("q", "g")).Object(t)["state"] == "failing" })
	require.Regexp(t, `q +g +failing +http.*418`, c.ok(t, "webhook", "list", "-o", "table").stdout)
	require.Regexp(t, `(?s)State: +failing.* p +0 +1 .*418`, c.ok(t, "webhook", "get", "q", "g", "-o", "table").stdout)
	c.run(t, "", "webhook", "list", "--queue", "other").exits(t, 1, "does not exist")
	require.Contains(t, c.ok(t, "__complete", "webhook", "get", "q", "").lines(), "g")

	c.run(t, "", "webhook", "delete", "q", "g").exits(t, 1, "--yes")
	c.ok(t, "webhook", "delete", "q", "g", "--yes")
	for _, command := range []string{"delete q g --yes", "get q g", "export"} {
		require.Empty(t, c.run(t, "", strings.Fields("webhook "+command)...).exits(t, 4).stderr)
	}
	c.run(t, "", "webhook", "test", "q", "g").exits(t, 1, `no webhook "g"`)
}

func TestWebhookCommandsSayWhyTheyAreUnavailable(t *testing.T) {
	t.Parallel()
	c, url := newTenant(t), harness.StartReceiver(t, nil).URL
	c.setWebhook(t, "--url "+url).exits(t, 1, "QUEEN_WEBHOOK_ALLOW")
	c.run(t, "", "webhook", "list").exits(t, 0, "QUEEN_WEBHOOK_ALLOW")
	c.run(t, "name: q\n---\n"+webhookDocument(url, ""), "apply", "-f", "-").exits(t, 1, "QUEEN_WEBHOOK_ALLOW", "nothing was changed")

	c.PushTogether(t, "q", "p", 1)
	wrongPath := c.proxy(t, "/api/v1/webhooks/", func(w http.ResponseWriter, r *http.Request, broker http.Handler) {
		r.URL.Path = "/api/v1/unknown"
		broker.ServeHTTP(w, r)
	})
	c.run(t, "", "webhook", "get", "q", "g", "--server", wrongPath).exits(t, 1, "path in its URL")
	reader := c.proxy(t, "/auth/me", func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		_, _ = io.WriteString(w, `{"roles":["read-only"]}`)
	})
	c.run(t, "", "webhook", "export", "--server", reader).exits(t, 3, "admin")
}
