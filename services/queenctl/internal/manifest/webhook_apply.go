package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/credential"
)

func checkWebhooksEnabled(ctx context.Context, c *client.Client, documents []Document) error {
	i := slices.IndexFunc(documents, func(d Document) bool { return d.Kind == KindWebhook })
	if i < 0 {
		return nil
	}
	if enabled, err := c.WebhooksEnabled(ctx); err != nil {
		return fmt.Errorf("%s: %w", documents[i], err)
	} else if !enabled {
		return fmt.Errorf("%s: %w until the broker has QUEEN_WEBHOOK_ALLOW", documents[i], client.ErrWebhooksDisabled)
	}
	return nil
}

// Takeover returns the [Step.Risk] of a new webhook whose group exists, and otherwise "".
func Takeover(ctx context.Context, c *client.Client, queue, group string) (string, error) {
	if _, err := c.Group(ctx, queue, group); errors.Is(err, client.ErrNotFound) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return fmt.Sprintf("take over group %q of queue %q: the group already exists, so the webhook continues at its position, and its consumers can no longer pop", group, queue), nil
}

func (s *Step) planWebhook(ctx context.Context, c *client.Client, queueDeclared bool) (err error) {
	wanted := &s.document.Webhook
	if err := convert(s.document.Options, &wanted.Options); err != nil {
		return err
	}
	if s.present, err = c.Webhook(ctx, s.Queue, s.Name); errors.Is(err, client.ErrNotFound) {
		s.Result, err = Created, s.checkNewWebhook(ctx, c, queueDeclared)
	}
	if err != nil {
		return err
	}
	wanted.Options.SubscriptionMode = cmp.Or(wanted.Options.SubscriptionMode, s.present.Settings().Options.SubscriptionMode) // as the broker keeps it
	if wanted.URL = cmp.Or(wanted.URL, s.present.URL); wanted.URL == "" {
		return fmt.Errorf("%w: there is no stored url to keep; give it text, {env: NAME} or {file: PATH}, or export it with --with-urls", client.ErrInvalid)
	}
	isStored := func(name string) bool { return slices.ContainsFunc(s.present.HeaderNames, credential.SameHeader(name)) }
	for _, name := range wanted.KeepHeaders {
		if !isStored(name) {
			return fmt.Errorf("%w: the header %s has no stored value to keep; give it text, {env: NAME} or {file: PATH}", client.ErrInvalid, name)
		}
	}
	if wanted.Secret != "" && s.Result != Created {
		s.NotCompared = append(s.NotCompared, "secret")
	}
	for _, name := range slices.Sorted(maps.Keys(wanted.Headers)) {
		if isStored(name) {
			s.NotCompared = append(s.NotCompared, "headers."+name)
		}
	}
	return s.compareWebhook()
}

func (s *Step) checkNewWebhook(ctx context.Context, c *client.Client, queueDeclared bool) (err error) {
	if s.Risk, err = Takeover(ctx, c, s.Queue, s.Name); err != nil {
		return err
	}
	switch queue, err := c.Queue(ctx, s.Queue); {
	case errors.Is(err, client.ErrNotFound):
		if !queueDeclared {
			s.Warnings = append(s.Warnings, fmt.Sprintf("it creates queue %q, which has no document", s.Queue))
		}
	case err != nil:
		return err
	case queue.Messages.Total > 0 && s.Risk == "" && s.document.Webhook.Options.SubscriptionMode == nil:
		// The broker would reject it too, but only after earlier documents were applied.
		return fmt.Errorf("%w: the queue has stored messages; set subscriptionMode to all to send them too, or to new to leave them out", client.ErrInvalid)
	}
	return nil
}

// compareWebhook lists the changes of the members that a read shows.
func (s *Step) compareWebhook() error {
	before, err := visibleMembers(s.present.Settings())
	if err != nil {
		return err
	}
	after, err := visibleMembers(s.document.Webhook)
	if err != nil {
		return err
	}
	for _, o := range append([]option{{name: "url"}, {name: "headers"}, {name: "filter"}}, webhookOptions...) {
		from, to := o.valueIn(before), o.valueIn(after)
		if reflect.DeepEqual(from, to) {
			continue
		}
		change := Change{Option: o.name, To: to, Reset: after[o.name] == nil}
		if s.Result != Created {
			s.Result, change.From = Changed, from
		}
		if o.name == "subscriptionMode" && s.Result != Created {
			s.Warnings = append(s.Warnings, "subscriptionMode does not move an existing group; see 'queenctl replay'")
		}
		s.Changes = append(s.Changes, change)
	}
	_, from := splitURL(s.present.URL)
	if _, to := splitURL(s.document.Webhook.URL); s.Result != Created && from != to {
		s.addHiddenChange("url path or query")
	}
	return nil
}

func (o option) valueIn(members map[string]any) any {
	if value := members[o.name]; value != nil {
		return value
	}
	return o.fallback
}

func (s *Step) addHiddenChange(what string) {
	s.Result, s.Changes = Changed, append(s.Changes, Change{Option: what, Hidden: true})
}

// visibleMembers returns the members that are set and may be printed.
func visibleMembers(s client.WebhookSet) (members map[string]any, err error) {
	if err := convert(s.Options, &members); err != nil {
		return nil, err
	}
	members["url"], _ = splitURL(s.URL)
	if names := headerNames(s); len(names) > 0 {
		members["headers"] = names
	}
	return members, nil
}

var urlOrigin = regexp.MustCompile(`^[^/]*//[^/?]*`)

// splitURL separates the scheme and host from the path and query, which may hold a credential.
func splitURL(url string) (origin, rest string) {
	origin = urlOrigin.FindString(url)
	return origin, url[len(origin):]
}

func headerNames(s client.WebhookSet) []string {
	names := append(slices.Collect(maps.Keys(s.Headers)), s.KeepHeaders...)
	slices.Sort(names)
	return names
}

// applyWebhook also completes the plan: the broker's times show whether a hidden value has changed.
func (s *Step) applyWebhook(ctx context.Context, c *client.Client) error {
	stored, err := c.SetWebhook(ctx, s.document.Webhook)
	if err != nil {
		return err
	}
	if s.document.Webhook.Secret == "" {
		s.Secret = stored.Secret
	}
	switch {
	case s.Result == Created || stored.Created:
		s.Result = Created
	case stored.UpdatedAt.Equal(s.present.UpdatedAt):
		s.Result, s.Changes = Unchanged, nil
	case stored.OldSecretExpiresAt.After(s.present.OldSecretExpiresAt):
		s.addHiddenChange("secret")
	case s.Result == Unchanged && len(s.document.Webhook.Headers) > 0:
		s.addHiddenChange("header values")
	}
	s.NotCompared = nil
	return nil
}
