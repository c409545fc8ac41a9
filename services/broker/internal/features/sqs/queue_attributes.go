package sqs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// The names of the queue attributes that the engine refers to.
const (
	attrVisibility   = "VisibilityTimeout"
	attrDelay        = "DelaySeconds"
	attrWait         = "ReceiveMessageWaitTimeSeconds"
	attrMaxBytes     = "MaximumMessageSize"
	attrRetention    = "MessageRetentionPeriod"
	attrPolicy       = "Policy"
	attrRedrive      = "RedrivePolicy"
	attrRedriveAllow = "RedriveAllowPolicy"
	attrManagedKey   = "SqsManagedSseEnabled"
	attrKMSKey       = "KmsMasterKeyId"
	attrKMSReuse     = "KmsDataKeyReusePeriodSeconds"
	attrFIFO         = "FifoQueue"
	attrByContent    = "ContentBasedDeduplication"
	attrScope        = "DeduplicationScope"
	attrThroughput   = "FifoThroughputLimit"
)

const (
	maxAttributeBytes   = 20 << 10
	maxRetentionSeconds = 14 * 24 * 60 * 60
	// completedRetention is how many seconds a deleted message stays in the log of a new queue, counted from its send.
	completedRetention = 60
)

// queueAttribute describes an attribute that clients can set.
type queueAttribute struct {
	// initial is the default. An attribute without one is removed by an empty value.
	initial  string
	fifoOnly bool
	// parse returns the value to store.
	parse func(string) (string, error)
}

var queueAttributes = map[string]queueAttribute{
	attrVisibility:   {initial: "30", parse: number(0, maxVisibilitySeconds)},
	attrDelay:        {initial: "0", parse: number(0, maxRetentionSeconds)}, // checkDelay has the limit that applies
	attrWait:         {initial: "0", parse: number(0, maxWaitSeconds)},
	attrMaxBytes:     {initial: "1048576", parse: number(1024, MaxMessageBytes)},
	attrRetention:    {initial: "345600", parse: number(60, maxRetentionSeconds)},
	attrPolicy:       {parse: asSent(parseGrants)},
	attrRedrive:      {parse: asSent(parseRedrive)},
	attrRedriveAllow: {parse: asSent(parseRedriveAllow)},
	attrManagedKey:   {initial: "false", parse: boolean},
	attrKMSKey:       {parse: func(value string) (string, error) { return value, nil }},
	attrKMSReuse:     {parse: number(60, 86400)},
	attrFIFO:         {initial: "true", fifoOnly: true, parse: boolean},
	attrByContent:    {initial: "false", fifoOnly: true, parse: boolean},
	attrScope:        {initial: "queue", fifoOnly: true, parse: oneOf("queue", "messageGroup")},
	attrThroughput:   {initial: "perQueue", fifoOnly: true, parse: oneOf("perQueue", "perMessageGroupId")},
}

func number(lowest, highest int) func(string) (string, error) {
	return func(value string) (string, error) {
		n, err := strconv.Atoi(value)
		if err != nil || n < lowest || n > highest {
			return "", fmt.Errorf("it must be a whole number from %d to %d", lowest, highest)
		}
		return strconv.Itoa(n), nil
	}
}

func oneOf(allowed ...string) func(string) (string, error) {
	return func(value string) (string, error) {
		if !slices.Contains(allowed, value) {
			return "", fmt.Errorf("it must be %s", strings.Join(allowed, " or "))
		}
		return value, nil
	}
}

func boolean(value string) (string, error) { return oneOf("true", "false")(strings.ToLower(value)) }

// asSent validates a policy and keeps its text, because Terraform waits until it reads back unchanged.
func asSent[T any](parse func(string) (T, error)) func(string) (string, error) {
	return func(value string) (string, error) {
		_, err := parse(value)
		return value, err
	}
}

// parseAttributes validates the attributes of a request, and returns the values to store.
func parseAttributes(given map[string]string, fifo bool) (map[string]string, error) {
	parsed := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		a, known := queueAttributes[name]
		value := given[name]
		var err error
		switch {
		case !known:
			return nil, InvalidAttributeName.Errorf("Unknown attribute %.100q. These can be set: %s.", name, strings.Join(slices.Sorted(maps.Keys(queueAttributes)), ", "))
		case a.fifoOnly && !fifo:
			return nil, InvalidAttributeName.Errorf("The attribute %s is valid only for FIFO queues.", name)
		case len(value) > maxAttributeBytes || !validText(value):
			err = fmt.Errorf("it must be a text of at most %d bytes without control characters", maxAttributeBytes)
		case value != "" || a.initial != "":
			value, err = a.parse(value)
		}
		if err != nil {
			return nil, invalidAttribute(name, err)
		}
		parsed[name] = value
	}
	return parsed, nil
}

func invalidAttribute(name string, reason any) error {
	code := InvalidAttributeValue
	if name == attrRedrive || name == attrRedriveAllow {
		code = InvalidParameterValue
	}
	return code.Errorf("Invalid value for the attribute %s: %v.", name, reason)
}

// mergeAttributes applies parsed attributes to stored ones. One kind of encryption replaces the other.
func mergeAttributes(stored, parsed map[string]string) error {
	switch managed, kms := parsed[attrManagedKey] == "true", parsed[attrKMSKey] != ""; {
	case managed && kms:
		return invalidAttribute(attrManagedKey, "a queue can have either this or "+attrKMSKey)
	case managed:
		delete(stored, attrKMSKey)
	case kms:
		delete(stored, attrManagedKey)
	}
	maps.Copy(stored, parsed)
	maps.DeleteFunc(stored, func(_, value string) bool { return value == "" })
	switch {
	case stored[attrFIFO] == "false":
		return invalidAttribute(attrFIFO, "the type of a queue cannot change")
	case stored[attrThroughput] == "perMessageGroupId" && stored[attrScope] != "messageGroup":
		return invalidAttribute(attrThroughput, "perMessageGroupId needs the DeduplicationScope messageGroup")
	}
	return nil
}

// withDefaults returns all attributes of a queue that can be set and have a value.
func withDefaults(q *StoredQueue) map[string]string {
	all := map[string]string{}
	for name, a := range queueAttributes {
		if a.initial != "" && (q.FIFO || !a.fifoOnly) {
			all[name] = a.initial
		}
	}
	if q.Attributes[attrKMSKey] != "" {
		all[attrKMSReuse] = "300"
	}
	maps.Copy(all, q.Attributes)
	return all
}

// rules holds the attributes that apply to messages.
type rules struct {
	visibility, wait, delay, retention int // seconds
	maxBytes                           int
	dedupByContent, dedupByGroup       bool
	redrive                            redrivePolicy
}

// rulesOf reads stored attributes, which are valid.
func rulesOf(stored map[string]string) rules {
	whole := func(name string) int {
		n, _ := strconv.Atoi(cmp.Or(stored[name], queueAttributes[name].initial))
		return n
	}
	redrive, _ := parseRedrive(stored[attrRedrive])
	return rules{
		visibility: whole(attrVisibility), wait: whole(attrWait), delay: whole(attrDelay), retention: whole(attrRetention), maxBytes: whole(attrMaxBytes),
		dedupByContent: stored[attrByContent] == "true", dedupByGroup: stored[attrScope] == "messageGroup",
		redrive: redrive,
	}
}

// forSQL returns what the database applies. Only the named attributes change the queue's options.
func (r rules) forSQL(fifo bool, named map[string]string) Rules {
	out := Rules{
		DeadLetterQueue: r.redrive.target, MaxReceives: r.redrive.maxReceives, Options: map[string]any{},
		Defaults: map[string]any{"retentionEnabled": true, "retentionSeconds": r.retention, "completedRetentionSeconds": completedRetention},
	}
	if !fifo {
		out.DelaySeconds = r.delay
	} else if named[attrDelay] != "" {
		out.Options["delayedProcessing"] = r.delay
	}
	if named[attrRetention] != "" {
		out.Options["retentionEnabled"], out.Options["retentionSeconds"] = true, r.retention
	}
	return out
}
