package webhooks_test

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func randomSecret() string { return "whsec_" + base64.StdEncoding.EncodeToString([]byte(rand.Text())) }

// requireSigners requires that exactly these secrets sign a request.
func (h *hook) requireSigners(t *testing.T, secrets ...string) {
	t.Helper()
	d := h.sendTest(t)
	var want []string
	for _, secret := range secrets {
		want = append(want, signature(t, secret, d))
	}
	require.ElementsMatch(t, want, strings.Fields(d.Header.Get("Webhook-Signature")))
}

func TestOldSecretKeepsIts24HoursThroughOtherChanges(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := newHook(t, b.Client, "", nil)
	old, next := h.secret, randomSecret()
	require.NotNil(t, h.tryPut(t, `"secret":"`+next+`"`).Object(t)["oldSecretExpiresAt"])
	const age = `UPDATE queen.webhooks SET secret_changed_at = secret_changed_at - $2::TEXT::INTERVAL WHERE queue = $1`
	b.DB.Exec(t, age, h.queue, "23 hours 50 minutes")
	h.put(t, `"secret":"`+next+`","headers":{"A":"1"}`)
	h.put(t, `"concurrency":2`)
	h.requireSigners(t, next, old)

	b.DB.Exec(t, age, h.queue, "10 minutes")
	h.requireSigners(t, next)
	require.Nil(t, b.Get(t, h.path).Object(t)["oldSecretExpiresAt"])
}

func TestConcurrentPutsLoseNoSecret(t *testing.T) {
	t.Parallel()
	b := harness.Shared(t)
	h := prepareHook(t, b.Client, rand.Text(), nil)
	// putAtOnce sends a request for each secret and several without one. It returns the secrets of the responses.
	putAtOnce := func(secrets ...string) (returned []string) {
		responses := make([]harness.Response, 8)
		var puts sync.WaitGroup
		for i := range responses {
			body := fmt.Sprintf(`{"url":%q,"headers":{"A":%q}`, h.URL, rand.Text())
			if i < len(secrets) {
				body += `,"secret":"` + secrets[i] + `"`
			}
			puts.Go(func() {
				var err error
				responses[i], err = b.Call(t.Context(), http.MethodPut, h.path, []byte(body+"}"))
				assert.NoError(t, err)
			})
		}
		puts.Wait()
		for _, res := range responses {
			if secret, ok := requireOK(t, res).Object(t)["secret"].(string); ok {
				returned = append(returned, secret)
			}
		}
		return returned
	}
	generated := putAtOnce()
	require.Len(t, generated, 1)
	h.requireSigners(t, generated...)
	for range 3 {
		h.requireSigners(t, putAtOnce(randomSecret(), randomSecret())...)
	}
}

func TestSecretsFollowTheEncryptionKey(t *testing.T) {
	t.Parallel()
	first, second := strings.Repeat("1", 64), strings.Repeat("2", 64)
	s := start(t, harness.Setup{Brokers: 1, Env: []string{"QUEEN_ENCRYPTION_KEY="}})
	withKeys := func(current, old string) *harness.Client {
		return s.Sibling(t, harness.AllowReceivers, "QUEEN_ENCRYPTION_KEY="+current, "QUEEN_ENCRYPTION_OLD_KEYS="+old).Client
	}
	neededKeys := func() []string {
		return harness.Value[[]string](t, s.DB, `SELECT ARRAY(SELECT key_id FROM queen.encryption_keys_v1() WHERE timers)`)
	}
	const given, kept, stored = `"headers":{"Authorization":"in-a-header"}`, `"headers":["Authorization"]`, `settings, convert_from(secrets, 'UTF8')`
	h := newHook(t, s.Client, given, nil)
	require.Contains(t, h.column(t, s.DB, stored), h.secret)

	before, after := withKeys(first, ""), withKeys(second, first)
	for _, h.client = range []*harness.Client{before, after} {
		previous := neededKeys()
		h.put(t, kept)
		require.Len(t, neededKeys(), 1)
		require.NotEqual(t, previous, neededKeys())
		require.NotRegexp(t, "whsec_|in-a-header", h.column(t, s.DB, stored))
		revision := h.column(t, s.DB, "revision")
		h.put(t, given+`,"secret":"`+h.secret+`"`)
		require.Equal(t, revision, h.column(t, s.DB, "revision"))
		h.requireSigners(t, h.secret)
		require.Equal(t, "in-a-header", h.sendTest(t).Header.Get("Authorization"))
	}
	h.put(t, kept+`,"secret":"`+randomSecret()+`"`)

	h.client = before // it lacks the second key
	anew := `,"secret":"` + randomSecret() + `"`
	requireOK(t, before.Get(t, h.path))
	for _, res := range []harness.Response{h.tryPut(t, given), h.tryPut(t, kept+anew), before.Post(t, h.path+"/test", "")} {
		requireRejected(t, res, 503, "encryption_key_missing", neededKeys()[0])
	}
	h.put(t, given+anew)
	h.requireSigners(t, h.secret)
	require.Nil(t, before.Get(t, h.path).Object(t)["oldSecretExpiresAt"])

	require.Equal(t, true, s.Delete(t, h.path).Object(t)["deleted"], "a deletion needs no key")
	require.Empty(t, neededKeys())
}
