package manifest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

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
	// Risk is an effect that needs a confirmation, such as the deletion of messages. It starts with a verb.
	Risk string `json:"risk,omitempty"`

	document   Document
	present    client.Webhook
	changesSQS bool
	// merge keeps the options that the document omits.
	merge bool
	// emptyQueue says that a group's queue has no partitions.
	emptyQueue bool
}

// Change is the change of one option.
type Change struct {
	Option string `json:"option"`
	// From is nil for a new queue or webhook, and for an option that had no value.
	From any `json:"from"`
	To   any `json:"to"`
	// Reset is true if the option returns to its default because the document omits it or has null.
	Reset bool `json:"reset"`
	// Hidden is true if From and To are left out, because they can hold credentials.
	Hidden bool `json:"hidden,omitempty"`
}

// Plan compares the documents with the present state, and changes nothing.
func Plan(ctx context.Context, c *client.Client, documents []Document) ([]Step, error) {
	if err := checkWebhooksEnabled(ctx, c, documents); err != nil {
		return nil, err
	}
	defaults, err := effectiveDefaults(ctx, c)
	if err != nil {
		return nil, err
	}
	var steps []Step
	for _, d := range defaultsFirst(deadLetterQueuesFirst(documents)) {
		step := Step{Kind: d.Kind, Name: d.Name, Queue: d.Queue, Result: Unchanged, document: d}
		switch d.Kind {
		case KindDefaults:
			defaults, err = step.planDefaults(ctx, c)
		case KindQueue:
			err = step.planQueue(ctx, c, defaults)
		case KindWebhook:
			err = step.planWebhook(ctx, c, declares(documents, KindQueue, d.Queue, ""))
		default:
			err = step.planGroup(ctx, c, documents)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", d, err)
		}
		steps = append(steps, step)
	}
	return steps, nil
}

func declares(documents []Document, kind, name, queue string) bool {
	return slices.ContainsFunc(documents, func(d Document) bool { return d.Kind == kind && d.Name == name && d.Queue == queue })
}

// planQueue takes the value of each option that the document resets from defaults.
func (s *Step) planQueue(ctx context.Context, c *client.Client, defaults map[string]any) error {
	before := defaults
	queue, err := c.Queue(ctx, s.Name)
	if errors.Is(err, client.ErrNotFound) {
		s.Result, err = Created, nil
	} else if err == nil {
		before, err = allOptions(queue.Options)
	}
	if err != nil {
		return err
	}
	after := written(before, defaults, s.document.Options, false)
	if s.Result == Created {
		after = stored(defaults, withoutNulls(s.document.Options))
	}
	for name := range after {
		if _, given := s.document.Options[name]; !given && queue.SQS != nil && setBySQS(s.Name, name) {
			after[name] = before[name]
		}
	}
	s.compareQueue(queue, before, after, defaults)
	return s.planSQS(ctx, c, queue, before, after[encryption] == true)
}

// encryption is the option that no write of a queue's options switches off.
const encryption = "encryptionEnabled"

const staysEncrypted = "encryptionEnabled stays on; only `queenctl queue end-encryption` ends it"

// compareQueue adds the changes of a queue's options, and corrects after where the broker keeps one.
func (s *Step) compareQueue(queue client.Queue, before, after, defaults map[string]any) {
	if before[encryption] == true {
		after[encryption] = true
		if s.document.Options[encryption] == false {
			s.Warnings = append(s.Warnings, staysEncrypted)
			s.document.Options = maps.Clone(s.document.Options)
			delete(s.document.Options, encryption) // the broker would repeat the warning
		}
	}
	for _, o := range options {
		if before[o.name] == after[o.name] {
			continue
		}
		change := Change{Option: o.name, To: after[o.name], Reset: s.document.Options[o.name] == nil && after[o.name] == defaults[o.name]}
		if s.Result != Created {
			s.Result, change.From = Changed, before[o.name]
		}
		s.Changes = append(s.Changes, change)
	}
	s.Risk = deletion(queue, before, after)
}

// Apply carries out the step, and adds the broker's warnings to it. It also writes an unchanged
// queue or webhook, which may have changed since the plan.
func (s *Step) Apply(ctx context.Context, c *client.Client) (err error) {
	switch s.Kind {
	case KindDefaults:
		err = s.applyDefaults(ctx, c)
	case KindQueue:
		err = s.applyQueue(ctx, c)
	case KindWebhook:
		err = s.applyWebhook(ctx, c)
	default:
		err = s.applyGroup(ctx, c)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.document, err)
	}
	return nil
}

func (s *Step) applyQueue(ctx context.Context, c *client.Client) error {
	if s.merge && s.Result == Unchanged {
		return nil
	}
	var given client.QueueOptions
	if err := convert(s.document.Options, &given); err != nil {
		return err
	}
	if s.changesSQS {
		if err := s.applySQS(ctx, c, given); err != nil {
			return err
		}
	}
	write := c.ReplaceQueueOptions
	if s.merge {
		write = c.ConfigureQueue
	}
	configured, err := write(ctx, s.Name, given)
	s.addOptionWarnings(configured.Warnings)
	return err
}

func (s *Step) addOptionWarnings(warnings []client.OptionWarning) {
	for _, warning := range warnings {
		s.Warnings = append(s.Warnings, warning.Option+" "+warning.Message)
	}
}

// convert translates between the SDK's options and those with the API's names and units.
func convert(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}
