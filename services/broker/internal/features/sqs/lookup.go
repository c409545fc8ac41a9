package sqs

import (
	"cmp"
	"context"
	"encoding/base64"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/queenmq/queen/services/broker/internal/entry"
)

const (
	maxListedQueues = 1000
	// tokenPrefix tells a page token from other texts that happen to be base64.
	tokenPrefix = "after:"
)

// FindQueue returns an error unless a queue exists.
func (s *Service) FindQueue(ctx context.Context, call *entry.Call, name string) error {
	if name == "" {
		return cmp.Or(call.Enter(entry.FindQueue), Missing("QueueName"))
	}
	_, err := s.open(ctx, call, entry.FindQueue, name)
	return err
}

// ListQueues returns a page of the queues whose names have a prefix, and the token of the next page.
func (s *Service) ListQueues(ctx context.Context, call *entry.Call, prefix string, page Page) (names []string, next string, err error) {
	if err := call.Enter(entry.FindQueue); err != nil || entry.TextProblem(prefix) != "" { // no name has such a prefix
		return nil, "", err
	}
	return s.list(ctx, call.Caller, prefix, "", page)
}

// ListSourceQueues is like ListQueues for the queues that have the given dead-letter queue.
func (s *Service) ListSourceQueues(ctx context.Context, call *entry.Call, queue string, page Page) (names []string, next string, err error) {
	if _, err := s.open(ctx, call, entry.FindQueue, queue); err != nil {
		return nil, "", err
	}
	return s.list(ctx, call.Caller, "", queue, page)
}

func (s *Service) list(ctx context.Context, caller *entry.Caller, prefix, target string, page Page) (names []string, next string, err error) {
	token, err := base64.RawURLEncoding.DecodeString(page.NextToken)
	after, ours := strings.CutPrefix(string(token), tokenPrefix)
	if page.NextToken != "" && (err != nil || !ours || !validQueueName(after)) {
		return nil, "", InvalidParameterValue.Errorf("The value for parameter NextToken is invalid: it must come from the previous page.")
	}
	if err := checkRange("MaxResults", page.MaxResults, 1, maxListedQueues); err != nil {
		return nil, "", err
	}
	limit := valueOr(page.MaxResults, maxListedQueues)
	err = s.manage(ctx, "list queues", func(ctx context.Context) (err error) {
		names, err = s.database().SQSQueues(ctx, caller.Scope(), prefix, target, after, limit+1)
		return err
	})
	if len(names) > limit && page.MaxResults != nil {
		next = base64.RawURLEncoding.EncodeToString([]byte(tokenPrefix + names[limit-1]))
	}
	return names[:min(len(names), limit)], next, err
}

// Tags returns the tags of a queue.
func (s *Service) Tags(ctx context.Context, call *entry.Call, queue string) (map[string]string, error) {
	q, err := s.open(ctx, call, entry.Read, queue)
	if err != nil {
		return nil, err
	}
	return q.Tags, nil
}

var countAttributes = [...]string{"ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible", "ApproximateNumberOfMessagesDelayed"}

// Attributes returns those of the named attributes of a queue that have a value.
func (s *Service) Attributes(ctx context.Context, call *entry.Call, queue string, names []string) (map[string]string, error) {
	q, err := s.open(ctx, call, entry.FindQueue, queue)
	if err != nil {
		return nil, err
	}
	asked := func(name string) bool { return slices.Contains(names, allNames) || slices.Contains(names, name) }
	var counts [len(countAttributes)]int64
	if slices.ContainsFunc(countAttributes[:], asked) {
		if err := s.manage(ctx, "count messages", func(ctx context.Context) (err error) {
			counts[0], counts[1], counts[2], err = s.database().SQSCounts(ctx, q)
			return err
		}); err != nil {
			return nil, err
		}
	}
	all := withDefaults(q)
	all["QueueArn"], all["CreatedTimestamp"], all["LastModifiedTimestamp"] = s.arn(queue), strconv.FormatInt(q.Created, 10), strconv.FormatInt(q.Modified, 10)
	for i, name := range countAttributes {
		all[name] = strconv.FormatInt(min(counts[i], math.MaxInt32), 10) // autoscalers read 32 bits
	}
	for _, name := range names {
		if a, settable := queueAttributes[name]; name != allNames && all[name] == "" && (!settable || a.fifoOnly) {
			return nil, InvalidAttributeName.Errorf("Unknown attribute %.100q for this type of queue. The name All selects every attribute.", name)
		}
	}
	maps.DeleteFunc(all, func(name, _ string) bool { return !asked(name) })
	return all, nil
}

const (
	maxNameChars = 80
	maxIDChars   = 128
	fifoSuffix   = ".fifo"
)

// validName reports whether s has 1 to limit letters, digits, hyphens and underscores.
func validName(s string, limit int) bool {
	return s != "" && len(s) <= limit && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && r != '-' && r != '_'
	})
}

func validQueueName(name string) bool {
	return len(name) <= maxNameChars && validName(strings.TrimSuffix(name, fifoSuffix), maxNameChars)
}

// checkID validates an optional group, deduplication or attempt id.
func checkID(parameter string, id *string) error {
	if id != nil && (*id == "" || len(*id) > maxIDChars || strings.ContainsFunc(*id, func(r rune) bool { return r < '!' || r > '~' })) {
		return InvalidParameterValue.Errorf("Value %.200q for parameter %s is invalid: it must have 1 to %d ASCII letters, digits and punctuation marks.",
			*id, parameter, maxIDChars)
	}
	return nil
}

// textCharacters describes validText.
const textCharacters = "tab, line feed, carriage return, U+0020 to U+D7FF, U+E000 to U+FFFD and U+10000 to U+10FFFF"

// validText reports whether XML can hold s.
func validText(s string) bool {
	for _, r := range s {
		if r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xFFFE || r == 0xFFFF {
			return false
		}
	}
	return utf8.ValidString(s)
}

func (s *Service) arn(queue string) string {
	return "arn:aws:sqs:" + s.region + ":" + Account + ":" + queue
}

// nameInARN returns the queue that an ARN names, in any region and account, or "" if it is not the ARN of a queue.
func nameInARN(arn string) string {
	if parts := strings.SplitN(arn, ":", 6); len(parts) == 6 && parts[0] == "arn" && parts[2] == "sqs" && validQueueName(parts[5]) {
		return parts[5]
	}
	return ""
}

func isFIFO(queue string) bool { return strings.HasSuffix(queue, fifoSuffix) }
