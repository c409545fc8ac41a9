// Code generated from services/internal/wire/queue_options.yaml by make generate. DO NOT EDIT.

package commands

var optionFlags = []optionFlag{
	{"namespace", textOption, []string{"namespace"}, "", "label for pops and lists", nil},
	{"task", textOption, []string{"task"}, "", "label for pops and lists", nil},
	{"lease-time", secondsOption, []string{"leaseTime"}, "", "length of a lease", nil},
	{"dedup-window", secondsOption, []string{"dedupWindowSeconds"}, "", "how long a transaction id is a duplicate; 0 turns that off", nil},
	{"delayed-processing", secondsOption, []string{"delayedProcessing"}, "", "hide every message for this long after its push", nil},
	{"window-buffer", secondsOption, []string{"windowBuffer"}, "", "hold a partition back until its oldest message is this old", nil},
	{"min-pop-wait", millisOption, []string{"minPopWaitTime"}, "", "how long a waiting pop lingers to fill its batch (a number is milliseconds)", nil},
	{"retry-limit", intOption, []string{"retryLimit"}, "", "how often a failed message is delivered again", nil},
	{"retry-delay", millisOption, []string{"retryDelay"}, "", "wait after a failure; 0 means none (a number is milliseconds)", nil},
	{"retry-backoff", factorOption, []string{"retryBackoff"}, "", "multiply the delay by this for each further failure", nil},
	{"retry-max-delay", millisOption, []string{"retryMaxDelay"}, "", "longest retry delay (a number is milliseconds)", nil},
	{"max-deliveries", intOption, []string{"maxDeliveries"}, "", "leases that may expire on one message; 0 means no limit", nil},
	{"on-exhausted", textOption, []string{"onExhausted"}, "", "dlq or halt: what happens when a message is given up", []string{"dlq", "halt"}},
	{"dlq", boolOption, []string{"deadLetterQueue", "dlqAfterMaxRetries"}, "", "keep a message with no retry left as a dead letter; false drops it", nil},
	{"max-size", intOption, []string{"maxSize"}, "", "reject pushes from this many pending messages; 0 means no limit", nil},
	{"retention-enabled", boolOption, []string{"retentionEnabled"}, "", "turn both kinds of retention on or off", nil},
	{"retention", secondsOption, []string{"retentionSeconds"}, "retentionEnabled", "delete messages at this age; 0 means never", nil},
	{"completed-retention", secondsOption, []string{"completedRetentionSeconds"}, "retentionEnabled", "delete consumed messages at this age; 0 means never", nil},
	{"max-wait-time", secondsOption, []string{"maxWaitTimeSeconds"}, "", "delete messages at this age even without retention; 0 means never", nil},
	{"encrypt", boolOption, []string{"encryptionEnabled"}, "", "encrypt new payloads; only end-encryption undoes that", nil},
	{"priority", intOption, []string{"priority"}, "", "pops by namespace or task take from higher priorities first", nil},
	{"partition-idle", secondsOption, []string{"partitionIdleSeconds"}, "", "remove an empty partition this long after its last use; 0 leaves that to the maintainer", nil},
	{"fairness-separator", textOption, []string{"fairnessSeparator"}, "", "serve partitions in turns by the part of their names before this text", nil},
	{"fairness-weights", weightsOption, []string{"fairnessWeights"}, "", "weights of shares, as in vip=10,trial=2 or as JSON; others have 1", nil},
}
