package webhooks

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// secretOfZeros is 24 zero bytes.
const secretOfZeros = "whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"

func storedEndpoint(t *testing.T, url string, hidden secrets, secretAge time.Duration) *endpoint {
	t.Helper()
	w := &Webhook{Key: Key{Queue: "orders/é"}, SecretAgeMs: secretAge.Milliseconds()}
	var err error
	w.Settings, err = json.Marshal(Settings{URL: url, TimeoutMs: 900_000, Concurrency: 16, RetryMaxDelay: 3_600_000})
	require.NoError(t, err)
	w.Secrets, err = json.Marshal(hidden)
	require.NoError(t, err)
	e, err := newEndpoint(w, nil)
	require.NoError(t, err)
	return e
}

func endpointAt(t *testing.T, url string) *endpoint {
	t.Helper()
	return storedEndpoint(t, url, secrets{Secret: secretOfZeros}, 0)
}

func TestEndpointSignsAKnownExample(t *testing.T) {
	t.Parallel()
	require.Equal(t, "v1,FKtbHnGkGy31JAYRdS7MAHxjzpiNuWbjDEdB5Crhogs=", endpointAt(t, "").signatures("m1", time.Unix(1700000000, 0), []byte(`{"a":1}`)))
}

func TestEndpointSignsWithTheOldSecretForADay(t *testing.T) {
	t.Parallel()
	old := endpointAt(t, "")
	current := storedEndpoint(t, "", secrets{Secret: secretOfZeros + "BBBB"}, 0)
	changed := storedEndpoint(t, "", secrets{Secret: secretOfZeros + "BBBB", OldSecret: secretOfZeros}, 23*time.Hour)
	before, after := time.Now().Add(59*time.Minute), time.Now().Add(time.Hour)
	require.Equal(t, current.signatures("m", before, nil)+" "+old.signatures("m", before, nil), changed.signatures("m", before, nil))
	require.Equal(t, current.signatures("m", after, nil), changed.signatures("m", after, nil))
}
