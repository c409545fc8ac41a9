package client

import (
	"context"
	"net/http"
	"time"
)

const queueDefaultsPath = "/api/v1/queue-defaults"

// QueueDefaults are the options that a tenant's new queues get, and that replace the built-in default
// of an option that is reset.
type QueueDefaults struct {
	Original
	Options QueueOptions `json:"options"`
	// Source says whose Options are: tenant, installation or none.
	Source string `json:"source"`
	// Installation has the installation's defaults, which apply to the options that the tenant's omit.
	Installation QueueOptions `json:"installation"`
	// Effective has every option as [Client.ReplaceQueueOptions] sets it in a new queue if it is nil.
	Effective QueueOptions `json:"effective"`
	// Warnings name the options that [Client.SetQueueDefaults] has stored and that have no effect.
	Warnings []OptionWarning `json:"warnings"`
}

// RecommendedQueueOptions returns the defaults that suit most installations. A message that keeps crashing its
// consumer is given up, and one that every group has completed is deleted a week after its push.
func RecommendedQueueOptions() QueueOptions {
	return QueueOptions{MaxDeliveries: new(5), RetentionEnabled: new(true), CompletedRetention: new(7 * 24 * time.Hour)}
}

// QueueDefaults returns the defaults that apply to the tenant.
func (c *Client) QueueDefaults(ctx context.Context) (QueueDefaults, error) {
	return callFor[QueueDefaults](ctx, c, Request{Path: queueDefaultsPath})
}

// SetQueueDefaults replaces the tenant's defaults with the options that are not nil. Existing queues
// do not change; [Client.ConfigureQueue] gives one the same options. Only false ends EncryptionEnabled.
func (c *Client) SetQueueDefaults(ctx context.Context, options QueueOptions) (QueueDefaults, error) {
	members, err := options.members()
	if err != nil {
		return QueueDefaults{}, err
	}
	return callFor[QueueDefaults](ctx, c, Request{Method: http.MethodPut, Path: queueDefaultsPath, Body: map[string]any{"options": members}, Idempotent: true})
}

// DeleteQueueDefaults removes the tenant's defaults, and returns those that apply then.
func (c *Client) DeleteQueueDefaults(ctx context.Context) (QueueDefaults, error) {
	return callFor[QueueDefaults](ctx, c, Request{Method: http.MethodDelete, Path: queueDefaultsPath, Idempotent: true})
}
