package wire

import (
	"bytes"
	"cmp"

	"github.com/google/uuid"
)

// Push is the body of a push.
type Push struct {
	Items  []PushItem
	Delays []Delay
}

// PushItem is one message of a push request.
type PushItem struct {
	Queue         string
	Partition     string    // the stored name; that of DefaultPartition when the item names none
	TransactionID string    // "" if the broker is to generate it
	Payload       []byte    // aliases the body
	Headers       []byte    // from headers.Parse; items may share them
	TraceID       uuid.UUID // with HasTrace
	HasTrace      bool
}

// minPushItem is the length of the shortest item, with its comma. It limits preallocation for a
// body that only appears to hold many items.
const minPushItem = len(`{"queue":"q","payload":1},`)

var (
	pushNames     = NewNames("items").WithoutDelay(`"delayMs" or "deliverAt" inside each item`)
	pushItemNames = messageNames(memberDelay, memberDeliverAt).WithoutDelay(`"delayMs", in milliseconds, or "deliverAt"`)
)

// ItemNames returns the members of a message that a transaction or a stream cycle pushes, plus the given ones.
func ItemNames(more ...string) *Names {
	return messageNames(more...).WithoutDelay("a timer, or a delayed item of POST /api/v1/push")
}

// messageNames ignores the producer, which the broker sets itself.
func messageNames(more ...string) *Names {
	return NewNames(append([]string{KindQueue, KindPartition, KindTransactionID, "payload", MemberHeaders, "traceId", MemberOrdered}, more...)...).
		Ignoring("producerSub").Mistake("body", "payload").Mistake("partitionKey", KindPartition).Unsupported("unordered", `"ordered": false`)
}

// ReadPush reads the body of POST /api/v1/push. One invalid item rejects the whole request, and the
// error identifies it.
func ReadPush(body []byte) (Push, Warnings, error) {
	if items, ok := readSimplePush(body); ok {
		return Push{Items: items}, nil, nil
	}
	return readPush(body)
}

func readPush(body []byte) (Push, Warnings, error) {
	items := make([]PushItem, 0, min(bytes.Count(body, []byte(`"payload"`)), len(body)/minPushItem))
	var delayed []Delay
	top := ReadNested(body, pushNames, func(p *Parser, _ string) (bool, error) {
		var f Fields
		var last PushItem
		return true, p.Objects(pushItemNames, &f, func() error {
			last = pushItem(&f, &last, f.Raw("payload"))
			if delay, later := f.delay(len(items)); later {
				if last.HasTrace {
					f.Reject("traceId", "a delayed item cannot have one; send it in %q", MemberHeaders)
				}
				delayed = append(delayed, delay)
			}
			items = append(items, last)
			return f.err
		})
	})
	if !top.Has("items") {
		top.Fail(Invalid("missing field `items`: an array of messages is needed, which may be empty"))
	}
	if top.err != nil {
		return Push{}, nil, top.err
	}
	return Push{items, delayed}, top.Warnings(), nil
}

// pushItem reads an item and fills in the defaults. Strings that equal those of the previous item
// share their memory, because most requests repeat the queue and the partition.
func pushItem(f *Fields, last *PushItem, payload []byte) PushItem {
	item := PushItem{
		Queue:         f.name(KindQueue, KindQueue, last.Queue),
		Partition:     cmp.Or(f.name(KindPartition, KindPartition, UserName(last.Partition)), DefaultPartition),
		TransactionID: f.Name(KindTransactionID, KindTransactionID),
		Payload:       payload,
		Headers:       f.headersAfter(last.Headers),
	}
	item.Partition = storedNameAfter(last.Partition, item.Partition, f.Bool(MemberOrdered, true))
	item.TraceID, item.HasTrace = f.OptionalUUID("traceId")
	switch {
	case item.Queue == "":
		f.Fail(f.Errorf("missing field `queue`: a name of 1 to 255 characters is needed"))
	case payload == nil:
		f.Fail(f.Errorf("missing field `payload`: any JSON value is allowed, null included"))
	}
	return item
}
