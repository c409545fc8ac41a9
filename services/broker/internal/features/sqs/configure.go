package sqs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"unicode/utf8"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/admin"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

const (
	maxTags          = 50
	maxTagKeyChars   = 128
	maxTagValueChars = 256
)

// CreateQueue creates a queue, or adopts the native queue of that name. If the queue exists, the given attributes must match,
// and the tags are added.
func (s *Service) CreateQueue(ctx context.Context, call *entry.Call, name string, attributes, tags map[string]string) error {
	if err := cmp.Or(call.Enter(entry.Configure), checkNewName(name, attributes), enter(call, entry.Configure, name)); err != nil {
		return err
	}
	if attributes = maps.Clone(attributes); strings.EqualFold(attributes[attrFIFO], "false") {
		delete(attributes, attrFIFO)
	}
	parsed, err := parseAttributes(attributes, isFIFO(name))
	if err != nil {
		return err
	}
	err = whileChanged(ctx, func() error {
		switch q, err := s.read(ctx, call.Tenant, name); {
		case err != nil:
			return err
		case q != nil:
			return s.createAgain(ctx, call, q, parsed, tags)
		}
		q := &StoredQueue{Tenant: call.Tenant, Name: name, FIFO: isFIFO(name), Attributes: map[string]string{}, Tags: map[string]string{}}
		if err := addTags(q, tags); err != nil {
			return err
		}
		return s.put(ctx, call, q, parsed)
	})
	// A repeated request takes part too: the first one may have failed, or may not have reached the standbys.
	for adopting := true; adopting && err == nil; {
		err = s.manage(ctx, "adopt queue", func(ctx context.Context) (err error) {
			adopting, err = s.database().SQSAdoptStep(ctx, call.Tenant, name)
			return err
		})
	}
	return err
}

func checkNewName(name string, attributes map[string]string) error {
	switch {
	case name == "":
		return Missing("QueueName")
	case !validQueueName(name):
		return InvalidParameterValue.Errorf(
			"Value %.100q for parameter QueueName is invalid: it must have up to %d letters, digits, hyphens and underscores, including an ending .fifo.", name, maxNameChars)
	case isFIFO(name) != strings.EqualFold(attributes[attrFIFO], "true"):
		return InvalidParameterValue.Errorf("A FIFO queue needs both a name that ends in .fifo and the attribute FifoQueue with the value true.")
	}
	return nil
}

func (s *Service) createAgain(ctx context.Context, call *entry.Call, q *StoredQueue, parsed, tags map[string]string) error {
	stored := withDefaults(q)
	for name, value := range parsed {
		// Tools send this default on their own, and it cannot end the encryption of a queue.
		if !sameValue(name, stored[name], value) && (name != attrManagedKey || value != "false") {
			return QueueNameExists.Errorf("A queue with this name already exists and has a different value for the attribute %s.", name)
		}
	}
	before := maps.Clone(q.Tags)
	if err := addTags(q, tags); err != nil || maps.Equal(before, q.Tags) {
		return err
	}
	return s.put(ctx, call, q, nil)
}

// put stores a queue with the parsed attributes of a request.
func (s *Service) put(ctx context.Context, call *entry.Call, q *StoredQueue, parsed map[string]string) error {
	if err := mergeAttributes(q.Attributes, parsed); err != nil {
		return err
	}
	after := rulesOf(q.Attributes)
	if err := s.checkDelay(after, parsed); err != nil {
		return err
	}
	if parsed[attrRedrive] != "" {
		if err := cmp.Or(call.CheckQueues(after.redrive.target), s.checkTarget(ctx, q, after.redrive.target)); err != nil {
			return err
		}
	}
	err := s.manage(ctx, "configure", func(ctx context.Context) error { return s.database().SQSPutQueue(ctx, q, after.forSQL(q.FIFO, parsed)) })
	if _, noKey := sqlcall.MissingKey(err); noKey {
		name := attrManagedKey
		if parsed[attrKMSKey] != "" {
			name = attrKMSKey
		}
		return invalidAttribute(name, "this broker has no key to encrypt with; set QUEEN_ENCRYPTION_KEY on every broker and sweeper")
	}
	if err == nil {
		s.Announcer.QueueChanged(q.Tenant, q.Name, false)
	}
	return err
}

// checkDelay rejects a request that would make a queue's delay too long, also by shortening its retention period.
func (s *Service) checkDelay(after rules, parsed map[string]string) error {
	switch limit := s.maxDelay(after.retention); {
	case after.delay <= limit:
	case parsed[attrDelay] != "":
		return invalidAttribute(attrDelay, s.allowedDelays(limit))
	case parsed[attrRetention] != "" && after.delay > after.retention:
		return invalidAttribute(attrRetention, fmt.Sprintf("it must not be shorter than the queue's %s of %d", attrDelay, after.delay))
	}
	return nil
}

// update changes a queue. edit may change its tags, and returns the attributes to set.
func (s *Service) update(ctx context.Context, call *entry.Call, name string, edit func(*StoredQueue) (map[string]string, error)) error {
	return whileChanged(ctx, func() error {
		q, err := s.open(ctx, call, entry.Configure, name)
		if err != nil {
			return err
		}
		attributes, err := edit(q)
		if err == nil {
			attributes, err = parseAttributes(attributes, q.FIFO)
		}
		if err != nil {
			return err
		}
		return s.put(ctx, call, q, attributes)
	})
}

// SetAttributes changes the given attributes of a queue.
func (s *Service) SetAttributes(ctx context.Context, call *entry.Call, queue string, attributes map[string]string) error {
	return s.update(ctx, call, queue, func(*StoredQueue) (map[string]string, error) {
		if len(attributes) == 0 {
			return nil, Missing("Attributes")
		}
		return attributes, nil
	})
}

// Tag adds or replaces tags.
func (s *Service) Tag(ctx context.Context, call *entry.Call, queue string, tags map[string]string) error {
	return s.update(ctx, call, queue, func(q *StoredQueue) (map[string]string, error) {
		if len(tags) == 0 {
			return nil, Missing("Tags")
		}
		return nil, addTags(q, tags)
	})
}

// Untag removes tags.
func (s *Service) Untag(ctx context.Context, call *entry.Call, queue string, keys []string) error {
	return s.update(ctx, call, queue, func(q *StoredQueue) (_ map[string]string, err error) {
		for _, key := range keys {
			delete(q.Tags, key)
		}
		if len(keys) == 0 {
			err = Missing("TagKeys")
		}
		return nil, err
	})
}

func addTags(q *StoredQueue, tags map[string]string) error {
	for key, value := range tags {
		if key == "" || utf8.RuneCountInString(key) > maxTagKeyChars || utf8.RuneCountInString(value) > maxTagValueChars || !validText(key) || !validText(value) {
			return InvalidParameterValue.Errorf("The tag %.200q is invalid: a key has 1 to %d characters, a value up to %d, and neither has control characters.",
				key, maxTagKeyChars, maxTagValueChars)
		}
		if q.Tags[key] = value; len(q.Tags) > maxTags {
			return InvalidParameterValue.Errorf("A queue can have at most %d tags.", maxTags)
		}
	}
	return nil
}

// DeleteQueue deletes a queue with its messages and its native groups.
func (s *Service) DeleteQueue(ctx context.Context, call *entry.Call, queue string) error {
	_, err := s.open(ctx, call, entry.Delete, queue)
	if err == nil {
		_, err = s.Admin.DeleteQueue(ctx, call, queue)
	}
	return err
}

// PurgeQueue deletes all messages of a queue, also for its native groups.
func (s *Service) PurgeQueue(ctx context.Context, call *entry.Call, queue string) error {
	_, err := s.open(ctx, call, entry.Purge, queue)
	if err == nil {
		_, err = s.Admin.Purge(ctx, call, queue, admin.Purge{})
	}
	if errors.Is(err, entry.ErrNoQueue) {
		return errNoQueue
	}
	return err
}
