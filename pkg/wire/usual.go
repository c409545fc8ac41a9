package wire

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// usual reads pushes and acks as nearly all of them are: known members only, and names of
// printable ASCII without escapes. It refuses nothing and explains nothing: at anything
// else it gives up, and the parser begins anew. Payloads that are not plain are judged by
// the library here too. A fuzz test holds both to the same results.
type usual struct {
	rest  []byte
	odd   bool // it has given up; nothing more is read
	fancy bool // a payload was not plain: nor will the next one be
}

// The members that an object has had, as bits.
const (
	bitQueue uint = iota
	bitPartition
	bitTransactionID
	bitLease
	bitStatus
	bitError
	bitGroup
)

// decoders are parsers that only find the ends of payloads. A new one costs more than
// reading a small request does.
var decoders = sync.Pool{New: func() any { return &parser{dec: new(jsontext.Decoder)} }}

// usualPush is ReadPush for a usual body.
func usualPush(body []byte) (items []PushItem, ok bool) {
	p := decoders.Get().(*parser)
	defer func() {
		p.read(nil) // lets go of the body
		decoders.Put(p)
	}()
	u := usual{rest: body}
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

func (u *usual) pushItem(p *parser, last *PushItem) (item PushItem) {
	var seen uint
	for more := u.open('{'); more; more = u.next('}') {
		switch string(u.key()) {
		case "queue":
			item.Queue = u.name(&seen, bitQueue, last.Queue)
		case "partition":
			item.Partition = u.name(&seen, bitPartition, last.Partition)
		case "transactionId":
			item.TransactionID = u.name(&seen, bitTransactionID, "")
		case "payload":
			u.need(item.Payload == nil)
			item.Payload = u.payload(p)
		default:
			u.need(false)
		}
	}
	u.need(item.Queue != "" && item.Payload != nil)
	item.Partition = cmp.Or(item.Partition, DefaultPartition)
	return item
}

// usualAck reads the one item of a usual body of ReadAck.
func usualAck(body []byte) (item AckItem, ok bool) {
	u := usual{rest: body}
	item = u.ackItem(&AckItem{})
	return item, u.done()
}

// usualAcks reads the items and the group of a usual body of ReadAckBatch.
func usualAcks(body []byte) (items []AckItem, group string, ok bool) {
	u := usual{rest: body}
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

func (u *usual) ackItem(last *AckItem) AckItem {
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
	return item
}

// maxAhead bounds the items that room is made for on the word of the first one.
const maxAhead = 1024

// appendItem appends what was read since before bytes were left, expecting the others to
// be as long as the first.
func appendItem[T any](u *usual, items []T, item T, before int) []T {
	if u.need(len(items) < MaxElements); items == nil && !u.odd {
		items = slices.Grow(items, min(before/(before-len(u.rest)), maxAhead))
	}
	return append(items, item)
}

// need gives up unless something holds.
func (u *usual) need(ok bool) {
	if !ok {
		u.rest, u.odd = nil, true
	}
}

// done says that the whole body was usual.
func (u *usual) done() bool { return !u.odd && len(bytes.TrimLeft(u.rest, blanks)) == 0 }

// take passes over blanks, and over c if that comes next.
func (u *usual) take(c byte) bool {
	if len(u.rest) > 0 && u.rest[0] <= ' ' {
		u.rest = bytes.TrimLeft(u.rest, blanks)
	}
	if len(u.rest) == 0 || u.rest[0] != c {
		return false
	}
	u.rest = u.rest[1:]
	return true
}

// open begins an object or an array. An empty one is not usual.
func (u *usual) open(bracket byte) bool {
	u.need(u.take(bracket))
	return !u.odd
}

// next says whether another member or element follows.
func (u *usual) next(bracket byte) bool {
	if u.take(',') {
		return true
	}
	u.need(u.take(bracket))
	return false
}

// text is what stands before the next quote, which may be an escaped one: the caller
// compares it with a text without backslashes, or looks for them.
func (u *usual) text() []byte {
	end := bytes.IndexByte(u.rest, '"')
	if u.need(end >= 0); u.odd {
		return nil
	}
	text := u.rest[:end]
	u.rest = u.rest[end+1:]
	return text
}

func (u *usual) key() []byte {
	u.need(u.take('"'))
	key := u.text()
	u.need(u.take(':'))
	return key
}

// name reads a member that may be given once: null, which gives "", or a text that is good
// for every kind of name. It shares the memory of previous when they are equal.
func (u *usual) name(seen *uint, bit uint, previous string) string {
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
	if u.need(len(text) <= MaxQueueNameChars); u.odd {
		return ""
	}
	name := string(text)
	u.need(standsAsItIs(name))
	return name
}

// offset reads a number of digits only, and too few of them to overflow.
func (u *usual) offset() (n int64) {
	const maxDigits = 18
	u.rest = bytes.TrimLeft(u.rest, blanks)
	end := plainDigits(u.rest, 0)
	if u.need(end != notPlain && end <= maxDigits && (end == 1 || u.rest[0] != '0')); u.odd {
		return 0
	}
	for _, digit := range u.rest[:end] {
		n = n*10 + int64(digit-'0')
	}
	u.rest = u.rest[end:]
	return n
}

func (u *usual) payload(p *parser) []byte {
	if !u.fancy {
		if n := plainValue(u.rest, 0, plainDepth); n != notPlain {
			value := u.rest[:n:n]
			u.rest = u.rest[n:]
			return value
		}
		u.fancy = true
	}
	p.read(u.rest)
	value, err := p.raw()
	if u.need(err == nil && utf8.Valid(value)); !u.odd {
		u.rest = u.rest[p.dec.InputOffset():]
	}
	return value
}
