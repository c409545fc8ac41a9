package webhooks

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/queenmq/queen/pkg/envelope"
)

// oldSecretSigns is how long the previous secret also signs after a change.
const oldSecretSigns = 24 * time.Hour

// Settings are the members of a webhook that reads show. They are stored in this form.
type Settings struct {
	URL              string              `json:"url"`
	HeaderNames      []string            `json:"headers"`
	SubscriptionMode string              `json:"subscriptionMode"`
	TimeoutMs        int                 `json:"timeoutMs"`
	Concurrency      int                 `json:"concurrency"`
	RatePerSecond    *float64            `json:"ratePerSecond"`
	Filter           map[string][]string `json:"filter"`
	RetryLimit       int                 `json:"retryLimit"`
	RetryDelay       int                 `json:"retryDelay"`
	RetryBackoff     float64             `json:"retryBackoff"`
	RetryMaxDelay    int                 `json:"retryMaxDelay"`
	OnExhausted      string              `json:"onExhausted"`
}

// secrets are the members that no read shows. They are stored in this form, encrypted if the broker has a key.
type secrets struct {
	Secret    string            `json:"secret"`
	OldSecret string            `json:"oldSecret,omitempty"`
	Headers   map[string]string `json:"headers,omitempty"`
}

// openSecrets reads stored secrets. keyID is empty if they are not encrypted.
func openSecrets(keys *envelope.Keyring, stored []byte, keyID string) (s secrets, err error) {
	if keyID != "" {
		if stored, err = keys.Open(nil, stored); err != nil {
			return s, fmt.Errorf("decrypt the secrets of the webhook: %w", err)
		}
	}
	if err := json.Unmarshal(stored, &s); err != nil {
		return s, fmt.Errorf("read the secrets of the webhook: %w", err)
	}
	return s, nil
}
