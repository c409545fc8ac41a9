package client

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
)

const (
	webhooksPath = "/api/v1/webhooks"
	webhookPath  = webhooksPath + "/%s/%s"
	// webhookTestWait is how long a broker waits for the endpoint in a test.
	webhookTestWait    = 20 * time.Second
	webhookSecretBytes = 32
)

// WebhookSet describes a consumer group whose messages the brokers send to an HTTP endpoint.
type WebhookSet struct {
	// Queue, Group and URL are required.
	Queue, Group, URL string
	// Secret signs the requests; see [NewWebhookSecret]. If it is empty, an existing webhook keeps its
	// secret, and a new one gets a generated one. After a change, the old secret also signs for 24 hours.
	Secret string
	// Headers are sent with every request.
	Headers map[string]string
	// KeepHeaders names the stored headers that keep their values, unless Headers has new ones.
	// A stored header that is in neither is removed.
	KeepHeaders []string
	Options     WebhookOptions
}

// WebhookState says whether a webhook delivers.
type WebhookState string

// The states of a webhook. It has the first one that holds.
const (
	// WebhookPaused means that an operator or a 410 has paused the group. See [Client.Resume].
	WebhookPaused WebhookState = "paused"
	// WebhookUnassigned means that no broker runs the webhook.
	WebhookUnassigned WebhookState = "unassigned"
	// WebhookFailing means that the last attempt failed.
	WebhookFailing WebhookState = "failing"
	WebhookActive  WebhookState = "active"
)

// Webhook is a stored webhook and the state of its deliveries, which is about a second old.
type Webhook struct {
	Original
	Queue string `json:"queue"`
	Group string `json:"group"`
	// URL has its path and query only for an admin. URLShortened is true if they are missing.
	URL          string         `json:"url"`
	URLShortened bool           `json:"urlShortened"`
	HeaderNames  []string       `json:"headers"`
	Options      WebhookOptions `json:"options"`
	CreatedAt    time.Time      `json:"createdAt"`
	UpdatedAt    time.Time      `json:"updatedAt"`
	// OldSecretExpiresAt is zero unless the previous secret still signs.
	OldSecretExpiresAt time.Time `json:"oldSecretExpiresAt"`

	// Created is true if this call of [Client.SetWebhook] created the webhook. It is false if an attempt
	// whose response was lost did.
	Created bool `json:"created"`
	// Secret is returned only by the call that generated or gave it. Raw then has it too.
	Secret string `json:"secret"`

	State WebhookState `json:"state"`
	// Broker runs the webhook, and has InFlight requests under way.
	Broker   string `json:"broker"`
	InFlight int    `json:"inFlight"`
	// Throttled means that the endpoint seems down or overloaded, so it gets one request a second.
	Throttled        bool            `json:"throttled"`
	HaltedPartitions int64           `json:"haltedPartitions"`
	LastSuccessAt    time.Time       `json:"lastSuccessAt"`
	LastError        *WebhookFailure `json:"lastError"`
	// RecentErrors has up to 10 errors, the newest first.
	RecentErrors []WebhookFailure `json:"recentErrors"`
}

// WebhookFailure is an error that a webhook had.
type WebhookFailure struct {
	At    time.Time `json:"at"`
	Error string    `json:"error"`
	// Status is zero if the endpoint did not respond.
	Status int `json:"status"`
	// Partition, Offset and Attempt are zero for an error outside a request, such as a failed pop.
	Partition string `json:"partition"`
	Offset    int64  `json:"offset"`
	Attempt   int    `json:"attempt"`
	// Response is the start of the response's body. Only an admin gets it, and only from brokers with
	// QUEEN_WEBHOOK_SHOW_RESPONSES.
	Response string `json:"response"`
}

// UnmarshalJSON reads a webhook of the API, which has the options among its other members.
func (w *Webhook) UnmarshalJSON(data []byte) error {
	type fields Webhook
	if err := json.Unmarshal(data, (*fields)(w)); err != nil {
		return err
	}
	return json.Unmarshal(data, &w.Options)
}

// Settings returns the argument of [Client.SetWebhook] that changes nothing. Edit it to change some
// settings and keep the others. That undoes a change which is made between the read and the write.
// A shortened URL is left out, so that it cannot replace the whole one.
func (w Webhook) Settings() WebhookSet {
	if w.URLShortened {
		w.URL = ""
	}
	return WebhookSet{
		Queue: w.Queue, Group: w.Group, URL: w.URL,
		Headers: map[string]string{}, KeepHeaders: slices.Clone(w.HeaderNames), Options: w.Options,
	}
}

// NewWebhookSecret returns a random secret in the format of Standard Webhooks.
func NewWebhookSecret() string {
	key := make([]byte, webhookSecretBytes)
	_, _ = rand.Read(key) // never fails
	return "whsec_" + base64.StdEncoding.EncodeToString(key)
}

// SetWebhook creates a webhook with its queue and group, or replaces all its settings but the secret.
//
// Without a Secret, the call is not repeated after an attempt that may have taken effect, because only
// the first response has the generated secret. After such an error, call it again with a Secret.
func (c *Client) SetWebhook(ctx context.Context, s WebhookSet) (Webhook, error) {
	body := struct {
		URL     string             `json:"url"`
		Secret  string             `json:"secret,omitempty"`
		Headers map[string]*string `json:"headers,omitempty"`
		webhookMembers
	}{s.URL, s.Secret, s.headers(), s.Options.members()}
	request := Request{Method: http.MethodPut, Path: Path(webhookPath, s.Queue, s.Group), Body: body, Idempotent: s.Secret != ""}
	w, err := callFor[Webhook](ctx, c, request)
	if err != nil && s.Secret == "" && !withoutEffect(err) && !errors.Is(err, ErrInvalid) {
		err = fmt.Errorf("%w; if this call created the webhook, its generated secret is lost, so set another", err)
	}
	return w, err
}

// headers returns the member headers, in which null keeps a stored value.
func (s WebhookSet) headers() map[string]*string {
	headers := map[string]*string{}
	for _, name := range s.KeepHeaders {
		headers[name] = nil
	}
	for name, value := range s.Headers {
		maps.DeleteFunc(headers, func(kept string, v *string) bool { return v == nil && strings.EqualFold(kept, name) })
		headers[name] = &value
	}
	return headers
}

// Webhook reads a webhook, or returns an error that matches [ErrNotFound].
func (c *Client) Webhook(ctx context.Context, queue, group string) (Webhook, error) {
	return callFor[Webhook](ctx, c, Request{Path: Path(webhookPath, queue, group)})
}

// Webhooks lists the webhooks of a queue, or of all queues if it is empty, by queue and group.
func (c *Client) Webhooks(ctx context.Context, queue string) iter.Seq2[Webhook, error] {
	return listOf[Webhook](ctx, c, webhooksPath, pageQueryOf(payloadPageSize, "queue", queue), "webhooks")
}

// WebhooksEnabled reports whether the broker has QUEEN_WEBHOOK_ALLOW. Without it, webhooks can only
// be read and deleted.
func (c *Client) WebhooksEnabled(ctx context.Context) (bool, error) {
	var page struct{ Enabled bool }
	err := c.Do(ctx, Request{Path: webhooksPath, Query: pageQueryOf(1)}, &page)
	return page.Enabled, err
}

// WebhookDeleted is the result of deleting a webhook.
type WebhookDeleted struct {
	Original
	Queue string `json:"queue"`
	Group string `json:"group"`
	// Deleted is false if there was no such webhook, or if an attempt whose response was lost deleted it.
	Deleted bool `json:"deleted"`
}

// DeleteWebhook deletes a webhook and its group. A missing one is not an error, and a group without a
// webhook is left alone.
func (c *Client) DeleteWebhook(ctx context.Context, queue, group string) (WebhookDeleted, error) {
	return callFor[WebhookDeleted](ctx, c, Request{Method: http.MethodDelete, Path: Path(webhookPath, queue, group), Idempotent: true})
}

// WebhookTested is the result of a test delivery.
type WebhookTested struct {
	Original
	// Delivered is true for a 2xx. Otherwise Error names the status or the cause.
	Delivered bool   `json:"delivered"`
	Error     string `json:"error"`
	// Status is zero if the endpoint did not respond.
	Status     int   `json:"status"`
	DurationMs int64 `json:"durationMs"`
	// Response is as in [WebhookFailure].
	Response string `json:"response"`
	// ID is the request's webhook-id.
	ID string `json:"id"`
}

// TestWebhook has the broker send one signed request with the body {"type":"queen.test"}. A failure
// of the endpoint is in the result, and is not an error.
func (c *Client) TestWebhook(ctx context.Context, queue, group string) (WebhookTested, error) {
	return callFor[WebhookTested](ctx, c, Request{Method: http.MethodPost, Path: Path(webhookPath+"/test", queue, group), Wait: webhookTestWait})
}
