package wire

import (
	"slices"
	"strconv"

	"github.com/google/uuid"
)

// PushResult is the result of one item.
type PushResult struct {
	Index         int
	MessageID     uuid.UUID
	TransactionID string
	QueueName     string
	Status        string // queued, duplicate, buffered or failed
	Error         string // set only if Status is failed
	Detail        string // explains an error that the database caused
	Position             // a buffered or delayed message has none yet
}

// Position is the place of a message in the log. It is unknown if PartitionID is zero.
type Position struct {
	PartitionID uuid.UUID
	Offset      int64
}

// Statuses of a PushResult.
const (
	StatusQueued    = "queued"
	StatusDuplicate = "duplicate"
	StatusBuffered  = "buffered"
	StatusFailed    = "failed"
)

// pushResultBytes is the size of one result, not counting its variable strings.
const pushResultBytes = 220

// PushResultsSize estimates the size of the response in bytes.
func PushResultsSize(rs []PushResult) int {
	if len(rs) == 0 {
		return 2
	}
	return 2 + len(rs)*(pushResultBytes+len(rs[0].TransactionID)+len(rs[0].QueueName)+len(rs[0].Error)+len(rs[0].Detail))
}

// AppendPushResults renders the response of a push.
func AppendPushResults(dst []byte, rs []PushResult) []byte {
	dst = slices.Grow(dst, PushResultsSize(rs))
	dst = append(dst, '[')
	for i := range rs {
		r := &rs[i]
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, `{"index":`...)
		dst = strconv.AppendInt(dst, int64(r.Index), 10)
		dst = append(dst, `,"message_id":`...)
		dst = appendUUID(dst, r.MessageID)
		dst = append(dst, `,"transaction_id":`...)
		dst = AppendString(dst, r.TransactionID)
		dst = append(dst, `,"queueName":`...)
		dst = AppendString(dst, r.QueueName)
		dst = append(dst, `,"status":"`...)
		dst = append(dst, r.Status...)
		dst = append(dst, '"')
		if r.Error != "" {
			dst = append(dst, `,"error":`...)
			dst = AppendString(dst, r.Error)
		}
		if r.Detail != "" {
			dst = append(dst, `,"detail":`...)
			dst = AppendString(dst, r.Detail)
		}
		if r.PartitionID != uuid.Nil {
			dst = strconv.AppendInt(append(dst, `,"offset":`...), r.Offset, 10)
			dst = appendUUID(append(dst, `,"partitionId":`...), r.PartitionID)
		}
		dst = append(dst, '}')
	}
	return append(dst, ']')
}
