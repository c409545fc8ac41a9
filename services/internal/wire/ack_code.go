package wire

// AckCode tells a program why its ack was rejected. The values are part of the API.
type AckCode string

// The codes that Go names. The procedures have these and others: see log_ack_rejection_v1.
const (
	CodeLeaseLost          AckCode = "lease_lost"
	CodeAlreadyCommitted   AckCode = "already_committed"
	CodeInvalidPartitionID AckCode = "invalid_partition_id"
	CodeConsumerNotFound   AckCode = "consumer_not_found"
	CodeUnknownMessage     AckCode = "unknown_message"
	CodeInvalidOffset      AckCode = "invalid_offset"
	CodeMessageUnreadable  AckCode = "message_unreadable"
	// CodeUnavailable is the only code after which a client repeats its ack.
	CodeUnavailable AckCode = "unavailable"
)

// appendCode appends nothing for an empty code.
func appendCode(dst []byte, code AckCode) []byte {
	if code == "" {
		return dst
	}
	return AppendString(append(dst, `,"code":`...), string(code))
}
