package manifest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

func TestVariantsGiveTheSameWebhook(t *testing.T) {
	folder := t.TempDir()
	t.Setenv("HOOK_AUTH", "Bearer x\n")
	require.NoError(t, os.WriteFile(filepath.Join(folder, "auth"), []byte("Bearer x\r\n"), 0o600))
	for _, text := range []string{
		"{kind: Webhook, name: g, queue: q, url: 'http://localhost', headers: {A: Bearer x}, config: {retryLimit: 0, filter: {v: ['1.0']}}}",
		"{kind: webhook, group: g, queue: q, URL: 'http://localhost', headers: {A: {env: HOOK_AUTH}}, retry-limit: '0', filter: {v: 1.0}}",
		`{"kind":"Webhook","name":"g","queue":"q","config":{"url":"http://localhost","headers":{"A":{"file":"auth"}},"retryLimit":0,"filter":{"v":[1.0]},"secret":null}}`,
	} {
		documents, err := Parse([]byte(text), folder, time.Now())
		require.NoError(t, err, text)
		require.Equal(t, map[string]any{"retryLimit": 0.0}, documents[0].Options, text)
		require.Equal(t, client.WebhookSet{
			Queue: "q", Group: "g", URL: "http://localhost", Headers: map[string]string{"A": "Bearer x"},
			Options: client.WebhookOptions{Filter: map[string][]string{"v": {"1.0"}}},
		}, documents[0].Webhook, text)
	}
}

func TestMistakesInAWebhookQuoteNoCredential(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                                     `needs "url"`,
		"url: localhost?hidden":                "line 4: url: it must be an http or https URL",
		"url: http://me:hidden@localhost":      "user information",
		"group: other":                         "keep one of the two",
		"timeout: 5":                           `did you mean "timeoutMs"?`,
		"timeoutMs: 5s":                        "so write 5000",
		"secret: hidden":                       "base64 of 24 to 64 bytes",
		"secret: ''":                           "base64 of 24 to 64 bytes",
		"secret: {env: whsec_hidden}":          "the name of an environment variable",
		"secret: {env: QUEEN_TEST_UNSET}":      "QUEEN_TEST_UNSET is not set",
		"secret: {file: whsec_hidden}":         "cannot be read",
		"secret: {file: '-'}":                  "secret: open",
		"secret: {value: hidden}":              "{env: NAME} or {file: PATH}",
		"config: {secret:whsec_hidden}":        "unknown option",
		"headers: A=hidden":                    "names and values",
		"headers: ['A: hidden']":               "names and values",
		"headers: [A: hidden]":                 "names and values",
		"headers: {a: hidden, A: null}":        "given twice",
		"headers: {Content-Type: hidden}":      "set by Queen or HTTP",
		`headers: {A: "hidden\nB: 1"}`:         "one line",
		"headers: {A: 'Bearer ${TOKEN}'}":      "not expanded",
		"headers: {A: !env TOKEN}":             "not expanded",
		"filter: {type: []}":                   "one or more values",
		"filter: {type: [a, null]}":            "one or more values",
		"filter: {}\nconfig: {filter: {a: b}}": "keep one of the two",
	} {
		_, err := Parse([]byte("kind: Webhook\nname: g\nqueue: q\n"+text), ".", time.Now())
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "hidden", text)
	}
}
