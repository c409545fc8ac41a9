package settle

import (
	"strings"

	"github.com/queenmq/queen/services/internal/wire"
)

// transactionPrefix precedes the text of a plain ack in the error of a transaction.
const transactionPrefix = "QTXN ack failed: "

// codes has the beginning of every text with which an ack is rejected, and the first match applies.
// The released procedures and types carry a rejection only as text, and released clients match those
// texts, so they cannot change. This is the one place in the broker that reads them.
var codes = []struct {
	prefix string
	code   wire.AckCode
}{
	{"invalid or expired lease", wire.CodeLeaseLost},
	{"already committed", wire.CodeAlreadyCommitted},
	{"invalid input syntax for type uuid", "invalid_partition_id"},
	{`QTXN ack references partition "`, "invalid_partition_id"},
	{textNoCursor, "consumer_not_found"},
	{"partition not found", "consumer_not_found"},
	{"QTXN ack references partition", "consumer_not_found"},
	{textLost, "unknown_message"},
	{"QTXN ack references unknown transactionId", "unknown_message"},
	{"unknown message", "unknown_message"},
	{"invalid offset", "invalid_offset"},
	{"partition halted", "partition_halted"},
	{"maxDeliveries reached", "message_given_up"},
	{"no ack passes the message", "message_given_up"},
	{Rejected, "message_unreadable"},
	{"no leased batch", "not_leased"},
	{"a message is not leased", "not_leased"},
	{"a message comes after one that is not completed", "after_failure"},
}

// CodeOf returns the code for the error text of a rejected ack or cycle. Any text that is not a
// rejection by the ack's rules is a failure of the database or the broker.
func CodeOf(text string) wire.AckCode {
	text = strings.TrimPrefix(text, transactionPrefix)
	for _, c := range codes {
		if strings.HasPrefix(text, c.prefix) {
			return c.code
		}
	}
	return wire.CodeUnavailable
}

// TransactionCode returns the code of the ack that has failed a transaction, or "" if none has. A
// repeated transaction fails on its required key first, and its error then reports the earlier commit.
func TransactionCode(r *wire.TxResponse) wire.AckCode {
	switch {
	case r.Reason == wire.ReasonAckRejected:
		return CodeOf(r.Error)
	case r.Reason == wire.ReasonKVPrecondition && strings.Contains(r.Error, "; already committed"):
		return wire.CodeAlreadyCommitted
	}
	return ""
}
