package store

import "github.com/google/uuid"

// WebhookKey names a webhook.
type WebhookKey struct {
	Tenant uuid.UUID `json:"tenant"`
	Queue  string    `json:"queue"`
	Group  string    `json:"group"`
}

// Webhook is what a broker needs to send the requests of a webhook (webhook_definition_v1).
type Webhook struct {
	WebhookKey
	ID       uuid.UUID `json:"id"`
	Revision uuid.UUID `json:"revision"`
	Settings RawJSON   `json:"settings"`
	Secrets  []byte    `json:"secrets"`
	// KeyID names the key that Secrets is encrypted with, if any.
	KeyID string `json:"keyId"`
	// SecretAgeMs is the time since the last change of the secret.
	SecretAgeMs int64 `json:"secretAgeMs"`
}
