package wire

import (
	"cmp"
	"math"
)

// AckItem is one acknowledgement.
type AckItem struct {
	TransactionID string
	PartitionID   string
	Status        string // one of the Ack constants
	LeaseID       string // "" acknowledges without a lease
	Error         string // the consumer's reason, shortened to MaxErrorBytes
	Group         string
	Offset        int64 // valid if HasOffset; selects one of several messages with this id
	HasOffset     bool
	HasDelay      bool
	DelayMs       int32 // valid if HasDelay; replaces the queue's retry delay
}

// MaxAckDelayMs is the longest delay that an ack can ask for: 7 days.
const MaxAckDelayMs = 7 * 24 * 60 * 60 * 1000

// Normalised statuses of an acknowledgement.
const (
	AckCompleted = "completed"
	AckFailed    = "failed"
	AckRetry     = "retry"
	AckDLQ       = "dlq"
	// AckUnprocessable halts the partition in a queue that halts, and is AckDLQ in any other.
	AckUnprocessable = "unprocessable"
)

// AckRequest is the body of either ack route.
type AckRequest struct{ Items []AckItem }

// ackStatuses lists the known statuses. The last three are synonyms of "completed".
var ackStatuses = []string{AckCompleted, AckFailed, AckRetry, AckDLQ, AckUnprocessable, "success", "acked", "ok"}

// AckStatus reads the status, which must be one of words. An ack without one completes its message, so it cannot have an error.
func (f *Fields) AckStatus(words ...string) string {
	if string(f.Value("status")) == `"completed"` { // the usual one costs no allocation
		return AckCompleted
	}
	word := f.Word("status", words...)
	if text := f.Value("error"); word == "" && text != nil && string(text) != `""` {
		f.Fail(f.Errorf(`an ack with "error" needs a "status", such as %q`, AckFailed))
	}
	return normaliseStatus(word)
}

// normaliseStatus maps one of ackStatuses, or "" for none, to an Ack constant.
func normaliseStatus(word string) string {
	if word == AckFailed || word == AckRetry || word == AckDLQ || word == AckUnprocessable {
		return word
	}
	return AckCompleted
}

var (
	ackNames      = AckItemNames()
	ackBatchNames = NewNames("acknowledgments", KindGroup)
)

// poppedMembers lists the members of a popped message that do not identify it. Consumers may send one back
// unchanged, including members that their client library added to it.
var poppedMembers = []string{
	"id", "data", MemberHeaders, "queue", "partition", "traceId", "producerSub", "createdAt", "deliveryAttempt", "attempt", "suspect",
	"retryCount", "errorMessage", "replayOf", MemberOrdered,
}

// AckItemNames returns the members of an ack, plus the given ones.
func AckItemNames(more ...string) *Names {
	return NewNames(append([]string{KindTransactionID, KindPartitionID, "status", KindLease, "error", KindGroup, "offset", "delayMs"}, more...)...).
		Mistake("success", "status").
		Ignoring(poppedMembers...)
}

// ReadAckItem reads one ack. Its group is "" if the ack names none. Strings that equal those of the
// previous ack share their memory.
func ReadAckItem(f *Fields, last *AckItem) AckItem {
	item := AckItem{
		TransactionID: f.Name(KindTransactionID, KindTransactionID),
		PartitionID:   f.text(KindPartitionID, last.PartitionID, MaxTransactionIDBytes),
		Status:        f.AckStatus(ackStatuses...),
		LeaseID:       f.name(KindLease, KindLease, last.LeaseID),
		Error:         f.errorText(last.Error),
		Group:         f.name(KindGroup, KindGroup, last.Group),
		Offset:        int64(f.Int("offset", 0, 0, math.MaxInt)),
		HasOffset:     f.Given("offset"),
		DelayMs:       int32(f.Int("delayMs", 0, 0, MaxAckDelayMs)),
	}
	switch {
	case item.Status == AckFailed || item.Status == AckRetry:
		item.HasDelay = f.Given("delayMs")
	case item.DelayMs > 0: // typed clients send 0 for a member that is not set
		f.Reject("delayMs", "a delay is allowed only with the status %q or %q, not with %q", AckFailed, AckRetry, item.Status)
	}
	return item
}

// missing describes a required member that the ack lacks. It returns "" if the ack is complete.
func (a *AckItem) missing() string {
	const needed = ": an ack needs the partitionId and the transactionId of the popped message"
	switch {
	case a.PartitionID == "":
		return "missing field `partitionId`" + needed
	case a.TransactionID == "":
		return "missing field `transactionId`" + needed
	}
	return ""
}

// Check rejects the request if one of its acks does not identify a message.
func (r AckRequest) Check() error {
	for i := range r.Items {
		switch problem := r.Items[i].missing(); {
		case problem == "":
		case len(r.Items) == 1:
			return Invalid("%s", problem)
		default:
			return Invalid("acknowledgments[%d]: %s", i, problem)
		}
	}
	return nil
}

// GroupOrDefault returns QueueModeGroup for the empty group.
func GroupOrDefault(group string) string { return cmp.Or(group, QueueModeGroup) }

// ReadAck reads the body of POST /api/v1/ack.
func ReadAck(body []byte) (AckRequest, Warnings, error) {
	if item, ok := readSimpleAck(body); ok {
		return ackRequest("", nil, item)
	}
	return readAck(body)
}

func readAck(body []byte) (AckRequest, Warnings, error) {
	f := ReadObject(body, ackNames)
	item := ReadAckItem(f, &AckItem{})
	if f.err != nil {
		return AckRequest{}, nil, f.err
	}
	return ackRequest("", f.Warnings(), item)
}

// ackRequest sets the group of each item to its own, or else to that of the request. It rejects an
// item whose group differs from the request's, because either choice could move the wrong cursor.
func ackRequest(group string, w Warnings, items ...AckItem) (AckRequest, Warnings, error) {
	for i := range items {
		own := items[i].Group
		if own != "" && group != "" && own != group {
			return AckRequest{}, nil, Invalid("acknowledgments[%d].consumerGroup: %q contradicts the consumerGroup of the request, %q; leave one of them out",
				i, Clip(own), Clip(group))
		}
		items[i].Group = cmp.Or(own, group, QueueModeGroup)
	}
	return AckRequest{Items: items}, w, nil
}

// ReadAckBatch reads the body of POST /api/v1/ack/batch.
func ReadAckBatch(body []byte) (AckRequest, Warnings, error) {
	if items, group, ok := readSimpleAcks(body); ok {
		return ackRequest(group, nil, items...)
	}
	return readAckBatch(body)
}

func readAckBatch(body []byte) (AckRequest, Warnings, error) {
	items := []AckItem{}
	top := ReadNested(body, ackBatchNames, func(p *Parser, name string) (bool, error) {
		if name == KindGroup {
			return false, nil
		}
		var f Fields
		var last AckItem
		return true, p.Objects(ackNames, &f, func() error {
			last = ReadAckItem(&f, &last)
			items = append(items, last)
			return f.err
		})
	})
	group := top.Name(KindGroup, KindGroup)
	if !top.Has("acknowledgments") {
		top.Fail(Invalid("missing field `acknowledgments`: an array is needed, which may be empty"))
	}
	if top.err != nil {
		return AckRequest{}, nil, top.err
	}
	return ackRequest(group, top.Warnings(), items...)
}
