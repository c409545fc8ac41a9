package findings

import (
	"context"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/internal/store"
)

const (
	// maxWebhooks limits the webhooks that a check reads.
	maxWebhooks = 10_000
	statusGone  = 410
)

type webhook struct {
	Queue, Group, State string
	LastSuccessAt       time.Time // zero before the first success
	LastError           struct {
		At     time.Time
		Error  string
		Status int
		Ack    bool
	}
}

// title begins a sentence about the webhook.
func (w *webhook) title() string { return fmt.Sprintf("Webhook %q of queue %q", w.Group, w.Queue) }

// args names the webhook to queenctl.
func (w *webhook) args() string { return arg(w.Queue) + " " + arg(w.Group) }

// gone reports whether the endpoint's last response was a 410.
func (w *webhook) gone() bool {
	return w.LastError.Status == statusGone && !w.LastError.At.Before(w.LastSuccessAt)
}

type webhookList struct {
	Webhooks []webhook
	Next     string
	readAt   time.Time
}

type groupKey struct{ queue, group string }

func (l webhookList) byGroup() map[groupKey]*webhook {
	found := make(map[groupKey]*webhook, len(l.Webhooks))
	for i, w := range l.Webhooks {
		found[groupKey{w.Queue, w.Group}] = &l.Webhooks[i]
	}
	return found
}

func (c *checker) readWebhooks(ctx context.Context) (webhookList, error) {
	return read(ctx, c, "webhooks", func(ctx context.Context) (webhookList, error) {
		list, err := decode[webhookList](c.webhooksDB().ListWebhooks(ctx, c.scope(), "", store.SortedPage{Limit: maxWebhooks}, false))
		list.readAt = time.Now()
		return list, err
	})
}

// webhooks leaves pauses, halts and lag to the check "groups".
func (c *checker) webhooks(ctx context.Context) error {
	list, err := c.readWebhooks(ctx)
	if len(list.Webhooks) == 0 {
		return err
	}
	groups, err := read(ctx, c, "groups", c.loadGroups)
	pending := map[groupKey]bool{}
	for _, g := range groups {
		pending[groupKey{g.Queue, g.Name}] = g.Pending > 0
	}
	if list.Next != "" {
		c.note(fmt.Sprintf("Only %d webhooks were checked.", maxWebhooks))
	}
	for _, w := range list.Webhooks {
		switch {
		case w.State == "unassigned":
			c.add(Finding{
				Kind: "unassigned", Severity: Error, Queue: w.Queue, Group: w.Group,
				Problem: w.title() + " has no broker, so it sends nothing.",
				Advice:  "Check that the brokers have QUEEN_WEBHOOK_ALLOW and are ready.",
			})
		case w.State == "failing" && w.LastError.Ack && pending[groupKey{w.Queue, w.Group}]:
			c.add(Finding{
				Kind: "failing", Severity: Error, Queue: w.Queue, Group: w.Group,
				Problem: w.title() + " cannot store its acks, so it sends nothing until it can.",
				Detail:  "Last error: " + shortened(w.LastError.Error),
				Advice:  "The cause is in the database, and the log of the webhook's broker has it. A restart of that broker sends the unacknowledged messages again.",
			})
		// An endpoint that fails only now and then needs no attention, nor does one whose last message was skipped.
		case w.State == "failing" && pending[groupKey{w.Queue, w.Group}] && list.readAt.Sub(w.LastSuccessAt) > c.MaxOverdue:
			c.add(Finding{
				Kind: "failing", Severity: Warning, Queue: w.Queue, Group: w.Group,
				Problem: w.title() + " is failing.",
				Detail:  "Last error: " + shortened(w.LastError.Error),
				Advice:  fmt.Sprintf("See its errors with `queenctl webhook get %[1]s`, and try the endpoint with `queenctl webhook test %[1]s`.", w.args()),
			})
		}
	}
	return err
}
