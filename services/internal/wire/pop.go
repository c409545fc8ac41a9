package wire

import (
	"math"
	"net/url"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Defaults of a pop.
const (
	DefaultBatch      = 200
	DefaultPartitions = 1
)

// MaxPopPartitions limits the partitions of a pop, even if it asks for more or for no limit.
const MaxPopPartitions = 1000

// SpreadUnordered divides the unordered messages of a pop evenly among as many ranges as it may have partitions.
const SpreadUnordered = -1

// MaxConflatedPartitions limits the partitions, and so the messages, of a pop that conflates.
const MaxConflatedPartitions = 64

// Conflation is the conflation parameter of a pop. Leaving it out accepts the group's stored
// policy, whereas false may conflict with it.
type Conflation uint8

// The values of the conflation parameter.
const (
	ConflationAbsent Conflation = iota
	ConflationOff
	ConflationOn
)

// ErrConflationAutoAck rejects an autoAck pop of a group whose stored policy is to conflate.
var ErrConflationAutoAck = Invalid("autoAck=true is not allowed, because the consumer group uses conflation; pop with a lease and acknowledge")

// Subscription modes after normalisation.
const (
	ModeAll = "all"
	ModeNew = "new"
)

// PopQuery is the query of any pop route.
type PopQuery struct {
	Batch        int // at least 1
	Partitions   int // 0: as many as allowed
	LeaseSeconds int // 0: the queue's own
	AutoAck      bool
	Wait         bool
	Timeout      time.Duration
	Group        string
	SubMode      string // ModeAll or ModeNew
	SubFrom      string // "", "now" or an RFC 3339 instant in UTC
	Namespace    string
	Task         string
	Conflation   Conflation
	// PartitionsGiven is false if Partitions is the default, which conflation and autopilot replace.
	PartitionsGiven bool
	// BatchGiven is false if Batch is the default, which autopilot replaces.
	BatchGiven bool
	// Autopilot lets the broker choose the limits that were not given.
	Autopilot bool
	// Concurrent means that the consumer handles other messages too, so an expiry counts only after it has
	// isolated the lease.
	Concurrent bool
	// UnorderedBatch is the most unordered messages that share a partitionId, or SpreadUnordered.
	UnorderedBatch int
	// WorkerName comes from a header, and is only shown to operators.
	WorkerName string
}

// ConflatedPartitions returns the limit on partitions that applies if the group conflates. Each
// partition then delivers one message, so the default is the batch size.
func (q *PopQuery) ConflatedPartitions() int {
	if q.PartitionsGiven && q.Partitions > 0 {
		return min(q.Partitions, MaxConflatedPartitions)
	}
	return min(q.Batch, MaxConflatedPartitions)
}

// PopDefaults holds the defaults that the operator configures for pops.
type PopDefaults struct {
	Timeout time.Duration
	SubMode string
}

var popNames = NewNames("batch", "partitions", "leaseSeconds", "autoAck", "commitOnDelivery", "wait", "timeout", KindGroup,
	"subscriptionMode", "subscriptionFrom", KindNamespace, KindTask, "autopilot", "conflation", "concurrent", "unorderedBatch").
	Ignoring("_"). // browsers' libraries add it to bypass caches
	Unsupported(KindPartition, `the path /api/v1/pop/queue/{queue}/partition/{partition}, or "partitions"`)

// Pop is the parsed query of a pop.
type Pop struct {
	Query    PopQuery
	Warnings Warnings
	// Relative is true if the query contains an age such as "5m ago". Such a query must not be
	// cached, because its meaning changes over time.
	Relative bool
}

// ReadPop reads the parameters of a pop. A timeout of 0 does not wait. The timeout is limited only
// by its 32 bits (24 days), because a parked pop is cheap and ends when its connection closes.
func ReadPop(values url.Values, d PopDefaults) (Pop, error) {
	f := ReadQuery(values, popNames)
	q := PopQuery{
		Batch:        popInt(f, "batch", 0),
		Partitions:   max(popInt(f, "partitions", DefaultPartitions), 0),
		LeaseSeconds: max(popInt(f, "leaseSeconds", 0), 0),
		AutoAck:      AutoAck(f),
		Wait:         PopBool(f, "wait"),
		Timeout:      time.Duration(popInt(f, "timeout", int(min(d.Timeout.Milliseconds(), math.MaxInt32)))) * time.Millisecond,
		Group:        GroupOrDefault(f.Name(KindGroup, KindGroup)),
		SubMode:      subscriptionMode(f, d.SubMode),
		Namespace:    f.Name(KindNamespace, KindNamespace),
		Task:         f.Name(KindTask, KindTask),
	}
	if q.BatchGiven = q.Batch > 0; !q.BatchGiven {
		q.Batch = DefaultBatch
	}
	if q.Timeout < 0 {
		rejectPop(f, "timeout", "0 or more milliseconds")
	}
	q.Autopilot, q.Concurrent = PopBool(f, "autopilot"), PopBool(f, "concurrent")
	q.UnorderedBatch = unorderedBatch(f, q.Concurrent)
	q.PartitionsGiven, q.Conflation = f.Has("partitions"), conflation(f, &q)
	if len(q.Group)+len(q.Namespace)+len(q.Task) > MaxSubscriptionBytes {
		f.Fail(Invalid("consumerGroup, namespace and task: longer than %d bytes together", MaxSubscriptionBytes))
	}
	at, text := f.Instant("subscriptionFrom")
	switch {
	case strings.EqualFold(text, timeNow):
		q.SubFrom = timeNow // resolved with the database clock
	case text != "":
		q.SubFrom = at.Format(time.RFC3339Nano)
	}
	switch {
	case f.Has(KindGroup) && !f.Given(KindGroup):
		rejectPop(f, KindGroup, "a name, or no such parameter for the default group,")
	case q.Group == QueueModeGroup && (q.SubFrom != "" || q.SubMode == ModeNew && f.Given("subscriptionMode")):
		f.Fail(Invalid("subscriptionMode=new and subscriptionFrom need a consumerGroup, because the default group always starts at the oldest message"))
	}
	return Pop{Query: q, Warnings: f.Warnings(), Relative: relativeTime.MatchString(text)}, f.err
}

// AutoAck reads the parameter under either of its names. The original Queen has renamed it to commitOnDelivery.
func AutoAck(f *Fields) bool {
	on, commit := PopBool(f, "autoAck"), PopBool(f, "commitOnDelivery")
	if on != commit && f.Has("autoAck") && f.Has("commitOnDelivery") {
		f.Fail(Invalid("autoAck=%t contradicts commitOnDelivery=%t: they are two names of one parameter, so send one, or the same value for both", on, commit))
	}
	return on || commit
}

// unorderedBatch reads that parameter. A concurrent consumer works on each partitionId in turn, so without it every message gets its own.
func unorderedBatch(f *Fields, concurrent bool) int {
	fallback := SpreadUnordered
	if concurrent {
		fallback = 1
	}
	n := popInt(f, "unorderedBatch", fallback)
	if n < 1 && f.Has("unorderedBatch") {
		rejectPop(f, "unorderedBatch", "a whole number from 1")
	}
	return n
}

// conflation reads the conflation parameter and checks it against the rest of the query.
func conflation(f *Fields, q *PopQuery) Conflation {
	switch {
	case !f.Has("conflation"):
		return ConflationAbsent
	case !PopBool(f, "conflation"):
		return ConflationOff
	case q.Group == GroupOrDefault(""):
		f.Fail(Invalid("conflation=true needs a consumerGroup, because the policy is stored for a group"))
	case q.AutoAck:
		f.Fail(Invalid("conflation=true is not allowed with autoAck=true; pop with a lease and acknowledge"))
	}
	return ConflationOn
}

// subscriptionMode returns whether a new group starts at the tail or at the oldest retained
// message.
func subscriptionMode(f *Fields, fallback string) string {
	switch f.Word("subscriptionMode", ModeAll, "earliest", "from_beginning", ModeNew, "new-only", "latest") {
	case "":
		return fallback
	case ModeNew, "new-only", "latest":
		return ModeNew
	}
	return ModeAll
}

func rejectPop(f *Fields, name, allowed string) {
	f.Fail(Invalid("%s=%q: %s is allowed", name, Clip(f.Raw(name)), allowed))
}

// popInt and PopBool reject an empty value, although other routes treat it as absent. A client that
// sends "?autoAck" is unlikely to mean false.
func popInt(f *Fields, name string, fallback int) int {
	if !f.Has(name) {
		return fallback
	}
	n, ok := f.anyInt(name)
	switch {
	case !ok:
		rejectPop(f, name, "a whole number")
	case n < math.MinInt32 || n > math.MaxInt32:
		rejectPop(f, name, wholeNumber(math.MinInt32, math.MaxInt32))
	}
	return n
}

// PopBool reads a boolean parameter of a pop.
func PopBool(f *Fields, name string) bool {
	value, ok := f.boolean(name, false)
	if !ok || f.Has(name) && !f.Given(name) {
		rejectPop(f, name, "true or false")
	}
	return value
}

// HeaderWorker has the percent-encoded name of the worker that sends a pop, and MaxWorkerNameBytes limits that name.
const (
	HeaderWorker       = "Queen-Worker"
	MaxWorkerNameBytes = 200
)

// ReadWorkerName reads the value of HeaderWorker, which may be empty.
func ReadWorkerName(value string) (string, error) {
	name, err := url.PathUnescape(value)
	if err != nil || len(name) > MaxWorkerNameBytes || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return "", Invalid("%s: must be percent-encoded UTF-8 of at most %d bytes, without control characters", HeaderWorker, MaxWorkerNameBytes)
	}
	return name, nil
}
