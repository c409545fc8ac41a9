package webhooks

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	jsonv2 "github.com/go-json-experiment/json"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// The errors of this package.
var (
	// ErrWebhookGroup rejects a client's pop of a group that has a webhook.
	ErrWebhookGroup = &entry.Error{Kind: entry.KindConflict, Text: "a webhook delivers the messages of this consumer group; pop with another group", Code: "webhook_group"}
	// ErrDisabled rejects a write or a test delivery on a broker that may connect nowhere.
	ErrDisabled = &entry.Error{Kind: entry.KindForbidden, Text: "webhooks are off; set QUEEN_WEBHOOK_ALLOW on the brokers to the address ranges that they may connect to, or to public", Code: "webhooks_disabled"}

	errNoStart = &entry.Error{
		Kind: entry.KindInvalid, Code: "webhook_start_required",
		Text: `the queue has stored messages, so a new webhook needs subscriptionMode: "all" to send them too, or "new" to leave them out`,
	}

	errNoWebhook = &entry.ResultError{Reason: entry.ErrNotFound, Result: json.RawMessage(`{"error":"Webhook not found"}`)}
)

// reservedGroups stand for pops without a group, for the dead letters of timers and of queen.send, and for SQS consumers.
var reservedGroups = []string{wire.QueueModeGroup, store.TimerGroup, settle.SendGroup, store.SQSGroup}

// Admin writes, reads, deletes and tests webhooks. It is safe for concurrent use.
type Admin struct {
	deps *Deps
	// changed is called after a write has changed a webhook, and returns once the brokers know of it.
	changed func(context.Context)
	tests   testSlots
}

// Enabled reports whether this broker may send requests.
func (a *Admin) Enabled() bool { return a.deps.Sender.Enabled() }

// PutResult is the result of Put.
type PutResult struct {
	wire.Members      // of the webhook
	Created      bool `json:"created"`
	// Secret is empty unless the call has given or generated it.
	Secret string `json:"secret,omitempty"`
	// Warning is set if the URL is new, but the retry delays could not be ended.
	Warning string `json:"-"`

	newURL bool
}

// Put creates or replaces a webhook.
func (a *Admin) Put(ctx context.Context, call *entry.Call, queue, group string, r *PutRequest) (PutResult, error) {
	key, err := enterWebhook(call, entry.WriteWebhook, queue, group)
	if err = cmp.Or(err, a.checkPut(group, r)); err != nil {
		return PutResult{}, err
	}
	var put PutResult
	status := WebhookStale
	// A write is repeated only after another one has succeeded.
	for status == WebhookStale {
		if put, status, err = a.tryPut(ctx, key, r); err != nil {
			return PutResult{}, err
		}
	}
	if status == WebhookNeedsStart {
		return PutResult{}, errNoStart
	}
	if status == WebhookOverLimit {
		return PutResult{}, &entry.Error{
			Kind: entry.KindForbidden, Code: "webhook_limit",
			Text: fmt.Sprintf("the tenant has reached its limit of webhooks: QUEEN_WEBHOOK_MAX_PER_TENANT is %d", a.deps.Config.Webhooks.MaxPerTenant),
		}
	}
	if status != WebhookUnchanged {
		a.changed(ctx)
		if put.newURL {
			put.Warning = a.endWaits(ctx, key)
		}
		// The state is newer now. If it cannot be read, the client must still get its secret.
		if view, err := a.view(ctx, key, true); err == nil {
			put.Members = wire.MembersOf(view)
		}
	}
	return put, nil
}

// endWaits retries at once what has failed at the former URL. It follows changed, or a broker could use that URL again.
// It returns a warning instead of an error, because the client must get its secret.
func (a *Admin) endWaits(ctx context.Context, key Key) (warning string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), entry.ReadTimeout)
	defer cancel()
	if err := a.deps.Admin.EndWaits(ctx, admin.TenantScope{Tenant: key.Tenant, Queue: key.Queue, Group: key.Group}); err != nil {
		a.deps.Logger.WarnContext(ctx, "the retry delays of a webhook with a new URL were not ended", slog.String(logging.KeyTenant, key.Tenant.String()),
			slog.String(logging.KeyQueue, key.Queue), slog.String(logging.KeyGroup, key.Group), logging.Err(err))
		return "partitions may still wait for their retries; resume the group with waiting:true"
	}
	return ""
}

func (a *Admin) checkPut(group string, r *PutRequest) error {
	switch {
	case !a.Enabled():
		return ErrDisabled
	case slices.Contains(reservedGroups, group):
		return wire.Invalid("consumerGroup: %s is reserved; any name is allowed but %s", group, strings.Join(reservedGroups, ", "))
	}
	if err := a.deps.Sender.checkURL(r.url); err != nil {
		return wire.Invalid("url: %v", err)
	}
	return nil
}

// tryPut merges a request with the stored webhook, and writes the result unless that webhook has changed meanwhile.
func (a *Admin) tryPut(ctx context.Context, key Key, r *PutRequest) (put PutResult, status PutStatus, err error) {
	// Both statements share a slot, because each wait between them makes a conflict more likely.
	view, err := a.deps.Gate.Slots.Run(ctx, "webhook write", entry.ErrProcedure, func(ctx context.Context) (view json.RawMessage, err error) {
		stored, err := a.deps.database().WebhookDefinition(ctx, key)
		if err != nil {
			return nil, err
		}
		write, secret, err := r.merge(stored, a.deps.Keys)
		if err != nil {
			return nil, err
		}
		write.Key, put.Secret, put.Created = key, secret, stored == nil
		var former Settings
		put.newURL = stored != nil && jsonv2.Unmarshal(stored.Settings, &former) == nil && former.URL != r.settings.URL
		status, view, err = a.deps.database().PutWebhook(ctx, write, a.deps.Config.Webhooks.MaxPerTenant)
		return view, err
	})
	put.Members = wire.MembersOf(view)
	return put, status, err
}

// Get returns a webhook with its state.
func (a *Admin) Get(ctx context.Context, call *entry.Call, queue, group string) (json.RawMessage, error) {
	key, err := enterWebhook(call, entry.Read, queue, group)
	if err != nil {
		return nil, err
	}
	return a.view(ctx, key, seesAll(call))
}

func (a *Admin) view(ctx context.Context, key Key, all bool) (json.RawMessage, error) {
	view, err := a.deps.Gate.Slots.Read(ctx, "webhook read", entry.ErrProcedure, func(ctx context.Context) (json.RawMessage, error) {
		return a.deps.database().GetWebhook(ctx, key, all)
	})
	if err == nil && view == nil {
		return nil, errNoWebhook
	}
	return view, err
}

// List returns a page of the caller's webhooks. queue filters unless it is empty.
func (a *Admin) List(ctx context.Context, call *entry.Call, queue string, page store.SortedPage) (json.RawMessage, error) {
	if err := cmp.Or(call.Enter(entry.Read), entry.CheckNames(queue, "", "")); err != nil {
		return nil, err
	}
	return a.deps.Gate.Slots.Read(ctx, "webhook list", entry.ErrProcedure, func(ctx context.Context) (json.RawMessage, error) {
		return a.deps.database().ListWebhooks(ctx, call.Scope(), queue, page, seesAll(call))
	})
}

// seesAll reports whether the caller may see the path and query of a URL, which can hold a credential, and responses.
func seesAll(call *entry.Call) bool { return call.Roles&entry.Admin != 0 }

// Delete deletes a webhook with its group, and reports whether it existed. It leaves any other group alone.
func (a *Admin) Delete(ctx context.Context, call *entry.Call, queue, group string) (existed bool, err error) {
	key, err := enterWebhook(call, entry.Delete, queue, group)
	if err != nil {
		return false, err
	}
	_, err = a.deps.Gate.Slots.Run(ctx, "webhook delete", entry.ErrProcedure, func(ctx context.Context) (_ json.RawMessage, err error) {
		existed, err = a.deps.database().FindWebhookForDelete(ctx, key)
		return nil, err
	})
	if err == nil && existed {
		_, err = a.deps.Admin.DeleteGroupOfQueue(ctx, call, queue, group, true)
	}
	return existed, err
}

// enterWebhook applies the entry rules, and returns the key within the caller's tenant.
func enterWebhook(call *entry.Call, op *entry.Operation, queue, group string) (Key, error) {
	if err := cmp.Or(call.Enter(op), entry.CheckNames(queue, "", group)); err != nil {
		return Key{}, err
	}
	if queue == "" || group == "" {
		return Key{}, wire.Invalid("a webhook needs the names of a queue and a consumer group")
	}
	call.Note(slog.String(logging.KeyQueue, queue), slog.String(logging.KeyGroup, group))
	return Key{Tenant: call.Tenant, Queue: queue, Group: group}, nil
}
