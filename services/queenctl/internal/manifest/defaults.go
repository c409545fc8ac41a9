package manifest

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/queenmq/queen/pkg/client"
)

// Overlay returns the options after the changes, without those that they reset.
func Overlay(options client.QueueOptions, changes ...client.QueueOptions) (result client.QueueOptions, _ error) {
	all := map[string]any{}
	for _, change := range slices.Insert(changes, 0, options) {
		var given map[string]any
		if err := convert(change, &given); err != nil {
			return result, err
		}
		maps.Copy(all, given)
	}
	err := convert(withoutNulls(all), &result)
	return result, err
}

// effectiveDefaults returns every option as a queue gets it if its document omits it.
func effectiveDefaults(ctx context.Context, c *client.Client) (map[string]any, error) {
	defaults, err := c.QueueDefaults(ctx)
	if err != nil {
		return nil, err
	}
	return allOptions(defaults.Effective)
}

// defaultsFirst moves the defaults to the front, because the other documents depend on them.
func defaultsFirst(documents []Document) []Document {
	i := slices.IndexFunc(documents, func(d Document) bool { return d.Kind == KindDefaults })
	if i < 0 {
		return documents
	}
	return slices.Concat(documents[i:i+1], documents[:i], documents[i+1:])
}

// planDefaults returns every option as a queue gets it afterwards if its document omits it.
func (s *Step) planDefaults(ctx context.Context, c *client.Client) (after map[string]any, err error) {
	present, err := c.QueueDefaults(ctx)
	if err != nil {
		return nil, err
	}
	var installation map[string]any
	before, err := allOptions(present.Effective)
	if err := errors.Join(err, convert(present.Installation, &installation)); err != nil {
		return nil, err
	}
	base := stored(withBuiltIn(nil), installation)
	if present.Source != "tenant" {
		s.Result = Created
	} else if own := present.Options.EncryptionEnabled; own != nil && *own { // only false ends it
		base[encryption] = true
	}
	after = stored(base, withoutNulls(s.document.Options))
	for _, o := range options {
		if _, given := s.document.Options[o.name]; before[o.name] != after[o.name] {
			s.Changes = append(s.Changes, Change{Option: o.name, From: before[o.name], To: after[o.name], Reset: !given})
		}
	}
	if len(s.Changes) > 0 && s.Result != Created {
		s.Result = Changed
	}
	return after, nil
}

func (s *Step) applyDefaults(ctx context.Context, c *client.Client) error {
	var given client.QueueOptions
	if err := convert(s.document.Options, &given); err != nil {
		return err
	}
	defaults, err := c.SetQueueDefaults(ctx, given)
	s.addOptionWarnings(defaults.Warnings)
	return err
}

// PlanAdoption returns the step that gives a queue the options that the defaults set. The queue keeps its
// other options, its labels, by which pops select it, a retention of its own, and what SQS sets.
func PlanAdoption(queue client.Queue, defaults client.QueueDefaults) (Step, error) {
	var given map[string]any
	before, beforeErr := allOptions(queue.Options)
	set, setErr := Overlay(defaults.Installation, defaults.Options)
	if err := errors.Join(beforeErr, setErr, convert(set, &given)); err != nil {
		return Step{}, err
	}
	if given["retentionEnabled"] == true { // it must not revive an age that has had no effect
		for _, age := range []string{"retentionSeconds", "completedRetentionSeconds"} {
			given[age] = seconds(given[age])
		}
	}
	_, ownRetention := deletionAges(before)
	maps.DeleteFunc(given, func(name string, _ any) bool {
		return (name == "namespace" || name == "task") && before[name] != "" || ownRetention > 0 && slices.Contains(retentionOptions, name) ||
			queue.SQS != nil && setBySQS(queue.Name, name)
	})
	s := Step{Kind: KindQueue, Name: queue.Name, Result: Unchanged, merge: true, document: Document{Kind: KindQueue, Name: queue.Name, Options: given}}
	s.compareQueue(queue, before, written(before, nil, given, true), nil)
	return s, nil
}
