package webhooks

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// Database calls the procedures for webhooks.
type Database struct{ DB *pgdb.DB }

func (d *Deps) database() Database { return Database{d.DB.DB} }

// Write is a validated webhook.
type Write struct {
	Key
	// Replaces is the revision that the caller has read, or nil if it found no webhook.
	Replaces *uuid.UUID
	Settings json.RawMessage
	Secrets  []byte
	// KeyID names the key that Secrets is encrypted with, if any.
	KeyID string
	// HasOldSecret says that Secrets includes a previous secret. With SecretChanged, its 24 hours begin now.
	HasOldSecret, SecretChanged bool
}

// PutStatus is the outcome of PutWebhook.
type PutStatus string

// The outcomes of PutWebhook. Only the first two have written something.
const (
	WebhookCreated    PutStatus = "created"
	WebhookReplaced   PutStatus = "replaced"
	WebhookUnchanged  PutStatus = "unchanged"
	WebhookStale      PutStatus = "stale" // Replaces is not the current revision
	WebhookOverLimit  PutStatus = "limit"
	WebhookNeedsStart PutStatus = "start" // the queue has messages, and Settings no subscriptionMode
)

// PutWebhook replaces a webhook, or creates it with its queue and its group if the tenant has fewer than
// limit (webhook_put_v1). view is as from GetWebhook, and nil if the write was rejected.
func (d Database) PutWebhook(ctx context.Context, in Write, limit int) (status PutStatus, view json.RawMessage, err error) {
	const call = `SELECT r_status, r_view FROM queen.webhook_put_v1($1, $2, $3, $4, $5, $6, NULLIF($7, ''), $8, $9, $10)`
	err = sqlcall.For(d.DB, in.Tenant).Confirmed().Row(ctx, "put webhook", call, []any{
		in.Tenant, in.Queue, in.Group, in.Replaces, in.Settings, in.Secrets, in.KeyID, in.HasOldSecret, in.SecretChanged, limit,
	}, &status, (*[]byte)(&view))
	view, err = d.openingWebhooks()(view, err)
	return status, view, err
}

// openingWebhooks is opening for the responses of endpoints, in the webhooks at a path.
func (d Database) openingWebhooks(path ...string) func(json.RawMessage, error) (json.RawMessage, error) {
	last, recent := listing.Response.Opening(d.DB.Keys(), append(slices.Clip(path), "lastError")...), listing.Response.Opening(d.DB.Keys(), append(path, "recentErrors")...)
	return func(doc json.RawMessage, err error) (json.RawMessage, error) { return recent(last(doc, err)) }
}

// WebhookDefinition returns a webhook with its secrets, or nil (webhook_definition_v1).
func (d Database) WebhookDefinition(ctx context.Context, key Key) (w *Webhook, err error) {
	err = sqlcall.For(d.DB, key.Tenant).Row(ctx, "read webhook", `SELECT (SELECT queen.webhook_definition_v1(w) FROM queen.webhook_named_v1($1, $2, $3) AS w)`,
		[]any{key.Tenant, key.Queue, key.Group}, &w)
	return w, err
}

// FindWebhookForDelete reports whether a webhook exists (webhook_find_for_delete_v1). A repeated deletion
// relies on the result false, which therefore waits for the synchronous standbys.
func (d Database) FindWebhookForDelete(ctx context.Context, key Key) (exists bool, err error) {
	err = sqlcall.For(d.DB, key.Tenant).ConfirmedIf(func() bool { return !exists }).Row(ctx, "find webhook",
		`SELECT queen.webhook_find_for_delete_v1($1, $2, $3)`, []any{key.Tenant, key.Queue, key.Group}, &exists)
	return exists, err
}

// GetWebhook returns a webhook as a response shows it, or nil (webhook_get_v1). withQuery includes the
// path and query of its URL, and the responses of its endpoint.
func (d Database) GetWebhook(ctx context.Context, key Key, withQuery bool) (json.RawMessage, error) {
	return d.openingWebhooks()(
		sqlcall.For(d.DB, key.Tenant).JSON(ctx, "get webhook", `SELECT queen.webhook_get_v1($1, $2, $3, $4)`, key.Tenant, key.Queue, key.Group, withQuery))
}

// ListWebhooks returns a page of a tenant's webhooks by queue and group (webhooks_list_v1). queue filters
// unless it is empty, and withQuery is as for GetWebhook.
func (d Database) ListWebhooks(ctx context.Context, scope sqlcall.Scope, queue string, page store.SortedPage, withQuery bool) (json.RawMessage, error) {
	return d.openingWebhooks("webhooks")(
		sqlcall.Within(d.DB, scope).JSON(ctx, "list webhooks", `SELECT queen.webhooks_list_v1($1, NULLIF($2, ''), $3, $4, $5, $6)`,
			scope.Tenant, queue, page.Rank, page.After, page.Limit, withQuery))
}

// Key names a webhook.
type Key struct {
	Tenant uuid.UUID `json:"tenant"`
	Queue  string    `json:"queue"`
	Group  string    `json:"group"`
}

// Webhook is what a broker needs to send the requests of a webhook (webhook_definition_v1).
type Webhook struct {
	Key
	ID       uuid.UUID       `json:"id"`
	Revision uuid.UUID       `json:"revision"`
	Settings json.RawMessage `json:"settings"`
	Secrets  []byte          `json:"secrets"`
	// KeyID names the key that Secrets is encrypted with, if any.
	KeyID string `json:"keyId"`
	// SecretAgeMs is the time since the last change of the secret.
	SecretAgeMs int64 `json:"secretAgeMs"`
}
