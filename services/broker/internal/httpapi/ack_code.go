package httpapi

import (
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/wire"
)

// The types of package wire are released and get no new fields, so this file adds the code of a
// rejected ack to what that package has rendered.

// WithAckCode adds the member "code" to the JSON object at the end of dst, unless code is empty.
func WithAckCode(dst []byte, code settle.Code) []byte {
	if code == "" {
		return dst
	}
	dst = append(dst[:len(dst)-1], `,"code":"`...)
	return append(append(dst, code...), `"}`...)
}

// appendAckResults renders the results up to each rejected one as an array, and joins the arrays.
func appendAckResults(dst []byte, results []wire.AckResult) []byte {
	for first := true; ; first = false {
		rejected := firstRejected(results)
		start, end := len(dst), min(rejected+1, len(results))
		if dst = wire.AppendAckResults(dst, results[:end]); !first {
			dst[start] = ','
		}
		if rejected == len(results) {
			return dst
		}
		dst = WithAckCode(dst[:len(dst)-1], settle.CodeOf(results[rejected].Error))
		if results = results[end:]; len(results) == 0 {
			return append(dst, ']')
		}
	}
}

// firstRejected returns the position of the first rejected result, or len(results).
func firstRejected(results []wire.AckResult) int {
	for i := range results {
		if !results[i].Success {
			return i
		}
	}
	return len(results)
}
