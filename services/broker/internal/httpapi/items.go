package httpapi

import (
	"bytes"
	"context"
	"fmt"

	"github.com/queenmq/queen/pkg/wire"
)

const (
	// itemCost estimates the memory that one item of a push or an ack needs in addition to its
	// bytes, from parsing to the response. operationCost is the same for a transaction.
	itemCost      = 1 << 10
	operationCost = 2 << 10
	// payloadCopies is the number of additional copies of a body in memory: one as frames, and one
	// compressed or in transit to the database.
	payloadCopies = 2
	// baseShare is what a request that runs alone may use beyond the budgets: half of the
	// memory that the chart adds for everything else.
	baseShare = 96 << 20
	// fullBudget is the default of QUEEN_MAX_INFLIGHT_BYTES. With at least this budget, every
	// request within the limits on body size and items is served.
	fullBudget = 256 << 20
)

// expectItems sets memory aside for the work on the items of the body, before they are
// parsed. A request that needs more than the whole budget runs alone, and one that
// needs more than the broker has is rejected.
func (b *body) expectItems(ctx context.Context) error {
	// Every item is an object, so the number of braces is an upper bound. That is enough for a
	// small request.
	count := bytes.Count(b.bytes(), []byte("{"))
	if b.itemCost = itemCost; !b.owner.items.Small(b.workFor(count)) {
		count, b.itemCost = countItems(b.bytes())
	}
	// The parser rejects more items than these.
	work, size := b.workFor(min(count, wire.MaxElements)), int64(len(b.bytes()))
	inflight := b.owner.budget.Size()
	if most := 2*inflight + baseShare; inflight < fullBudget && size+work > most {
		return fmt.Errorf(
			"%w: %d items in %d bytes need %d bytes (%d for each item and %d times the body), "+
				"and with QUEEN_MAX_INFLIGHT_BYTES=%d the limit for one request is %d; send fewer items at a time",
			errMemory, count, size, size+b.workFor(count), b.perItem(), 1+payloadCopies, inflight, most)
	}
	return b.wait(ctx, &b.items, work)
}

// haveItems releases the memory that was reserved for objects that turned out to be part of
// payloads.
func (b *body) haveItems(count int) {
	if work := b.workFor(count); work < b.items.Bytes() {
		b.items.Set(work)
	}
}

// workFor estimates the memory needed to process the body if it has count items.
func (b *body) workFor(count int) int64 {
	return int64(count)*b.perItem() + payloadCopies*int64(len(b.bytes()))
}

// perItem includes the propagated trace context, which is not part of the body.
func (b *body) perItem() int64 { return b.itemCost + (1+payloadCopies)*b.trace.size() }

// countItems counts the objects in the lists of a push, an ack batch or a transaction,
// without allocating, and returns what each costs. Objects inside payloads do not count.
// It does not check the syntax, which is the parser's job.
func countItems(text []byte) (count int, cost int64) {
	cost = itemCost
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
				cost = operationCost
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
