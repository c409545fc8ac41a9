package sqs

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

// Definition is what makes a queue an SQS queue, for the native API.
type Definition struct {
	// Attributes has those that can be set and differ from their defaults, and always the retention period.
	Attributes map[string]string `json:"attributes"`
	Tags       map[string]string `json:"tags"`
}

// Definition returns the attributes and tags of a queue.
func (s *Service) Definition(ctx context.Context, call *entry.Call, name string) (Definition, error) {
	q, err := s.open(ctx, call, entry.Read, name)
	if err != nil {
		return Definition{}, err
	}
	return Definition{definedAttributes(q), q.Tags}, nil
}

func definedAttributes(q *StoredQueue) map[string]string {
	defined := maps.Clone(q.Attributes)
	maps.DeleteFunc(defined, func(name, value string) bool { return value == queueAttributes[name].initial && name != attrRetention })
	return defined
}

// Define creates or adopts a queue, or replaces its attributes and tags. An empty value selects an attribute's default.
func (s *Service) Define(ctx context.Context, call *entry.Call, name string, d Definition) error {
	if err := call.Enter(entry.Configure); err != nil {
		return err
	}
	wanted := map[string]string{}
	for attribute, value := range d.Attributes {
		wanted[attribute] = cmp.Or(value, queueAttributes[attribute].initial)
	}
	err := s.update(ctx, call, name, func(q *StoredQueue) (map[string]string, error) {
		q.Tags = map[string]string{}
		return changedAttributes(definedAttributes(q), wanted, q.FIFO), addTags(q, d.Tags)
	})
	if !errors.Is(err, errNoQueue) {
		return err
	}
	attributes := map[string]string{attrFIFO: strconv.FormatBool(isFIFO(name))}
	maps.Copy(attributes, wanted)
	return s.CreateQueue(ctx, call, name, attributes, d.Tags)
}

// survivesOmission reports whether an attribute protects messages, so that only a request that names it changes it.
// queenctl has a copy of this rule for its dry runs.
func survivesOmission(name string, fifo bool) bool {
	return slices.Contains([]string{attrRetention, attrRedrive, attrRedriveAllow}, name) ||
		fifo && slices.Contains([]string{attrDelay, attrByContent, attrScope}, name)
}

// changedAttributes returns what to set for present to become wanted. It leaves out the values that stay, which may
// not be valid any more, such as a dead-letter queue that was deleted.
func changedAttributes(present, wanted map[string]string, fifo bool) map[string]string {
	set := map[string]string{}
	for name := range present {
		if _, named := wanted[name]; !named && !survivesOmission(name, fifo) {
			set[name] = queueAttributes[name].initial
		}
	}
	for name, value := range wanted {
		if was, had := present[name]; !had || was != value {
			set[name] = value
		}
	}
	return set
}
