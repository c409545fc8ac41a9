package httpapi

import (
	"bytes"
	"context"
	"fmt"
	"net/url"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/wire"
)

// Parse reads the body with a reader of services/internal/wire and reports its warnings. The result may refer to the
// body until the handler returns.
func Parse[T any](c *Exchange, read func(body []byte) (T, wire.Warnings, error)) (request T, err error) {
	body, err := c.Body()
	if err != nil {
		return request, err
	}
	request, warnings, err := read(body)
	if err == nil {
		c.Warn(warnings)
	}
	return request, err
}

// ParseItems is like Parse for a body that may hold very many items, as Exchange.ItemsBody describes.
func ParseItems[T any](c *Exchange, added int64, read func(body []byte) (T, wire.Warnings, error)) (request T, err error) {
	if _, err := c.ItemsBody(added); err != nil {
		return request, err
	}
	return Parse(c, read)
}

// ParseStrict is like Parse for a reader without warnings. It releases the body, so the result must not
// refer to it.
func ParseStrict[T any](c *Exchange, read func(body []byte) (T, error)) (request T, err error) {
	body, err := c.Body()
	if err != nil {
		return request, err
	}
	defer c.ReleaseBody()
	return read(body)
}

// NoBody rejects any body other than {}. A filter that was sent there would not be applied.
func NoBody(c *Exchange) error {
	if c.Request().ContentLength == 0 {
		return nil
	}
	_, err := ParseStrict(c, func(body []byte) (any, error) { return nil, wire.ReadOptionalObject(body, noNames).Err() })
	return err
}

// RejectingBody applies NoBody to a route that deletes or replays.
func RejectingBody(h Handler) Handler {
	return func(c *Exchange) error {
		if err := NoBody(c); err != nil {
			return err
		}
		return h(c)
	}
}

// PathName decodes and checks a name in the path.
func PathName(c *Exchange, param, kind string) (string, error) {
	return DecodeName(c.Param(param), kind)
}

// DecodeName is like PathName for a part of the path.
func DecodeName(raw, kind string) (string, error) {
	decoded, err := Unescape(raw, kind)
	if err != nil {
		return "", err
	}
	return decoded, wire.CheckName(kind, decoded)
}

// Unescape decodes a text in the path. kind names it in errors.
func Unescape(raw, kind string) (string, error) {
	decoded, err := url.PathUnescape(raw)
	if err != nil {
		return "", wire.Invalid("bad %s in the path: %v", kind, err)
	}
	if len(decoded) > wire.MaxTextBytes {
		return "", wire.Invalid("bad %s in the path: no text may have more than %d bytes", kind, wire.MaxTextBytes)
	}
	return decoded, nil
}

// PathGroup returns the group in the path.
func PathGroup(c *Exchange) (string, error) {
	group, err := PathName(c, "group", wire.KindGroup)
	if err == nil && group == "" {
		err = wire.Invalid("consumerGroup: missing in the path")
	}
	return group, err
}

// PathGroupAndQueue returns the group and the queue in the path.
func PathGroupAndQueue(c *Exchange) (group, queue string, err error) {
	if group, err = PathGroup(c); err != nil {
		return "", "", err
	}
	queue, err = PathName(c, "queue", wire.KindQueue)
	return group, queue, err
}

// Address identifies a message.
type Address struct {
	PartitionID   string // as it was sent
	Partition     uuid.UUID
	TransactionID string
	Exists        bool // false if the partition id is not a UUID
}

// PathAddress returns the message in the path, if the caller may use its queue.
func PathAddress(c *Exchange) (at Address, err error) {
	if at.PartitionID, err = PathName(c, "partitionId", wire.KindPartitionID); err != nil {
		return at, err
	}
	if at.TransactionID, err = PathName(c, "transactionId", wire.KindTransactionID); err != nil {
		return at, err
	}
	id, err := uuid.Parse(at.PartitionID)
	at.Partition, at.Exists = wire.LogOf(id), err == nil
	return at, c.Call.CheckIDs(c.Ctx(), id)
}

// UnwantedQuery returns an error text if a call without parameters has a query, and "" otherwise.
func UnwantedQuery(c *Exchange) string {
	if text := c.Request().URL.RawQuery; text != "" {
		return fmt.Sprintf("this call takes no parameters, got %.80q", text)
	}
	return ""
}

// The conditional headers of RFC 9110, section 13.1, that guard a write.
const (
	HeaderIfMatch           = "If-Match"
	HeaderIfNoneMatch       = "If-None-Match"
	HeaderIfUnmodifiedSince = "If-Unmodified-Since"
)

// UnsupportedCondition describes a conditional header on a route that has no entity tag
// to compare, "" if there is none. A write with one must be rejected: its client believes
// that it is guarded.
func UnsupportedCondition(c *Exchange) string {
	for _, name := range [...]string{HeaderIfMatch, HeaderIfNoneMatch, HeaderIfUnmodifiedSince} {
		if c.Request().Header[name] != nil {
			return name + " is not supported here: only the routes of one key, /api/v1/kv/{ns}/{key}, take If-Match and If-None-Match"
		}
	}
	return ""
}

// RejectingCondition serves a write whose route has no entity tag.
func RejectingCondition(h Handler) Handler {
	return func(c *Exchange) error {
		if problem := UnsupportedCondition(c); problem != "" {
			return wire.Invalid("%s", problem)
		}
		return h(c)
	}
}

// WarnOfCondition reports a conditional header on a read whose route has no entity tag.
func WarnOfCondition(c *Exchange) {
	if problem := UnsupportedCondition(c); problem != "" {
		c.Warn(wire.Warnings{problem})
	}
}

// ReserveItems sets memory aside for the work on the items of the body, before they are parsed. added
// is the number of bytes that the broker will add to each.
func (b *Body) ReserveItems(ctx context.Context, added int64) error {
	// Every item is an object, so the number of braces is an upper bound. That is enough for a
	// small request.
	text, extra := b.Bytes(), limits.Copies*added
	items := limits.Items{Count: bytes.Count(text, []byte("{")), Cost: limits.ItemCost + extra, Bytes: int64(len(text))}
	if !b.mem.Limits.Items.Small(items.Work()) {
		items.Count, items.Cost = countItems(text)
		items.Cost += extra
	}
	return b.mem.Reserve(ctx, items)
}

// countItems counts the objects in the lists of a push, an ack batch or a transaction,
// without allocating, and returns what each costs. Objects inside payloads do not count.
// It does not check the syntax, which is the parser's job.
func countItems(text []byte) (count int, cost int64) {
	cost = limits.ItemCost
	var name []byte // the last string, which names the array that follows it
	// Starting at the outermost object, lists and their objects alternate. depth counts those that
	// are open. skipped counts the open brackets inside any other value.
	depth, skipped := 0, 0
	for at := 0; at < len(text); at++ {
		switch c := text[at]; c {
		case '"':
			end := endOfString(text, at+1)
			name, at = text[at+1:end], end
		case '{', '[':
			inList := depth%2 == 0
			switch {
			case skipped > 0, inList != (c == '{'), !inList && !namesList(name, depth):
				skipped++
				continue
			case inList && depth > 0:
				count++
			case bytes.EqualFold(name, []byte("operations")):
				cost = limits.OperationCost
			}
			depth++
		case '}', ']':
			if skipped > 0 {
				skipped--
			} else {
				depth--
			}
		}
	}
	return count, cost
}

// namesList reports whether a member of an object at some depth may be a list of items.
// Spellings vary, so at the top every member counts that is not a payload, which the
// ack of a single message may carry.
func namesList(name []byte, depth int) bool {
	if depth == 1 {
		return !bytes.EqualFold(name, []byte("data")) && !bytes.EqualFold(name, []byte("payload"))
	}
	return depth == 3 && (bytes.EqualFold(bytes.Trim(name, "_-"), []byte("items")) || bytes.ContainsRune(name, '\\'))
}

// endOfString is the position of the quote that ends a string, or len(text).
func endOfString(text []byte, from int) int {
	for at := from; ; at++ {
		n := bytes.IndexByte(text[at:], '"')
		if n < 0 {
			return len(text)
		}
		at += n
		if escapes := at - from - len(bytes.TrimRight(text[from:at], `\`)); escapes%2 == 0 {
			return at
		}
	}
}
