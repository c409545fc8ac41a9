// Code generated from services/internal/wire/queue_options.yaml by make generate. DO NOT EDIT.

package client

import "time"

// QueueOptions are the options of a queue. A nil field is not sent, and any other is, even if it
// points to zero:
//
//	QueueOptions{LeaseTime: new(45 * time.Second), RetryLimit: new(0)}
//
// In JSON the options have the names and units of the API.
type QueueOptions struct {
	// Namespace is the option namespace.
	// A label that selects queues in GET /api/v1/pop, in listings and in statistics.
	Namespace *string
	// Task is the option task.
	// A label that selects queues in GET /api/v1/pop, in listings and in statistics.
	Task *string
	// LeaseTime is the option leaseTime.
	// How long a consumer has to acknowledge a message.
	// In whole seconds.
	LeaseTime *time.Duration
	// DedupWindow is the option dedupWindowSeconds.
	// How long a transaction id is rejected as a duplicate.
	// 0 or less turns that off.
	// In whole seconds.
	DedupWindow *time.Duration
	// DelayedProcessing is the option delayedProcessing.
	// Hides every message for this long after its push.
	// For a delay per message, use a timer.
	// In whole seconds.
	DelayedProcessing *time.Duration
	// WindowBuffer is the option windowBuffer.
	// Holds a partition back until its oldest unconsumed message is this old, so that a burst arrives as one batch.
	// In whole seconds.
	WindowBuffer *time.Duration
	// MinPopWaitTime is the option minPopWaitTime.
	// Lets a pop that finds fewer than batch messages wait this long for more.
	// It applies to pops of a whole queue with wait=true and a batch above 1.
	// It is clamped to between 0 and one minute.
	// In whole milliseconds.
	MinPopWaitTime *time.Duration
	// RetryLimit is the option retryLimit.
	// How often a message is redelivered after failed, per group.
	// The next failure gives it up.
	RetryLimit *int
	// RetryDelay is the option retryDelay.
	// How long the partition waits after a failed ack.
	// 0 means not at all.
	// In whole milliseconds.
	RetryDelay *time.Duration
	// RetryBackoff is the option retryBackoff.
	// Multiplies the delay for each further failure of the same message.
	// Above 1, delays have 10 % jitter.
	RetryBackoff *float64
	// RetryMaxDelay is the option retryMaxDelay.
	// The longest retry delay.
	// It also limits the first one.
	// In whole milliseconds.
	RetryMaxDelay *time.Duration
	// MaxDeliveries is the option maxDeliveries.
	// How many leases may expire on one message before it is given up.
	// 0 means no limit.
	MaxDeliveries *int
	// OnExhausted is the option onExhausted.
	// What happens to a message that is given up: dlq dead-letters it, and halt halts its partition for the group.
	OnExhausted *string
	// DeadLetterQueue is the option deadLetterQueue.
	// If both this and dlqAfterMaxRetries are false, a message with no retry left is dropped instead of dead-lettered.
	// An ack with dlq always dead-letters.
	DeadLetterQueue *bool
	// DLQAfterMaxRetries is the option dlqAfterMaxRetries.
	// The same as deadLetterQueue.
	// Either one is enough.
	DLQAfterMaxRetries *bool
	// MaxSize is the option maxSize.
	// With this many messages pending, pushes are rejected with 429.
	// The limit is soft, and 0 means none.
	MaxSize *int
	// RetentionEnabled is the option retentionEnabled.
	// Turns retentionSeconds and completedRetentionSeconds on.
	RetentionEnabled *bool
	// Retention is the option retentionSeconds.
	// Deletes messages older than this, whether or not they were consumed.
	// 0 means never.
	// In whole seconds.
	Retention *time.Duration
	// CompletedRetention is the option completedRetentionSeconds.
	// Deletes messages older than this that every group has consumed.
	// The age counts from the push.
	// 0 means never.
	// In whole seconds.
	CompletedRetention *time.Duration
	// MaxWaitTime is the option maxWaitTimeSeconds.
	// Deletes messages older than this within seconds, consumed or not, and regardless of retentionEnabled.
	// They do not become dead letters.
	// 0 means never.
	// In whole seconds.
	MaxWaitTime *time.Duration
	// EncryptionEnabled is the option encryptionEnabled.
	// Encrypts new payloads before they are stored.
	// It needs QUEEN_ENCRYPTION_KEY.
	// Once it is on, only a request of its own switches it off.
	EncryptionEnabled *bool
	// Priority is the option priority.
	// A pop by namespace or task takes from the queues with the highest priority first.
	Priority *int
	// PartitionIdle is the option partitionIdleSeconds.
	// Removes an empty partition this long after its last use, but not within dedupWindowSeconds.
	// 0 leaves that to the maintainer's PARTITION_CLEANUP_DAYS.
	// In whole seconds.
	PartitionIdle *time.Duration
	// FairnessSeparator is the option fairnessSeparator.
	// Divides the partitions into shares that take turns, by the text of their names before this one, such as /.
	// Empty turns that off.
	FairnessSeparator *string
	// FairnessWeights is the option fairnessWeights.
	// How many messages each of these shares gets for one of any other share.
	// It needs fairnessSeparator.
	FairnessWeights *map[string]int

	// Reset has the API's names of options that return to their defaults. They are null in JSON.
	Reset []string
}

// fields maps the API's name of each option to its field.
func (o *QueueOptions) fields() map[string]any {
	return map[string]any{
		"namespace":                 &o.Namespace,
		"task":                      &o.Task,
		"leaseTime":                 &durationOption{&o.LeaseTime, time.Second},
		"dedupWindowSeconds":        &durationOption{&o.DedupWindow, time.Second},
		"delayedProcessing":         &durationOption{&o.DelayedProcessing, time.Second},
		"windowBuffer":              &durationOption{&o.WindowBuffer, time.Second},
		"minPopWaitTime":            &durationOption{&o.MinPopWaitTime, time.Millisecond},
		"retryLimit":                &o.RetryLimit,
		"retryDelay":                &durationOption{&o.RetryDelay, time.Millisecond},
		"retryBackoff":              &o.RetryBackoff,
		"retryMaxDelay":             &durationOption{&o.RetryMaxDelay, time.Millisecond},
		"maxDeliveries":             &o.MaxDeliveries,
		"onExhausted":               &o.OnExhausted,
		"deadLetterQueue":           &o.DeadLetterQueue,
		"dlqAfterMaxRetries":        &o.DLQAfterMaxRetries,
		"maxSize":                   &o.MaxSize,
		"retentionEnabled":          &o.RetentionEnabled,
		"retentionSeconds":          &durationOption{&o.Retention, time.Second},
		"completedRetentionSeconds": &durationOption{&o.CompletedRetention, time.Second},
		"maxWaitTimeSeconds":        &durationOption{&o.MaxWaitTime, time.Second},
		"encryptionEnabled":         &o.EncryptionEnabled,
		"priority":                  &o.Priority,
		"partitionIdleSeconds":      &durationOption{&o.PartitionIdle, time.Second},
		"fairnessSeparator":         &o.FairnessSeparator,
		"fairnessWeights":           &o.FairnessWeights,
	}
}
