// Code generated from services/internal/wire/queue_options.yaml by make generate. DO NOT EDIT.

package wire

import "math"

var queueOptions = []QueueOption{
	{"namespace", OptionLabel, 0, "A label that selects queues in GET /api/v1/pop, in listings and in statistics."},
	{"task", OptionLabel, 0, "A label that selects queues in GET /api/v1/pop, in listings and in statistics."},
	{"leaseTime", OptionInteger, 0, "How long a consumer has to acknowledge a message. In whole seconds."},
	{"dedupWindowSeconds", OptionInteger, math.MinInt32, "How long a transaction id is rejected as a duplicate. 0 or less turns that off. In whole seconds."},
	{"delayedProcessing", OptionInteger, 0, "Hides every message for this long after its push. For a delay per message, use a timer. In whole seconds."},
	{"windowBuffer", OptionInteger, 0, "Holds a partition back until its oldest unconsumed message is this old, so that a burst arrives as one batch. In whole seconds."},
	{"minPopWaitTime", OptionInteger, math.MinInt32, "Lets a pop that finds fewer than batch messages wait this long for more. It applies to pops of a whole queue with wait=true and a batch above 1. It is clamped to between 0 and one minute. In whole milliseconds."},
	{"retryLimit", OptionInteger, 0, "How often a message is redelivered after failed, per group. The next failure gives it up."},
	{"retryDelay", OptionInteger, 0, "How long the partition waits after a failed ack. 0 means not at all. In whole milliseconds."},
	{"retryBackoff", OptionFactor, 0, "Multiplies the delay for each further failure of the same message. Above 1, delays have 10 % jitter."},
	{"retryMaxDelay", OptionInteger, 0, "The longest retry delay. It also limits the first one. In whole milliseconds."},
	{"maxDeliveries", OptionInteger, 0, "How many leases may expire on one message before it is given up. 0 means no limit."},
	{"onExhausted", "dlq|halt", 0, "What happens to a message that is given up: dlq dead-letters it, and halt halts its partition for the group."},
	{"deadLetterQueue", OptionBoolean, 0, "If both this and dlqAfterMaxRetries are false, a message with no retry left is dropped instead of dead-lettered. An ack with dlq always dead-letters."},
	{"dlqAfterMaxRetries", OptionBoolean, 0, "The same as deadLetterQueue. Either one is enough."},
	{"maxSize", OptionInteger, 0, "With this many messages pending, pushes are rejected with 429. The limit is soft, and 0 means none."},
	{"retentionEnabled", OptionBoolean, 0, "Turns retentionSeconds and completedRetentionSeconds on."},
	{"retentionSeconds", OptionInteger, 0, "Deletes messages older than this, whether or not they were consumed. 0 means never. In whole seconds."},
	{"completedRetentionSeconds", OptionInteger, 0, "Deletes messages older than this that every group has consumed. The age counts from the push. 0 means never. In whole seconds."},
	{"maxWaitTimeSeconds", OptionInteger, 0, "Deletes messages older than this within seconds, consumed or not, and regardless of retentionEnabled. They do not become dead letters. 0 means never. In whole seconds."},
	{"encryptionEnabled", OptionBoolean, 0, "Encrypts new payloads before they are stored. It needs QUEEN_ENCRYPTION_KEY. Once it is on, only a request of its own switches it off."},
	{"priority", OptionInteger, math.MinInt32, "A pop by namespace or task takes from the queues with the highest priority first."},
	{"partitionIdleSeconds", OptionInteger, 0, "Removes an empty partition this long after its last use, but not within dedupWindowSeconds. 0 leaves that to the maintainer's PARTITION_CLEANUP_DAYS. In whole seconds."},
	{"fairnessSeparator", OptionLabel, 0, "Divides the partitions into shares that take turns, by the text of their names before this one, such as /. Empty turns that off."},
	{"fairnessWeights", OptionWeights, 0, "How many messages each of these shares gets for one of any other share. It needs fairnessSeparator."},
}
