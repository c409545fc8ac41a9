package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/google/uuid"
)

// TxResult is the outcome of one flattened operation of a committed transaction.
type TxResult struct {
	Op            TxKind
	TransactionID string
	MessageID     uuid.UUID // push
	QueueName     string    // push
	Duplicate     bool      // push: repeats an earlier item of the transaction
	DLQ           bool      // ack: the message was dead-lettered
	Unapplied     bool      // ack: it had no effect, and the message is delivered again
	AckConsequence
}

// TxResponse is the response to a transaction. Reason, Error, Detail and Lost describe a failure.
// Results and Riders are set after a commit.
type TxResponse struct {
	TransactionID string
	Success       bool
	Reason, Error string
	Detail        string  // human-readable text, if Error is a code
	Code          AckCode // of the ack that has failed the transaction
	Lost          *TxLost // with ReasonKVPrecondition
	Results       []TxResult
	// Riders holds the results of the key and timer operations, rendered by AppendRiderResults.
	Riders []byte
}

// TxLost describes a required write to a key whose precondition failed.
type TxLost struct {
	// Known is true if the other fields are set.
	Known   bool
	Index   int // position in the results, where pushes and acks come first
	Reason  string
	Version int64           // current version of the key, or 0 if it does not exist
	Value   json.RawMessage // current value of the key
}

// Reasons why a transaction is rejected.
const (
	ReasonBadRequest     = "bad_request"
	ReasonDuplicate      = "duplicate"
	ReasonAckRejected    = "ack_rejected"
	ReasonMisaligned     = "misaligned"
	ReasonDBError        = "db_error"
	ReasonKVPrecondition = "kv_precondition"
	ReasonTimerHorizon   = "timer_horizon_exceeded"
	ReasonTooLarge       = "payload_too_large"
)

// AppendTxResponse renders the response to a transaction. The results form one flat array in
// request order: the operations, with one result per push item, then the kv array, then the timers
// array. The "index" of a result is its position in the flat array.
func AppendTxResponse(dst []byte, r TxResponse) []byte {
	dst = append(dst, `{"transactionId":`...)
	dst = AppendString(dst, r.TransactionID)
	dst = append(dst, `,"success":`...)
	dst = strconv.AppendBool(dst, r.Success)
	if !r.Success {
		dst = appendTxFailure(dst, &r)
	}
	dst = append(dst, `,"results":[`...)
	for i := range r.Results {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendTxResult(dst, i, &r.Results[i])
	}
	if len(r.Results) > 0 && len(r.Riders) > 0 {
		dst = append(dst, ',')
	}
	dst = append(dst, r.Riders...)
	return append(appendCode(append(dst, ']'), r.Code), '}')
}

func appendTxFailure(dst []byte, r *TxResponse) []byte {
	if r.Lost != nil {
		dst = append(dst, `,"ok":false`...)
	}
	dst = append(dst, `,"reason":`...)
	dst = AppendString(dst, r.Reason)
	dst = append(dst, `,"error":`...)
	dst = AppendString(dst, r.Error)
	if r.Detail != "" {
		dst = append(dst, `,"detail":`...)
		dst = AppendString(dst, r.Detail)
	}
	if r.Lost == nil || !r.Lost.Known {
		return dst
	}
	dst = append(dst, `,"failedIndex":`...)
	dst = strconv.AppendInt(dst, int64(r.Lost.Index), 10)
	dst = append(dst, `,"kvReason":`...)
	dst = AppendString(dst, r.Lost.Reason)
	dst = append(dst, `,"version":`...)
	dst = strconv.AppendInt(dst, r.Lost.Version, 10)
	dst = append(dst, `,"value":`...)
	if len(r.Lost.Value) == 0 {
		return append(dst, "null"...)
	}
	return append(dst, r.Lost.Value...)
}

func appendTxResult(dst []byte, i int, r *TxResult) []byte {
	dst = append(dst, `{"index":`...)
	dst = strconv.AppendInt(dst, int64(i), 10)
	if r.Op == TxAck {
		dst = append(dst, `,"type":"ack","success":true,"transactionId":`...)
		dst = AppendString(dst, r.TransactionID)
		dst = append(dst, `,"error":null,"dlq":`...)
		dst = strconv.AppendBool(dst, r.DLQ)
		if r.Unapplied {
			dst = append(dst, unappliedMember...)
		}
		return append(r.appendMembers(dst), '}')
	}
	dst = append(dst, `,"type":"push","success":true,"transactionId":`...)
	dst = AppendString(dst, r.TransactionID)
	dst = append(dst, `,"messageId":`...)
	dst = appendUUID(dst, r.MessageID)
	dst = append(dst, `,"queueName":`...)
	dst = AppendString(dst, r.QueueName)
	if r.Duplicate {
		dst = append(dst, `,"duplicate":true`...)
	}
	return append(dst, '}')
}

// Values of "type" in the results of key and timer operations.
const (
	RiderKV    = "kv"
	RiderTimer = "timer"
)

// AppendRiderResults renders the results of key or timer operations. results is an array with one
// object per operation. Each object keeps its members and gains "index" (its position in the flat
// array, starting at first), "type" and "opIndex" (its position in results). n is the number of
// results.
func AppendRiderResults(dst []byte, kind string, first int, results json.RawMessage) (out []byte, n int, err error) {
	var objects []map[string]json.RawMessage
	if err := json.Unmarshal(results, &objects); err != nil {
		return dst, 0, err
	}
	if objects == nil || slices.ContainsFunc(objects, func(o map[string]json.RawMessage) bool { return o == nil }) {
		return dst, 0, errors.New("null in place of an array of objects")
	}
	for i, object := range objects {
		if len(dst) > 0 {
			dst = append(dst, ',')
		}
		// It begins like the result of a push or an ack.
		dst = fmt.Appendf(dst, `{"index":%d,"type":%q,"opIndex":%d`, first+i, kind, i)
		for _, name := range slices.Sorted(maps.Keys(object)) {
			if name != "index" && name != "type" && name != "opIndex" {
				dst = append(append(AppendString(append(dst, ','), name), ':'), object[name]...)
			}
		}
		dst = append(dst, '}')
	}
	return dst, len(objects), nil
}
