package manifest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/queenmq/queen/pkg/client"
)

// The values of [Step.Result].
const (
	Created   = "created"
	Changed   = "changed"
	Unchanged = "unchanged"
)

// Step is what one document does to the present state.
type Step struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Queue  string `json:"queue,omitempty"`
	Result string `json:"result"`
	// Changes lists the options that differ from the present ones, or else from the defaults.
	Changes  []Change `json:"changes,omitempty"`
	Seek     *Seek    `json:"seek,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Secret is the secret that the broker has generated for a new webhook.
	Secret string `json:"secret,omitempty"`
	// NotCompared names the values of a webhook that a plan cannot read. Apply finds out if they differ.
	NotCompared []string `json:"notCompared,omitempty"`

	document   Document
	present    client.Webhook
	changesSQS bool
}

// Change is the change of one option.
type Change struct {
	Option string `json:"option"`
	// From is nil for a new queue or webhook, and for an option that had no value.
	From any `json:"from"`
	To   any `json:"to"`
	// Reset is true if the option returns to its default because the document omits it.
	Reset bool `json:"reset"`
	// Hidden is true if From and To are left out, because they can hold credentials.
	Hidden bool `json:"hidden,omitempty"`
}

// Seek is the effect of a group's seek-to.
type Seek struct {
	To          string `json:"to"`
	Skipped     int64  `json:"skipped"`
	Redelivered int64  `json:"redelivered"`
	LeasesEnded int64  `json:"leasesEnded"`
	HaltsEnded  int64  `json:"haltsEnded"`
}

// Plan compares the documents with the present state, and changes nothing.
func Plan(ctx context.Context, c *client.Client, documents []Document) ([]Step, error) {
	if err := checkWebhooksEnabled(ctx, c, documents); err != nil {
		return nil, err
	}
	declared := map[string]bool{}
	for _, d := range documents {
		if d.Kind == KindQueue {
			declared[d.Name] = true
		}
	}
	var steps []Step
	for _, d := range deadLetterQueuesFirst(documents) {
		step := Step{Kind: d.Kind, Name: d.Name, Queue: d.Queue, Result: Unchanged, document: d}
		var err error
		switch d.Kind {
		case KindQueue:
			err = step.planQueue(ctx, c)
		case KindWebhook:
			err = step.planWebhook(ctx, c, declared[d.Queue])
		default:
			err = step.planGroup(ctx, c, declared[d.Queue])
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", d, err)
		}
		steps = append(steps, step)
	}
	return steps, nil
}

func (s *Step) planQueue(ctx context.Context, c *client.Client) error {
	var present map[string]any
	queue, err := c.Queue(ctx, s.Name)
	if errors.Is(err, client.ErrNotFound) {
		s.Result, err = Created, nil
	} else if err == nil {
		err = convert(queue.Options, &present)
	}
	if err != nil {
		return err
	}
	before, after := withDefaults(present), stored(s.document.Options)
	for _, o := range options {
		_, given := s.document.Options[o.name]
		if before[o.name] == after[o.name] || !given && queue.SQS != nil && setBySQS(s.Name, o.name) {
			continue
		}
		change := Change{Option: o.name, To: after[o.name], Reset: !given && after[o.name] == o.fallback}
		if s.Result != Created {
			s.Result, change.From = Changed, before[o.name]
		}
		s.Changes = append(s.Changes, change)
	}
	return s.planSQS(ctx, c, before, queue.SQS != nil)
}

func (s *Step) planGroup(ctx context.Context, c *client.Client, queueDeclared bool) error {
	if !queueDeclared {
		if _, err := c.Queue(ctx, s.Queue); errors.Is(err, client.ErrNotFound) {
			return fmt.Errorf("queue %q: %w; correct the name, or add a document for the queue", s.Queue, err)
		} else if err != nil {
			return err
		}
	}
	if s.document.SeekTo == "" {
		s.Warnings = []string{"without seek-to there is nothing to do, because a group's first pop creates it"}
		return nil
	}
	preview, err := c.PreviewSeek(ctx, s.scope(), s.document.Seek)
	if errors.Is(err, client.ErrNotFound) {
		s.Warnings = []string{"seek-to has no effect, because the queue has no partitions yet"}
		return nil
	} else if err != nil {
		return err
	}
	s.Seek = &Seek{s.document.SeekTo, preview.Skipped, preview.Redelivered, preview.LeasesEnded, preview.HaltsEnded}
	if preview.Partitions+preview.LeasesEnded+preview.HaltsEnded > 0 {
		s.Result = Changed
	}
	if _, err = c.Group(ctx, s.Queue, s.Name); errors.Is(err, client.ErrNotFound) {
		s.Result, err = Created, nil
	}
	return err
}

func (s *Step) scope() client.Scope { return client.Scope{Queue: s.Queue, Group: s.Name} }

// Apply carries out the step, and adds the broker's warnings to it. It also writes an unchanged
// queue or webhook, which may have changed since the plan.
func (s *Step) Apply(ctx context.Context, c *client.Client) (err error) {
	switch {
	case s.Kind == KindQueue:
		err = s.applyQueue(ctx, c)
	case s.Kind == KindWebhook:
		err = s.applyWebhook(ctx, c)
	case s.Seek != nil:
		var sought client.Sought
		if sought, err = c.Seek(ctx, s.scope(), s.document.Seek); sought.Warning != "" {
			s.Warnings = append(s.Warnings, sought.Warning)
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.document, err)
	}
	return nil
}

func (s *Step) applyQueue(ctx context.Context, c *client.Client) error {
	var given client.QueueOptions
	if err := convert(s.document.Options, &given); err != nil {
		return err
	}
	if s.changesSQS {
		if err := s.applySQS(ctx, c, given); err != nil {
			return err
		}
	}
	configured, err := c.ReplaceQueueOptions(ctx, s.Name, given)
	for _, warning := range configured.Warnings {
		s.Warnings = append(s.Warnings, warning.Option+" "+warning.Message)
	}
	return err
}

// convert translates between the SDK's options and those with the API's names and units.
func convert(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}
