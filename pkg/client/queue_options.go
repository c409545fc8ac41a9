package client

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// QueueOptions are the options of a queue. A nil field is not sent, and any other is, even if it
// points to zero:
//
//	QueueOptions{LeaseTime: new(45 * time.Second), RetryLimit: new(0)}
//
// Durations must be whole seconds, except RetryDelay, RetryMaxDelay and MinPopWaitTime, which must be
// whole milliseconds. In JSON the options have the names and units of the API.
type QueueOptions struct {
	// Namespace and Task are the labels of the queue.
	Namespace, Task *string

	// LeaseTime is how long a consumer has to acknowledge a message.
	LeaseTime *time.Duration
	// DedupWindow is how long a transaction id is rejected as a duplicate. Zero turns that off.
	DedupWindow *time.Duration
	// DelayedProcessing hides every message for this long after its push.
	DelayedProcessing *time.Duration
	// WindowBuffer holds a partition back until its oldest unconsumed message is this old.
	WindowBuffer *time.Duration
	// MinPopWaitTime lets a waiting pop linger this long to fill its batch.
	MinPopWaitTime *time.Duration

	// RetryLimit is how often a failed message is delivered again.
	RetryLimit *int
	// RetryDelay is how long a partition waits after a failure, if RetryDelayActive is true.
	// Without RetryDelayActive, any delay other than one second activates itself.
	RetryDelay       *time.Duration
	RetryDelayActive *bool
	// RetryBackoff multiplies the delay for each further failure, up to RetryMaxDelay.
	RetryBackoff  *float64
	RetryMaxDelay *time.Duration
	// MaxDeliveries is how many leases may expire on one message. Zero means no limit.
	MaxDeliveries *int
	// OnExhausted is "dlq" to dead-letter a message that is given up, or "halt" to halt its partition.
	OnExhausted *string
	// If both DeadLetterQueue and DLQAfterMaxRetries are false, a message with no retry left is dropped.
	DeadLetterQueue, DLQAfterMaxRetries *bool

	// MaxSize is the number of pending messages from which pushes are rejected, unless MaxSizeActive
	// is false. Zero means no limit.
	MaxSize       *int
	MaxSizeActive *bool

	// RetentionEnabled turns on Retention, the age at which messages are deleted, and
	// CompletedRetention, the age at which those are deleted that every group has consumed.
	RetentionEnabled              *bool
	Retention, CompletedRetention *time.Duration
	// MaxWaitTime is the age at which messages are deleted regardless of RetentionEnabled.
	MaxWaitTime *time.Duration

	// EncryptionEnabled encrypts new payloads, if the brokers have a key.
	EncryptionEnabled *bool

	// Priority and TTL are stored, and have no effect.
	Priority *int
	TTL      *time.Duration

	// Reset has the API's names of options that return to their defaults. They are null in JSON.
	Reset []string
}

// fields maps the API's name of each option to its field.
func (o *QueueOptions) fields() map[string]any {
	seconds := func(field **time.Duration) any { return &durationOption{field, time.Second} }
	millis := func(field **time.Duration) any { return &durationOption{field, time.Millisecond} }
	return map[string]any{
		"namespace":                 &o.Namespace,
		"task":                      &o.Task,
		"leaseTime":                 seconds(&o.LeaseTime),
		"dedupWindowSeconds":        seconds(&o.DedupWindow),
		"delayedProcessing":         seconds(&o.DelayedProcessing),
		"windowBuffer":              seconds(&o.WindowBuffer),
		"minPopWaitTime":            millis(&o.MinPopWaitTime),
		"retryLimit":                &o.RetryLimit,
		"retryDelay":                millis(&o.RetryDelay),
		"retryDelayActive":          &o.RetryDelayActive,
		"retryBackoff":              &o.RetryBackoff,
		"retryMaxDelay":             millis(&o.RetryMaxDelay),
		"maxDeliveries":             &o.MaxDeliveries,
		"onExhausted":               &o.OnExhausted,
		"deadLetterQueue":           &o.DeadLetterQueue,
		"dlqAfterMaxRetries":        &o.DLQAfterMaxRetries,
		"maxSize":                   &o.MaxSize,
		"maxSizeActive":             &o.MaxSizeActive,
		"retentionEnabled":          &o.RetentionEnabled,
		"retentionSeconds":          seconds(&o.Retention),
		"completedRetentionSeconds": seconds(&o.CompletedRetention),
		"maxWaitTimeSeconds":        seconds(&o.MaxWaitTime),
		"encryptionEnabled":         &o.EncryptionEnabled,
		"priority":                  &o.Priority,
		"ttl":                       seconds(&o.TTL),
	}
}

// QueueOptionNames returns the API's names of all options, sorted.
func QueueOptionNames() []string { return slices.Sorted(maps.Keys(new(QueueOptions).fields())) }

// MarshalJSON encodes the options that are set or reset.
func (o QueueOptions) MarshalJSON() ([]byte, error) {
	members, err := o.members()
	if err != nil {
		return nil, err
	}
	return encodeJSON(members)
}

func (o QueueOptions) members() (map[string]json.RawMessage, error) {
	fields := o.fields()
	members := map[string]json.RawMessage{}
	for name, field := range fields {
		if d, ok := field.(*durationOption); ok && *d.field != nil && **d.field%d.unit != 0 {
			return nil, invalid("option %s is %s; it must be a multiple of %s", name, **d.field, d.unit)
		}
		value, err := encodeJSON(field)
		if err != nil {
			return nil, invalid("option %s: %w", name, err)
		}
		if string(value) != "null" {
			members[name] = value
		}
	}
	for _, name := range o.Reset {
		if fields[name] == nil {
			return nil, invalid("cannot reset %q; the options are %s", name, strings.Join(QueueOptionNames(), ", "))
		}
		if value := members[name]; value != nil && string(value) != "null" {
			return nil, invalid("option %s is both set and reset", name)
		}
		members[name] = json.RawMessage("null")
	}
	return members, nil
}

// UnmarshalJSON skips unknown members, which a newer broker may send. Check input from people
// against [QueueOptionNames].
func (o *QueueOptions) UnmarshalJSON(data []byte) error {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(data, &members); err != nil {
		return err
	}
	fields := o.fields()
	for _, name := range slices.Sorted(maps.Keys(members)) {
		switch {
		case fields[name] == nil:
		case string(members[name]) == "null":
			o.Reset = append(o.Reset, name)
		default:
			if err := json.Unmarshal(members[name], fields[name]); err != nil {
				return fmt.Errorf("option %s: %w", name, err)
			}
		}
	}
	return nil
}

// durationOption is a duration that the API counts in a unit.
type durationOption struct {
	field **time.Duration
	unit  time.Duration
}

func (d *durationOption) MarshalJSON() ([]byte, error) {
	if *d.field == nil {
		return []byte("null"), nil
	}
	return json.Marshal(int64(**d.field / d.unit))
}

func (d *durationOption) UnmarshalJSON(data []byte) error {
	var count int32
	if err := json.Unmarshal(data, &count); err != nil {
		return err
	}
	*d.field = new(time.Duration(count) * d.unit)
	return nil
}
