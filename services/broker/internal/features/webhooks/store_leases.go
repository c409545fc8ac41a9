package webhooks

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/listing"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// SyncCall is what a broker tells the database about the webhooks that it runs.
type SyncCall struct {
	Lease  uuid.UUID
	Broker string
	// NewLease is true until the database has confirmed Lease.
	NewLease bool
	// Takes says that the broker accepts webhooks.
	Takes bool
	// Version is that of the last WebhookAssignment.
	Version int64
	// Running has the revisions of the webhooks that have not stopped.
	Running []uuid.UUID
	Reports []Report
}

// Report is the state of one webhook's deliveries.
type Report struct {
	ID     uuid.UUID       `json:"id"`
	Status json.RawMessage `json:"status"`
	// WaitMs is the time until its next request may begin.
	WaitMs int64 `json:"waitMs"`
	// Stopped leaves the webhook to other brokers.
	Stopped bool `json:"stopped"`
}

// AssignedWebhook is a webhook with its last WebhookReport.
type AssignedWebhook struct {
	Webhook
	Status json.RawMessage `json:"status"`
	WaitMs int64           `json:"waitMs"`
}

// Assignment is the result of webhooks_sync_v1, which describes the fields.
type Assignment struct {
	Version    int64             `json:"version"`
	All        []Key             `json:"all"`
	Reported   []uuid.UUID       `json:"reported"`
	Leased     bool              `json:"leased"`
	Share      int               `json:"share"`
	Held       []uuid.UUID       `json:"held"`
	Changed    []AssignedWebhook `json:"changed"`
	Unassigned int64             `json:"unassigned"`
}

// SyncWebhooks renews a broker's lease, stores its reports and assigns webhooks to it (webhooks_sync_v1).
func (d Database) SyncWebhooks(ctx context.Context, in *SyncCall) (out Assignment, err error) {
	reports, err := json.Marshal(append([]Report{}, in.Reports...))
	if err != nil {
		return out, fmt.Errorf("encode the reports of webhooks: %w", err)
	}
	err = sqlcall.ForAll(d.DB).Row(ctx, "sync webhooks", `SELECT queen.webhooks_sync_v1($1, $2, $3, $4, $5, $6, $7)`,
		[]any{in.Lease, in.Broker, in.NewLease, in.Takes, in.Version, in.Running, string(reports)}, &out)
	for i := range out.Changed {
		out.Changed[i].Status, err = listing.Response.Opening(d.DB.Keys(), "recentErrors")(out.Changed[i].Status, err)
	}
	return out, err
}

// WebhooksSynced returns the database's time, and the time up to which all brokers that run webhooks have
// read their changes (webhooks_synced_v1).
func (d Database) WebhooksSynced(ctx context.Context) (now, synced time.Time, err error) {
	err = sqlcall.ForAll(d.DB).Row(ctx, "read webhook leases", `SELECT * FROM queen.webhooks_synced_v1()`, nil, &now, &synced)
	return now, synced, err
}

// LabelsMatchAny reports whether a pop by namespace and task covers one of the queues (labels_match_any_v1).
func (d Database) LabelsMatchAny(ctx context.Context, tenant uuid.UUID, queues []string, namespace, task string) (match bool, err error) {
	err = sqlcall.For(d.DB, tenant).Row(ctx, "match labels", `SELECT queen.labels_match_any_v1($1, $2, $3, $4)`, []any{tenant, queues, namespace, task}, &match)
	return match, err
}
