package client

// AckCode says why the broker rejected an ack. Later brokers may add codes.
type AckCode string

// The codes of a rejected ack. Only after [AckCodeUnavailable] is the same ack worth sending again.
const (
	// AckCodeLeaseLost means that the lease has expired or ended, or is not this group's.
	AckCodeLeaseLost AckCode = "lease_lost"
	// AckCodeAlreadyCommitted means that the cursor had passed the message, or that the request repeats one that has committed.
	AckCodeAlreadyCommitted AckCode = "already_committed"
	// AckCodeConsumerNotFound means that the group has no cursor in the partition, or that the partition does not exist.
	AckCodeConsumerNotFound AckCode = "consumer_not_found"
	// AckCodeInvalidPartitionID means that the partition id is not a UUID.
	AckCodeInvalidPartitionID AckCode = "invalid_partition_id"
	// AckCodeUnknownMessage means that no message that the ack can reach has its transaction id.
	AckCodeUnknownMessage AckCode = "unknown_message"
	// AckCodeInvalidOffset means that the offset is outside the leased batch, or that its message has another transaction id.
	AckCodeInvalidOffset AckCode = "invalid_offset"
	// AckCodePartitionHalted means that the partition is halted at or before the message.
	AckCodePartitionHalted AckCode = "partition_halted"
	// AckCodeMessageGivenUp means that this or an earlier message is about to become a dead letter.
	AckCodeMessageGivenUp AckCode = "message_given_up"
	// AckCodeMessageUnreadable means that the message cannot become a dead letter, because its segment is damaged or deleted.
	AckCodeMessageUnreadable AckCode = "message_unreadable"
	// AckCodeNotLeased means that the message of a transaction or a cycle is not in a leased batch.
	AckCodeNotLeased AckCode = "not_leased"
	// AckCodeAfterFailure means that the message of a transaction follows one that is not completed.
	AckCodeAfterFailure AckCode = "after_failure"
	// AckCodeUnavailable means that the database or the broker failed. The ack may have taken effect.
	AckCodeUnavailable AckCode = "unavailable"
)

// final reports whether the broker would reject the ack again. A failure without a code may be
// temporary, and at worst the ack is repeated until its lease ends.
func (c AckCode) final() bool { return c != "" && c != AckCodeUnavailable }
