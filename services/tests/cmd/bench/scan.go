package main

import (
	"bytes"
	"errors"
	"fmt"
)

// message holds the fields of a popped message that a consumer needs. The byte slices point into
// the response.
type message struct {
	transactionID, partitionID, leaseID []byte

	sent int64 // due time in microseconds, read from the payload
}

var (
	statusMark      = []byte(`"status":`)
	queuedMark      = []byte(`"status":"queued"`)
	duplicateMark   = []byte(`"status":"duplicate"`)
	succeededMark   = []byte(`"success":true`)
	transactionMark = []byte(`"transactionId":"`)
	sentMark        = []byte(`"data":{"t":`)
	partitionMark   = []byte(`"partitionId":"`)
	leaseMark       = []byte(`"leaseId":"`)

	errMessage = errors.New("malformed message in a pop response")
)

// firstUnexpected returns a push response from its first unexpected status on, or the whole
// response if there is none.
func firstUnexpected(body, wanted []byte) []byte {
	for rest := body; ; rest = rest[1:] {
		at := bytes.Index(rest, statusMark)
		if at < 0 {
			return body
		}
		if rest = rest[at:]; !bytes.HasPrefix(rest, wanted) {
			return rest
		}
	}
}

// scanPop appends the messages of a pop response to dst. It relies on the order of the keys, and on
// the driver's messages containing no escapes.
func scanPop(dst []message, body []byte) ([]message, error) {
	for {
		at := bytes.Index(body, transactionMark)
		if at < 0 {
			return dst, nil
		}
		body = body[at:]
		var m message
		var ok [4]bool
		m.transactionID, body, ok[0] = textAfter(body, transactionMark)
		m.sent, body, ok[1] = numberAfter(body, sentMark)
		m.partitionID, body, ok[2] = textAfter(body, partitionMark)
		m.leaseID, body, ok[3] = textAfter(body, leaseMark)
		if ok != [4]bool{true, true, true, true} {
			return dst, fmt.Errorf("%w after %d", errMessage, len(dst))
		}
		dst = append(dst, m)
	}
}

// textAfter returns the text between mark and the next quote.
func textAfter(body, mark []byte) (text, rest []byte, ok bool) {
	at := bytes.Index(body, mark)
	if at < 0 {
		return nil, body, false
	}
	body = body[at+len(mark):]
	end := bytes.IndexByte(body, '"')
	if end < 0 {
		return nil, body, false
	}
	return body[:end], body[end:], true
}

func numberAfter(body, mark []byte) (n int64, rest []byte, ok bool) {
	at := bytes.Index(body, mark)
	if at < 0 {
		return 0, body, false
	}
	body = body[at+len(mark):]
	if len(body) < timeDigits {
		return 0, body, false
	}
	v := number(body[:timeDigits])
	return int64(v), body[timeDigits:], v >= 0
}

// appendAcks appends the body of an ack/batch request that completes messages.
func appendAcks(dst []byte, group string, messages []message) []byte {
	dst = append(dst, `{"consumerGroup":"`...)
	dst = append(dst, group...)
	dst = append(dst, `","acknowledgments":[`...)
	for i, m := range messages {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, '{')
		dst = append(appendAddress(dst, m), '}')
	}
	return append(dst, "]}"...)
}

// appendAck appends the body of an ack request.
func appendAck(dst []byte, group string, m message) []byte {
	dst = append(dst, `{"consumerGroup":"`...)
	dst = append(dst, group...)
	dst = append(dst, `",`...)
	return append(appendAddress(dst, m), '}')
}

func appendAddress(dst []byte, m message) []byte {
	dst = append(dst, transactionMark...)
	dst = append(dst, m.transactionID...)
	dst = append(dst, `",`...)
	dst = append(dst, partitionMark...)
	dst = append(dst, m.partitionID...)
	dst = append(dst, `",`...)
	dst = append(dst, leaseMark...)
	dst = append(dst, m.leaseID...)
	return append(dst, '"')
}
