package wire

import (
	"strconv"

	"github.com/google/uuid"
)

// PopHeader holds the fields that all messages of one response share.
type PopHeader struct {
	Queue             string
	Partition         string // the stored name of the first claimed partition
	PartitionID       string
	LeaseID           string // "" under autoAck
	Group             string
	PartitionsClaimed int
	Conflation        bool // the group conflates on every queue of the pop
	Conflict          bool // the request asked for another conflation policy than the stored one
	Autopilot         PopAutopilot
	Damaged           []PopDamage // claimed partitions that are left out
	// RateLimited means that the messages count against a limit, so that they should be begun at once or handed back.
	RateLimited bool
}

// PopAutopilot holds the limits of a pop for which the broker chose at least one. The zero value is
// not rendered.
type PopAutopilot struct{ Partitions, Batch int }

// PopPausedConflation is the response to a pop with conflation=true during pop maintenance.
const PopPausedConflation = `{"success":true,"messages":[],"paused":true,"conflation":true}`

// PopMessage is one delivered message.
type PopMessage struct {
	ID            uuid.UUID
	Offset        int64 // in its partition; rendered only if HasOffset
	HasOffset     bool
	TransactionID string
	TraceID       uuid.UUID
	HasTrace      bool
	Data          []byte // JSON, copied into the response unchanged
	Headers       []byte // a JSON object, or nil
	ProducerSub   string // "" is rendered as null
	ReplayOf      *Original
}

// Original is the message that a replay repeats.
type Original struct {
	ID            uuid.UUID `json:"id"`
	TransactionID string    `json:"transactionId"`
}

// appendMember appends nothing for a nil Original.
func (o *Original) appendMember(dst []byte) []byte {
	if o == nil {
		return dst
	}
	dst = appendUUID(append(dst, `,"replayOf":{"id":`...), o.ID)
	return append(AppendString(append(dst, `,"transactionId":`...), o.TransactionID), '}')
}

// PopTail holds the fields that consecutive messages usually share.
type PopTail struct {
	CreatedAt   string
	PartitionID string
	Partition   string // the stored name
	Attempt     int    // of the batch
	// MessageAttempt is the attempt of the message itself. It is not rendered if it is 0.
	MessageAttempt int
	Suspect        bool
	Queue          string // rendered only if the header names no queue
}

// AppendPopStart begins the response of a pop. Append the messages next, then call AppendPopEnd.
func AppendPopStart(dst []byte, h PopHeader) []byte {
	dst = append(dst, `{"success":true,"queue":`...)
	dst = AppendString(dst, h.Queue)
	dst = append(dst, `,"partition":`...)
	dst = AppendString(dst, UserName(h.Partition))
	dst = append(dst, `,"partitionId":`...)
	dst = AppendString(dst, h.PartitionID)
	dst = append(dst, `,"leaseId":`...)
	dst = AppendString(dst, h.LeaseID)
	dst = append(dst, `,"consumerGroup":`...)
	dst = AppendString(dst, h.Group)
	return append(dst, `,"messages":[`...)
}

// AppendPopMessage renders one message, preceded by a comma unless it is the first. tail is the
// output of AppendPopTail for the message's segment.
func AppendPopMessage(dst []byte, first bool, m *PopMessage, tail []byte) []byte {
	if !first {
		dst = append(dst, ',')
	}
	dst = append(dst, `{"id":`...)
	dst = appendUUID(dst, m.ID)
	dst = append(dst, `,"transactionId":`...)
	dst = AppendString(dst, m.TransactionID)
	if m.HasOffset {
		dst = strconv.AppendInt(append(dst, `,"offset":`...), m.Offset, 10)
	}
	dst = append(dst, `,"traceId":`...)
	if m.HasTrace {
		dst = appendUUID(dst, m.TraceID)
	} else {
		dst = append(dst, "null"...)
	}
	dst = append(dst, `,"data":`...)
	dst = AppendHeaders(append(dst, m.Data...), m.Headers)
	dst = append(dst, `,"producerSub":`...)
	dst = appendOptional(dst, m.ProducerSub)
	return append(m.ReplayOf.appendMember(dst), tail...)
}

// AppendPopTail renders the trailing members that all messages of a segment share. They make up
// most of a small message, so they are rendered only once.
func AppendPopTail(dst []byte, h *PopHeader, t *PopTail) []byte {
	dst = append(dst, `,"createdAt":`...)
	dst = AppendString(dst, t.CreatedAt)
	dst = append(dst, `,"partitionId":`...)
	dst = AppendString(dst, t.PartitionID)
	dst = appendPartition(dst, t.Partition)
	dst = append(dst, `,"leaseId":`...)
	dst = AppendString(dst, h.LeaseID)
	dst = append(dst, `,"consumerGroup":`...)
	dst = AppendString(dst, h.Group)
	dst = append(dst, `,"deliveryAttempt":`...)
	dst = strconv.AppendInt(dst, int64(t.Attempt), 10)
	if t.MessageAttempt > 0 {
		dst = strconv.AppendInt(append(dst, `,"attempt":`...), int64(t.MessageAttempt), 10)
	}
	if t.Suspect {
		dst = append(dst, `,"suspect":true`...)
	}
	if h.Queue == "" && t.Queue != "" {
		dst = AppendString(append(dst, `,"queue":`...), t.Queue)
	}
	return append(dst, '}')
}

// CodeSegmentCorrupt names the error of a stored segment that cannot be read.
const CodeSegmentCorrupt = "segment_corrupt"

// CodeKeyMissing names the error of stored data whose encryption key the broker does not have.
const CodeKeyMissing = "encryption_key_missing"

// PopDamage is a partition that a pop claimed and could not deliver.
type PopDamage struct {
	Partition   string
	PartitionID string
	Offset      int64 // of the first undelivered message in the damaged segment
}

// AppendPopEnd ends the response of a pop.
func AppendPopEnd(dst []byte, h PopHeader) []byte {
	for i, d := range h.Damaged {
		if i == 0 {
			dst = append(dst, `],"errors":[`...)
		} else {
			dst = append(dst, ',')
		}
		dst = append(dst, `{"code":"`+CodeSegmentCorrupt+`"`...)
		dst = appendPartition(dst, d.Partition)
		dst = append(dst, `,"partitionId":`...)
		dst = AppendString(dst, d.PartitionID)
		dst = append(dst, `,"offset":`...)
		dst = append(strconv.AppendInt(dst, d.Offset, 10), '}')
	}
	dst = append(dst, `],"partitionsClaimed":`...)
	dst = strconv.AppendInt(dst, int64(h.PartitionsClaimed), 10)
	if h.Conflation {
		dst = append(dst, `,"conflation":true`...)
	}
	if h.Conflict {
		dst = append(dst, `,"conflationConflict":true`...)
	}
	if a := h.Autopilot; a != (PopAutopilot{}) {
		dst = strconv.AppendInt(append(dst, `,"autopilot":{"partitions":`...), int64(a.Partitions), 10)
		dst = strconv.AppendInt(append(dst, `,"batch":`...), int64(a.Batch), 10)
		dst = append(dst, '}')
	}
	if h.RateLimited {
		dst = append(dst, `,"rateLimited":true`...)
	}
	return append(dst, '}')
}
