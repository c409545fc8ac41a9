package wire

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// simpleReader is a fast reader for the common form of pushes and acks: only known members, and names of
// printable ASCII without escapes. It reports no errors. On any other input it gives up, and the
// general parser reads the body from the start. Payloads that are not plain are validated by the
// JSON library. A fuzz test checks that both readers return the same results.
type simpleReader struct {
	rest         []byte
	failed       bool // the reader has given up and reads nothing more
	notPlainSeen bool // a payload was not plain, so the following ones probably are not either
}

// Bit positions that record which members of an object have been read.
const (
	bitQueue uint = iota
	bitPartition
	bitTransactionID
	bitLease
	bitStatus
	bitError
	bitGroup
	bitHeaders
	bitOrdered
)

// decoders pools parsers that are only used to find the end of a payload. Allocating one costs more
// than reading a small request.
var decoders = sync.Pool{New: func() any { return &Parser{dec: new(jsontext.Decoder)} }}

// readSimplePush is the fast path of ReadPush.
func readSimplePush(body []byte) (items []PushItem, ok bool) {
	p := decoders.Get().(*Parser)
	defer func() {
		p.read(nil) // drop the reference to the body
		decoders.Put(p)
	}()
	u := simpleReader{rest: body}
	u.need(u.take('{') && string(u.key()) == "items")
	var last PushItem
	for more := u.open('['); more; more = u.next(']') {
		before := len(u.rest)
		last = u.pushItem(p, &last)
		items = appendItem(&u, items, last, before)
	}
	u.need(u.take('}'))
	return items, u.done()
}

func (u *simpleReader) pushItem(p *Parser, last *PushItem) (item PushItem) {
	var seen uint
	ordered := true
	for more := u.open('{'); more; more = u.next('}') {
		switch string(u.key()) {
		case "queue":
			item.Queue = u.name(&seen, bitQueue, last.Queue)
		case "partition":
			item.Partition = u.name(&seen, bitPartition, UserName(last.Partition))
		case "transactionId":
			item.TransactionID = u.name(&seen, bitTransactionID, "")
		case "payload":
			u.need(item.Payload == nil)
			item.Payload = u.payload(p)
		case MemberHeaders:
			item.Headers = u.headers(p, &seen, last.Headers)
		case MemberOrdered:
			ordered = u.boolean(&seen, bitOrdered)
		default:
			u.need(false)
		}
	}
	u.need(item.Queue != "" && item.Payload != nil)
	item.Partition = storedNameAfter(last.Partition, cmp.Or(item.Partition, DefaultPartition), ordered)
	return item
}

// readSimpleAck is the fast path of ReadAck.
func readSimpleAck(body []byte) (item AckItem, ok bool) {
	u := simpleReader{rest: body}
	item = u.ackItem(&AckItem{})
	return item, u.done()
}

// readSimpleAcks is the fast path of ReadAckBatch.
func readSimpleAcks(body []byte) (items []AckItem, group string, ok bool) {
	u := simpleReader{rest: body}
	var seen uint
	for more := u.open('{'); more; more = u.next('}') {
		key := u.key()
		if string(key) == "consumerGroup" {
			group = u.name(&seen, bitGroup, "")
			continue
		}
		u.need(string(key) == "acknowledgments" && items == nil)
		var last AckItem
		for more := u.open('['); more; more = u.next(']') {
			before := len(u.rest)
			last = u.ackItem(&last)
			items = appendItem(&u, items, last, before)
		}
	}
	return items, group, items != nil && u.done()
}

func (u *simpleReader) ackItem(last *AckItem) AckItem {
	item := AckItem{Status: AckCompleted}
	var seen uint
	for more := u.open('{'); more; more = u.next('}') {
		switch string(u.key()) {
		case "transactionId":
			item.TransactionID = u.name(&seen, bitTransactionID, "")
		case "partitionId":
			item.PartitionID = u.name(&seen, bitPartition, last.PartitionID)
		case "leaseId":
			item.LeaseID = u.name(&seen, bitLease, last.LeaseID)
		case "consumerGroup":
			item.Group = u.name(&seen, bitGroup, last.Group)
		case "error":
			item.Error = u.name(&seen, bitError, last.Error)
		case "status":
			sent := u.name(&seen, bitStatus, AckCompleted)
			u.need(slices.Contains(ackStatuses, sent))
			item.Status = normaliseStatus(sent)
		case "offset":
			u.need(!item.HasOffset)
			item.Offset, item.HasOffset = u.offset(), true
		default:
			u.need(false)
		}
	}
	u.need(item.Error == "" || seen&bitStatus != 0)
	return item
}

// maxAhead limits the capacity that is estimated from the size of the first item.
const maxAhead = 1024

// appendItem appends an item. before is the number of bytes that remained before it was read. The
// first item's size is used to estimate the number of items.
func appendItem[T any](u *simpleReader, items []T, item T, before int) []T {
	if u.need(len(items) < MaxElements); items == nil && !u.failed {
		items = slices.Grow(items, min(before/(before-len(u.rest)), maxAhead))
	}
	return append(items, item)
}

// need gives up unless ok is true.
func (u *simpleReader) need(ok bool) {
	if !ok {
		u.rest, u.failed = nil, true
	}
}

// done reports whether the whole body was read without giving up.
func (u *simpleReader) done() bool { return !u.failed && len(bytes.TrimLeft(u.rest, Blanks)) == 0 }

// take skips whitespace and consumes c if it comes next.
func (u *simpleReader) take(c byte) bool {
	if len(u.rest) > 0 && u.rest[0] <= ' ' {
		u.rest = bytes.TrimLeft(u.rest, Blanks)
	}
	if len(u.rest) == 0 || u.rest[0] != c {
		return false
	}
	u.rest = u.rest[1:]
	return true
}

// open consumes the start of an object or array. An empty one makes the reader give up later.
func (u *simpleReader) open(bracket byte) bool {
	u.need(u.take(bracket))
	return !u.failed
}

// next reports whether another member or element follows.
func (u *simpleReader) next(bracket byte) bool {
	if u.take(',') {
		return true
	}
	u.need(u.take(bracket))
	return false
}

// text returns the bytes before the next quote. That quote may be an escaped one, so the caller
// must check for backslashes or compare with a text that has none.
func (u *simpleReader) text() []byte {
	end := bytes.IndexByte(u.rest, '"')
	if u.need(end >= 0); u.failed {
		return nil
	}
	text := u.rest[:end]
	u.rest = u.rest[end+1:]
	return text
}

func (u *simpleReader) key() []byte {
	u.need(u.take('"'))
	key := u.text()
	u.need(u.take(':'))
	return key
}

// name reads a member that may appear once. It accepts null, which yields "", or a string that is
// valid for every kind of name. It returns previous if the two are equal.
func (u *simpleReader) name(seen *uint, bit uint, previous string) string {
	u.need(*seen&(1<<bit) == 0)
	*seen |= 1 << bit
	if !u.take('"') {
		var null bool
		u.rest, null = bytes.CutPrefix(u.rest, []byte("null"))
		u.need(null)
		return ""
	}
	text := u.text()
	if string(text) == previous {
		return previous
	}
	if u.need(len(text) <= MaxQueueNameChars); u.failed {
		return ""
	}
	name := string(text)
	u.need(needsNoEscape(name))
	return name
}

// boolean reads a member that may appear once.
func (u *simpleReader) boolean(seen *uint, bit uint) bool {
	u.need(*seen&(1<<bit) == 0)
	*seen |= 1 << bit
	value := u.take('t')
	rest := "false"
	if value {
		rest = "rue"
	}
	var ok bool
	u.rest, ok = bytes.CutPrefix(u.rest, []byte(rest))
	u.need(ok)
	return value
}

// offset reads an unsigned integer that is too short to overflow.
func (u *simpleReader) offset() (n int64) {
	const maxDigits = 18
	u.rest = bytes.TrimLeft(u.rest, Blanks)
	end := plainDigits(u.rest, 0)
	if u.need(end != notPlain && end <= maxDigits && (end == 1 || u.rest[0] != '0')); u.failed {
		return 0
	}
	for _, digit := range u.rest[:end] {
		n = n*10 + int64(digit-'0')
	}
	u.rest = u.rest[end:]
	return n
}

// headers reads the headers of an item. Their form says nothing about that of the payloads, so they
// leave notPlainSeen as it is.
func (u *simpleReader) headers(p *Parser, seen *uint, previous []byte) []byte {
	u.need(*seen&(1<<bitHeaders) == 0)
	*seen |= 1 << bitHeaders
	notPlainSeen := u.notPlainSeen
	parsed, err := parseHeaders(u.payload(p), previous)
	u.notPlainSeen = notPlainSeen
	u.need(err == nil)
	return parsed
}

func (u *simpleReader) payload(p *Parser) []byte {
	if !u.notPlainSeen {
		if n := plainValue(u.rest, 0, plainDepth); n != notPlain {
			value := u.rest[:n:n]
			u.rest = u.rest[n:]
			return value
		}
		u.notPlainSeen = true
	}
	p.read(u.rest)
	value, err := p.Raw()
	if u.need(err == nil && utf8.Valid(value)); !u.failed {
		u.rest = u.rest[p.dec.InputOffset():]
	}
	return value
}
