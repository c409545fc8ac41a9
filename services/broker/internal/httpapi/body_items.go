package httpapi

import (
	"bytes"
	"context"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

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
