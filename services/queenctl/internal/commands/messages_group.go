package commands

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/queenmq/queen/pkg/client"
)

type messageList = iter.Seq2[client.StoredMessage, error]

// groupPosition is what one group has done in a partition.
type groupPosition struct {
	// next is the first unacknowledged offset, and afterLease the first that no live lease covers.
	next, afterLease int64
	dead             map[int64]bool
	// alone says that no other group reads the partition.
	alone bool
}

func (p *groupPosition) status(offset int64) string {
	switch {
	case offset >= max(p.next, p.afterLease):
		return "pending"
	case offset >= p.next:
		return "processing"
	case p.dead[offset]:
		return "dead_letter"
	}
	return "completed"
}

// unorderedStatus is status for an unordered message, which the group may have passed although it is beyond next.
func (a *app) unorderedStatus(ctx context.Context, p *groupPosition, m client.StoredMessage, group string) (string, error) {
	switch {
	case p.dead[m.Offset]:
		return "dead_letter", nil
	case m.Offset < p.next || m.Status == "completed":
		return "completed", nil
	case p.alone && m.Status != "dead_letter":
		return m.Status, nil
	}
	detail, err := a.client.UnorderedMessageAt(ctx, m.Queue, m.Partition, m.Offset)
	if errors.Is(err, client.ErrNotFound) { // deleted meanwhile
		return m.Status, nil
	}
	for _, reader := range gjson.GetBytes(detail.Raw, "consumerGroups").Array() {
		switch {
		case reader.Get("name").Str != group:
		case reader.Get("consumed").Bool():
			return "completed", nil
		case reader.Get("leaseExpiresAt").Type == gjson.String:
			return "processing", nil
		}
	}
	return "pending", err
}

// readGroupPosition returns nil if the group does not read the partition.
func (a *app) readGroupPosition(ctx context.Context, scope client.Scope) (*groupPosition, error) {
	partition, err := a.partitionLog(ctx, scope)
	i := slices.IndexFunc(partition.Groups, func(c client.Cursor) bool { return c.Group == scope.Group })
	if errors.Is(err, client.ErrNotFound) {
		err = nil // deleted meanwhile
	}
	if i < 0 {
		return nil, err
	}
	position := &groupPosition{next: partition.Groups[i].NextOffset, dead: map[int64]bool{}, alone: len(partition.Groups) == 1}
	if end := gjson.GetBytes(partition.Raw, "groups").Array()[i].Get("leaseEndOffset"); end.Type == gjson.Number {
		position.afterLease = end.Int() + 1
	}
	if partition.DeadLetters == 0 {
		return position, nil
	}
	for dead, err := range a.client.DeadLetters(ctx, client.DeadLetterFilter{Queue: scope.Queue, Partition: scope.Partition, Group: scope.Group}) {
		if err != nil {
			return nil, err
		}
		if dead.Offset != nil && dead.Unordered == partition.Unordered {
			position.dead[*dead.Offset] = true
		}
	}
	return position, nil
}

// messagesOfGroup lists the messages that a group reads, each with the status that it has for that
// group. The broker's status, and so its filter, combine all groups.
func (a *app) messagesOfGroup(ctx context.Context, filter client.MessageFilter, group string, list func(client.MessageFilter) messageList) (messageList, error) {
	wanted := strings.Replace(strings.ToLower(filter.Status), "failed", "dead_letter", 1)
	if !slices.Contains([]string{"", "pending", "processing", "completed", "dead_letter"}, wanted) {
		return nil, usagef("--status is %q; it must be pending, processing, completed or dead_letter", filter.Status)
	}
	scopes, err := a.groupScopes(ctx, filter.Queue, group)
	if filter.Status = ""; len(scopes) == 1 {
		filter.Queue = scopes[0].Queue
	}
	return func(yield func(client.StoredMessage, error) bool) {
		positions := map[string]*groupPosition{}
		for m, err := range list(filter) {
			position, known := positions[m.PartitionID]
			if !known && slices.Contains(scopes, client.Scope{Queue: m.Queue, Group: group}) {
				position, err = a.readGroupPosition(ctx, client.Scope{Queue: m.Queue, Partition: m.Partition, Unordered: m.Unordered, Group: group})
				positions[m.PartitionID] = position
			}
			if err != nil {
				yield(m, err)
				return
			}
			if position == nil || m.OnlyGroup != "" && m.OnlyGroup != group {
				continue
			}
			switch {
			case group == client.SQSGroup && m.SQSStatus != "":
				m.Status = m.SQSStatus
			case bool(m.Unordered):
				if m.Status, err = a.unorderedStatus(ctx, position, m, group); err != nil {
					yield(m, err)
					return
				}
			default:
				m.Status = position.status(m.Offset)
			}
			m.Raw = withMember(withMember(m.Raw, "status", m.Status), "consumerGroup", group)
			if (wanted == "" || wanted == m.Status) && !yield(m, nil) {
				return
			}
		}
	}, err
}
