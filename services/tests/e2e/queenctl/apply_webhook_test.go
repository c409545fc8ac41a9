package queenctl_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func webhookDocument(url, more string) string {
	return "kind: Webhook\nname: g\nqueue: q\nurl: " + url + "\n" + more
}

func TestApplyReportsTheChangesOfAWebhook(t *testing.T) {
	t.Parallel()
	c, receiver := ownBroker(t, harness.AllowReceivers).with("SECRET="+givenSecret), harness.StartReceiver(t, nil)
	url := receiver.URL + "/hidden0?key=hidden1"
	apply := func(more string, flags ...string) result {
		file := c.file(t, "deploy/hooks.yaml", webhookDocument(url, more))
		return c.ok(t, append([]string{"apply", "-f", file, "-o", "table", "--trace"}, flags...)...)
	}
	lines := func(more string, flags ...string) []string {
		return apply(more, flags...).withoutCredentials(t).lines()
	}
	const first = "headers: {x-key: {file: key}}\nconfig: {retryLimit: 0, filter: {type: [b, a]}}\n"
	const changed, unchanged = "Webhook g in q changed", "Webhook g in q unchanged"
	c.file(t, "deploy/key", "hidden2\n")
	require.Contains(t, lines(first, "--dry-run"), "Webhook g in q would be created")
	require.Equal(t, http.StatusNotFound, c.Get(t, harness.WebhookPath("q", "g")).Status)
	generated := apply(first).exits(t, 0, `creates queue "q"`).secret(t)
	require.Equal(t, []string{unchanged}, lines(first))

	c.file(t, "deploy/key", "hidden3\n")
	require.Equal(t, []string{unchanged, "  ? not compared, because no read shows their values: headers.x-key"}, lines(first, "--dry-run"))
	require.Equal(t, []string{changed, "  ~ header values (not shown)"}, lines(first))
	require.Equal(t, []string{changed, "  ~ secret (not shown)"}, lines(first+"secret: {env: SECRET}"))
	require.Equal(t, []string{unchanged}, lines(first+"secret: {env: SECRET}"))

	for _, command := range []string{"export", "export q -o json", "export --with-urls", "get q g -o yaml", "list"} {
		exported := c.ok(t, strings.Fields("webhook "+command)...).stdout
		require.Equal(t, []string{unchanged}, c.run(t, exported, "apply", "-f", "-", "-o", "table").exits(t, 0).lines(), command)
	}
	require.Equal(t, "hidden3", c.testDelivery(t, receiver, generated, givenSecret).Header.Get("X-Key"))

	shortened := strings.Replace(c.ok(t, "webhook", "get", "q", "g", "-o", "json").stdout, `/hidden0?key=hidden1"`, `","urlShortened":true`, 1)
	require.Equal(t, []string{unchanged}, c.run(t, shortened, "apply", "-f", "-", "-o", "table").exits(t, 0).lines())
	exported := c.ok(t, "webhook", "export").withoutCredentials(t).stdout
	c.run(t, strings.Replace(exported, "name: g", "name: new", 1), "apply", "-f", "-").exits(t, 1, "no stored url", "--with-urls")
	require.Contains(t, c.ok(t, "webhook", "export", "--with-urls").stdout, url)

	url += "4"
	require.Equal(t, []string{
		changed, `  - headers: ["x-key"] -> null (default)`, `  - filter: {"type":["b","a"]} -> null (default)`,
		"  ~ concurrency: 16 -> 2", "  - retryLimit: 0 -> 30 (default)", "  ~ url path or query (not shown)",
	}, lines("concurrency: 2"))
	c.run(t, webhookDocument(url, "headers: {x-key: null}"), "apply", "-f", "-").exits(t, 1, "no stored value", "nothing was changed")
}

func TestApplyPrintsAWebhooksSecretDespiteALaterFailure(t *testing.T) {
	t.Parallel()
	c, receiver := ownBroker(t, harness.AllowReceivers, "QUEEN_WEBHOOK_MAX_PER_TENANT=1"), harness.StartReceiver(t, nil)
	documents := webhookDocument(receiver.URL, "---\nkind: Webhook\nname: second\nqueue: q\nurl: "+receiver.URL)
	c.testDelivery(t, receiver, c.run(t, documents, "apply", "-f", "-", "-q").exits(t, 1, "1 of 2 documents").secret(t))
}

func TestApplyHasTheBrokersRulesForWebhooks(t *testing.T) {
	t.Parallel()
	c, url := ownBroker(t, harness.AllowReceivers), harness.StartReceiver(t, nil).URL
	dryRun := func(members string) result {
		return c.run(t, webhookDocument(url, "config: {"+members+"}"), "apply", "-f", "-", "--dry-run", "-o", "table")
	}
	for _, members := range []string{
		``,
		`"timeoutMs":1,"concurrency":1,"ratePerSecond":0.0001,"retryLimit":0,"retryDelay":0,"retryBackoff":1,"retryMaxDelay":0,"subscriptionMode":"all"`,
		`"timeoutMs":900000,"concurrency":1000,"ratePerSecond":1e6,"retryLimit":2147483647,"retryDelay":604800000,"retryMaxDelay":604800000,"retryBackoff":1000,"filter":{}`,
	} {
		c.PutWebhook(t, "q", "g", url, members)
		require.Equal(t, []string{"Webhook g in q unchanged"}, dryRun(members).exits(t, 0).lines())
	}
	for member := range strings.FieldsSeq(`"timeoutMs":0 "timeoutMs":900001 "concurrency":0 "concurrency":1001 "ratePerSecond":0.00009
		"ratePerSecond":1000001 "retryLimit":-1 "retryDelay":604800001 "retryMaxDelay":604800001 "retryBackoff":0.9 "retryBackoff":1001 "onExhausted":"drop"
		"headers":{"User-Agent":"a"} "headers":{"Queen-A":"a"} "filter":{"a":[]}`) {
		require.Equal(t, http.StatusBadRequest, c.Put(t, harness.WebhookPath("q", "g"), fmt.Sprintf(`{"url":%q,%s}`, url, member)).Status, member)
		dryRun(member).exits(t, 1, "line 5")
	}
}
