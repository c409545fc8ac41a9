package wire

import (
	"unicode"
	"unicode/utf8"
)

// Limits of names and bodies.
const (
	MaxQueueNameChars     = 255  // in characters, like the database column; also of a namespace and a task
	MaxTransactionIDBytes = 1024 // also of a partition, a group and a lease
	MaxSubscriptionBytes  = 2048 // group, namespace and task together: they share an index entry
	MaxDepth              = 512  // nesting of a JSON value
	// MaxElements limits the length of every array in a request, because a two-byte element takes
	// about a hundred bytes once it is parsed.
	MaxElements = 1_000_000
)

// Names that the protocol reserves.
const (
	DefaultPartition = "Default"
	QueueModeGroup   = "__QUEUE_MODE__"
)

// Kinds of names. CheckName takes them, and error messages include them.
const (
	KindQueue         = "queue"
	KindPartition     = "partition"
	KindPartitionID   = "partitionId"
	KindGroup         = "consumerGroup"
	KindTransactionID = "transactionId"
	KindLease         = "leaseId"
	KindNamespace     = "namespace"
	KindTask          = "task"
)

// CheckName validates a name of the given kind. The error is an *Error that states the kind, the
// problem and what is allowed.
func CheckName(kind, value string) error {
	if problem := nameProblem(kind, value); problem != "" {
		return Invalid("%s: %s", kind, problem)
	}
	return nil
}

// nameProblem describes what is wrong with a name. It returns "" for a valid one.
func nameProblem(kind, value string) string {
	switch kind {
	case KindQueue, KindNamespace, KindTask:
		if len(value) > MaxQueueNameChars && utf8.RuneCountInString(value) > MaxQueueNameChars {
			return "longer than 255 characters"
		}
	default:
		if len(value) > MaxTransactionIDBytes {
			return "longer than 1024 bytes"
		}
	}
	if isPlain(value) {
		return ""
	}
	if !utf8.ValidString(value) {
		return "not valid UTF-8"
	}
	for _, r := range value {
		if unicode.IsControl(r) {
			return "holds a control character; letters, digits, blanks and punctuation are allowed"
		}
	}
	return ""
}

// isPlain reports whether s is printable ASCII, which is true of nearly every name.
func isPlain(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] >= 0x7f {
			return false
		}
	}
	return true
}
