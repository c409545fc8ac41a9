package entry

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// MaxListedQueues limits the entries of a QueueList. queen.grant_application has the same limit.
const MaxListedQueues = 256

// QueueList holds the queues to which a caller is limited: names, and prefixes that end in *. It also limits the
// namespaces of keys. A nil list allows everything.
type QueueList struct {
	entries []string
	pattern string // for queen.listed_queues_v1
}

// ParseQueueList returns nil if an entry is * alone. An empty list allows no queue. Errors quote no entry.
func ParseQueueList(entries []string) (*QueueList, error) {
	if len(entries) > MaxListedQueues {
		return nil, fmt.Errorf("it has %d entries, and at most %d are allowed", len(entries), MaxListedQueues)
	}
	alternatives := []string{"$."} // matches nothing, so that an empty list does not match everything
	for i, e := range entries {
		name, prefix := strings.CutSuffix(e, "*")
		if e == "" || strings.Contains(name, "*") || wire.CheckName(wire.KindQueue, name) != nil {
			return nil, fmt.Errorf("entry %d must be the name of a queue, or a prefix that ends in its only *", i+1)
		}
		if name = regexp.QuoteMeta(name); !prefix {
			name += "$"
		}
		alternatives = append(alternatives, name)
	}
	if slices.Contains(entries, "*") {
		return nil, nil //nolint:nilnil // see QueueList
	}
	return &QueueList{append([]string{}, entries...), "^(?:" + strings.Join(alternatives, "|") + ")"}, nil
}

// Entries returns nil for a nil list. The result must not be modified.
func (l *QueueList) Entries() []string {
	if l == nil {
		return nil
	}
	return l.entries
}

// Has reports whether the list allows a queue.
func (l *QueueList) Has(queue string) bool {
	return l == nil || slices.ContainsFunc(l.entries, func(e string) bool {
		prefix, ok := strings.CutSuffix(e, "*")
		return e == queue || ok && strings.HasPrefix(queue, prefix)
	})
}

// Scope returns what the caller may see in lists. Results for a limited caller must not be cached for others.
func (c *Caller) Scope() sqlcall.Scope {
	if c.Queues == nil {
		return sqlcall.WholeTenant(c.Tenant)
	}
	return sqlcall.SomeQueues(c.Tenant, c.Queues.pattern)
}

// OutsideQueues returns the *ForbiddenError for a call that a caller with a QueueList may not make.
func OutsideQueues(format string, args ...any) error {
	return &ForbiddenError{Detail: "the caller is limited to some queues, and " + fmt.Sprintf(format, args...), Code: CodeQueueNotAllowed}
}

// CodeQueueNotAllowed is the code of OutsideQueues.
const CodeQueueNotAllowed = "queue_not_allowed"

// CheckQueues returns a *ForbiddenError unless the caller may use all the queues.
func (c *Caller) CheckQueues(queues ...string) error {
	for _, queue := range queues {
		if !c.Queues.Has(queue) {
			return OutsideQueues("%.255q is not among them; %s", queue, c.Queues.describe())
		}
	}
	return nil
}

// CheckNamespace is like CheckQueues for the namespace of keys.
func (c *Caller) CheckNamespace(namespace string) error {
	if !c.Queues.Has(namespace) {
		return OutsideQueues("the same list applies to the namespace of keys %.255q; %s", namespace, c.Queues.describe())
	}
	return nil
}

// describe says in an error what the list allows.
func (l *QueueList) describe() string {
	const shown = 8
	if len(l.entries) > shown {
		return fmt.Sprintf("it may use %q and %d more", l.entries[:shown], len(l.entries)-shown)
	}
	return fmt.Sprintf("it may use %q", l.entries)
}

// CheckQueuesOf is like CheckQueues for the items of a request.
func CheckQueuesOf[T any](c *Call, items []T, queue func(*T) string) error {
	for i := 0; c.Queues != nil && i < len(items); i++ {
		if err := c.CheckQueues(queue(&items[i])); err != nil {
			return err
		}
	}
	return nil
}

// CheckIDs is like CheckQueues for the ids of partitions, dead letters, stream queries and SQS move tasks. An unknown id
// passes, so that the call fails as it does for everyone. It cannot become known meanwhile, because ids are random.
func (c *Call) CheckIDs(ctx context.Context, ids ...uuid.UUID) error {
	if c.Queues == nil || len(ids) == 0 {
		return nil
	}
	queues, err := c.gate.QueuesOf(ctx, c.Tenant, ids)
	if err != nil {
		return err
	}
	for _, id := range ids {
		if queue, known := queues[id]; known && !c.Queues.Has(queue) {
			return OutsideQueues("the id %s belongs to another", id)
		}
	}
	return nil
}

// checkPartitions is like CheckIDs for items whose ids are texts. One that is not a UUID names nothing.
func checkPartitions[T any](ctx context.Context, c *Call, items []T, partitionID func(*T) string) error {
	var ids []uuid.UUID
	for i := 0; c.Queues != nil && i < len(items); i++ {
		if id, err := uuid.Parse(partitionID(&items[i])); err == nil {
			ids = append(ids, id)
		}
	}
	return c.CheckIDs(ctx, ids...)
}

// CheckKeyOperations is like CheckNamespace for a JSON array of operations on keys, which may be nil.
func (c *Caller) CheckKeyOperations(ops []byte) error {
	return c.checkOperations(ops, "ns", c.CheckNamespace)
}

// CheckTimerOperations is like CheckKeyOperations for the queues of timers.
func (c *Caller) CheckTimerOperations(ops []byte) error {
	return c.checkOperations(ops, "queue", func(queue string) error { return c.CheckQueues(queue) })
}

// checkOperations checks every occurrence of the member, because the database could use any. It rejects an
// operation without the member by itself.
func (c *Caller) checkOperations(ops []byte, member string, check func(string) error) error {
	if c.Queues == nil || ops == nil {
		return nil
	}
	var r OpReader
	r.Reset(ops, func(err error) error { return wire.Invalid("operations: %v", err) })
	return r.Elements(func() error {
		if r.Next() != '{' {
			_, err := r.Value()
			return err
		}
		return r.Members(func(quoted []byte) error {
			value, err := r.Value()
			if name, _ := jsontext.AppendUnquote(nil, quoted); err != nil || string(name) != member {
				return err
			}
			text, err := jsontext.AppendUnquote(nil, value)
			if err != nil {
				return wire.Invalid("operations: %s must be a string", member)
			}
			return check(string(text))
		})
	})
}
