package webhooks

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/queenmq/queen/pkg/envelope"
	"github.com/queenmq/queen/pkg/store"
)

// endpoint is one revision of a webhook, prepared for sending. Its fields never change.
type endpoint struct {
	Settings
	target *url.URL
	header http.Header // what all its requests have in common

	signer, oldSigner *standardwebhooks.Webhook
	oldSignerUntil    time.Time // zero without an old secret

	dials chan struct{} // has an element for each connection that is being opened
}

func newEndpoint(w *store.Webhook, keys *envelope.Keyring) (*endpoint, error) {
	e := &endpoint{}
	if err := json.Unmarshal(w.Settings, &e.Settings); err != nil {
		return nil, fmt.Errorf("read the settings of the webhook: %w", err)
	}
	opened, err := openSecrets(keys, w.Secrets, w.KeyID)
	if err != nil {
		return nil, err
	}
	if e.target, err = url.Parse(e.URL); err != nil {
		return nil, errors.New("the URL of the webhook is not valid") // err would show its query.
	}
	e.target.RawQuery = escapeQuery(e.target.RawQuery)
	if e.signer, err = standardwebhooks.NewWebhook(opened.Secret); err != nil {
		return nil, fmt.Errorf("read the secret of the webhook: %w", err)
	}
	if opened.OldSecret != "" {
		if e.oldSigner, err = standardwebhooks.NewWebhook(opened.OldSecret); err != nil {
			return nil, fmt.Errorf("read the old secret of the webhook: %w", err)
		}
		e.oldSignerUntil = time.Now().Add(oldSecretSigns - time.Duration(w.SecretAgeMs)*time.Millisecond)
	}
	e.header = commonHeader(w.Queue, opened.Headers)
	e.dials = make(chan struct{}, max(e.Concurrency, 1))
	return e, nil
}

// signatures returns the value of webhook-signature. The library's Sign never fails.
func (e *endpoint) signatures(id string, now time.Time, payload []byte) string {
	current, _ := e.signer.Sign(id, now, payload)
	if !now.Before(e.oldSignerUntil) {
		return current
	}
	old, _ := e.oldSigner.Sign(id, now, payload)
	return current + " " + old
}
