package wire

import (
	"encoding/json"
	"math"
	"slices"
)

// OptionType is the type of a queue option, as queen.queue_option_list_v1 names it.
type OptionType string

// The types of queue options.
const (
	OptionInteger OptionType = "integer"
	OptionBoolean OptionType = "boolean"
	OptionLabel   OptionType = "text"
)

// QueueOption declares one option of POST /api/v1/configure.
type QueueOption struct {
	Name string
	Type OptionType
	// Min is the lowest integer that is accepted. The highest is math.MaxInt32.
	Min int
	// Doc describes the option in openapi.yaml.
	Doc string
}

// queueOptions is the only list of queue options in Go. An option is declared in three places:
// a line here, a column of queen.queues in sql/schema.sql, and a row of the option table in
// sql/procedures/012_configure.sql, which holds its default. After a change, check that they
// agree and regenerate openapi.yaml:
//
//	go test ./services/broker/internal/httpapi -run QueueOptionsAgree -update
var queueOptions = []QueueOption{
	{"leaseTime", OptionInteger, 0, "Duration of a lease, in seconds."},
	{"retryLimit", OptionInteger, 0, "How often a failed message is retried."},
	{"retryDelay", OptionInteger, 0, "Stored, but has no effect."},
	{"maxSize", OptionInteger, 0, "Stored, but has no effect."},
	{"ttl", OptionInteger, 0, "Stored, but has no effect."},
	{"delayedProcessing", OptionInteger, 0, "Seconds before a message can be delivered."},
	{"windowBuffer", OptionInteger, 0, "Seconds that a partition is held back, counted from its oldest unconsumed message."},
	{"retentionSeconds", OptionInteger, 0, "Age at which messages are deleted; 0 means never."},
	{"completedRetentionSeconds", OptionInteger, 0, "Age at which consumed messages are deleted; 0 means never."},
	{"maxWaitTimeSeconds", OptionInteger, 0, "Age at which messages are discarded, even without retentionEnabled; 0 means never."},
	{"priority", OptionInteger, math.MinInt32, "Stored, but has no effect. May be negative."},
	{"minPopWaitTime", OptionInteger, math.MinInt32, "Milliseconds that a waiting pop lingers to fill its batch. Clamped to its range."},
	{"dedupWindowSeconds", OptionInteger, math.MinInt32, "How long a transaction id is remembered; 0 or less disables deduplication."},
	{"deadLetterQueue", OptionBoolean, 0, "Keeps a message as a dead letter after its last retry."},
	{"dlqAfterMaxRetries", OptionBoolean, 0, "Has the same effect as deadLetterQueue; either one is enough."},
	{"retentionEnabled", OptionBoolean, 0, "Enables retentionSeconds and completedRetentionSeconds."},
	{"encryptionEnabled", OptionBoolean, 0, "Payloads are encrypted before they are stored, if the broker has a key."},
	{KindNamespace, OptionLabel, 0, "Label for pops by namespace."},
	{KindTask, OptionLabel, 0, "Label for pops by task."},
}

// QueueOptions returns the declarations of all queue options.
func QueueOptions() []QueueOption { return slices.Clone(queueOptions) }

// OptionWarning tells the client that an option in its request has no effect.
type OptionWarning struct {
	Option  string `json:"option"`
	Message string `json:"message"`
}

// Ineffective lists the options of the request that have no effect, given the result of the
// configure procedure. It never lists a default value, because clients send those on their own.
func (r ConfigureRequest) Ineffective(result []byte) (warnings []OptionWarning) {
	for _, name := range r.Shadowed {
		warnings = append(warnings, OptionWarning{name, "is ignored at the top level because the request has an options object; move it there"})
	}
	var sent map[string]any
	var stored struct {
		Options          map[string]any
		EncryptionActive bool
	}
	if json.Unmarshal(r.Options, &sent) != nil || json.Unmarshal(result, &stored) != nil { // neither comes from the client
		return warnings
	}
	on := func(name string) bool { return stored.Options[name] == true }
	number := func(name string) float64 { n, _ := stored.Options[name].(float64); return n }
	warnIf := func(name string, noEffect bool, why string) {
		if sent[name] != nil && noEffect {
			warnings = append(warnings, OptionWarning{name, "is stored but has no effect: " + why})
		}
	}
	unused := func(name string, defaultValue float64, why string) {
		warnIf(name, number(name) != 0 && number(name) != defaultValue, why)
	}
	unused("priority", 0, "queues are served without priorities")
	unused("retryDelay", 1000, "a failed message is delivered again at once")
	unused("maxSize", 0, "the size of a queue is not limited")
	unused("ttl", 3600, "messages expire by maxWaitTimeSeconds, or by retentionSeconds with retentionEnabled")
	warnIf("encryptionEnabled", on("encryptionEnabled") && !stored.EncryptionActive, "this broker has no QUEEN_ENCRYPTION_KEY, so payloads are stored in the clear")

	retention, byAge, byCompletion := on("retentionEnabled"), number("retentionSeconds") > 0, number("completedRetentionSeconds") > 0
	warnIf("retentionSeconds", byAge && !retention, "retentionEnabled is false")
	warnIf("completedRetentionSeconds", byCompletion && !retention, "retentionEnabled is false")
	warnIf("retentionEnabled", retention && !byAge && !byCompletion, "retentionSeconds and completedRetentionSeconds are both 0")

	const bothFlags = "messages are dead-lettered unless deadLetterQueue and dlqAfterMaxRetries are both false"
	warnIf("deadLetterQueue", !on("deadLetterQueue") && on("dlqAfterMaxRetries"), bothFlags)
	warnIf("dlqAfterMaxRetries", on("deadLetterQueue") && !on("dlqAfterMaxRetries"), bothFlags)
	return warnings
}
