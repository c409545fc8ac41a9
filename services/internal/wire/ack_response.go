package wire

import "strconv"

// AckResult is the result of one acknowledgement.
type AckResult struct {
	Index         int
	TransactionID string
	Success       bool
	Error         string  // "" is rendered as null
	Code          AckCode // set if Success is not
	LeaseReleased bool
	DLQ           bool // the message of this item was dead-lettered
	Noop          bool
	// Unapplied marks an accepted item that had no effect: its message is delivered again.
	Unapplied bool
	// Detail explains the cause of Error. It is omitted when empty.
	Detail string
	AckConsequence
}

// AckConsequence is what an acknowledgement did to its partition. Zero members are omitted.
type AckConsequence struct {
	Halted    bool
	Conflated bool  // the message came from a conflated lease
	Skipped   int64 // valid if Conflated; the older messages that were passed without delivery
	DelayMs   int64 // how long the partition waits
}

func (c *AckConsequence) appendMembers(dst []byte) []byte {
	if c.Halted {
		dst = append(dst, `,"halted":true`...)
	}
	if c.DelayMs > 0 {
		dst = strconv.AppendInt(append(dst, `,"delayMs":`...), c.DelayMs, 10)
	}
	if c.Conflated {
		dst = strconv.AppendInt(append(dst, `,"conflated":`...), c.Skipped, 10)
	}
	return dst
}

const unappliedMember = `,"applied":false`

// ackResultBytes is the typical size of one result, not counting its transaction id.
const ackResultBytes = 124

// AckResultsSize estimates the size of the response in bytes.
func AckResultsSize(rs []AckResult) int {
	if len(rs) == 0 {
		return 0
	}
	return len(rs) * (ackResultBytes + len(rs[0].TransactionID))
}

// AppendAckResults renders the response of either ack route.
func AppendAckResults(dst []byte, rs []AckResult) []byte {
	dst = append(dst, '[')
	for i := range rs {
		r := &rs[i]
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, `{"index":`...)
		dst = strconv.AppendInt(dst, int64(r.Index), 10)
		dst = append(dst, `,"transactionId":`...)
		dst = AppendString(dst, r.TransactionID)
		dst = append(dst, `,"success":`...)
		dst = strconv.AppendBool(dst, r.Success)
		dst = append(dst, `,"error":`...)
		dst = appendOptional(dst, r.Error)
		dst = append(dst, `,"leaseReleased":`...)
		dst = strconv.AppendBool(dst, r.LeaseReleased)
		dst = append(dst, `,"dlq":`...)
		dst = strconv.AppendBool(dst, r.DLQ)
		dst = append(dst, `,"noop":`...)
		dst = strconv.AppendBool(dst, r.Noop)
		if r.Unapplied {
			dst = append(dst, unappliedMember...)
		}
		dst = r.appendMembers(dst)
		if r.Detail != "" {
			dst = append(dst, `,"detail":`...)
			dst = AppendString(dst, r.Detail)
		}
		dst = append(appendCode(dst, r.Code), '}')
	}
	return append(dst, ']')
}
