package wire

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"time"
)

// Limits of the routes of ephemeral queues.
const (
	MaxEphemeralNameBytes = 512
	// MaxEphemeralItems limits the messages of a push or a pop, the acks of a request, and the
	// entries of a list.
	MaxEphemeralItems = 10_000
	MaxEphemeralWait  = 5 * time.Minute
)

// What a push to a full ephemeral queue does.
const (
	PolicyReject     = "reject"
	PolicyDropOldest = "dropOldest"
)

const (
	ephemeralGroup    = "group"
	delayNeedsStorage = "a delayed item of POST /api/v1/push"
)

var (
	ephemeralPushNames    = NewNames(KindQueue, KindPartition, "messages").Mistake("items", "messages").withoutDelay(delayNeedsStorage)
	ephemeralMessageNames = NewNames("payload", memberHeaders).Mistake("body", "payload").Mistake("data", "payload").withoutDelay(delayNeedsStorage)
	ephemeralPopNames     = NewNames(KindQueue, KindPartition, ephemeralGroup, "batch", "wait", "timeout", "autoAck", "commitOnDelivery").Mistake(KindGroup, ephemeralGroup)
	ephemeralAcksNames    = NewNames(KindQueue, ephemeralGroup, "acks").Mistake(KindGroup, ephemeralGroup)
	// A consumer may send a popped message back unchanged.
	ephemeralAckNames = NewNames("id", "status", "error").Mistake("success", "status").Ignoring(KindPartition, "attempts", "payload", memberHeaders)
	// An option outside "options" must not be ignored, because the call replaces all options.
	ephemeralConfigureNames = NewNames(KindQueue, "options").Inside("options", ephemeralOptionNames)
	ephemeralOptionNames    = NewNames("maxBytes", "maxLength", "policy", "ttlSeconds", "leaseSeconds", "retryLimit", "windowBuffer").Strict()
	ephemeralWindowNames    = NewNames("ms", "count").Strict()
	ephemeralResetNames     = NewNames(KindQueue).Strict()
)

// EphemeralName returns the name of an ephemeral queue, or of one of its partitions or groups, or ""
// if it is not given.
func (f *Fields) EphemeralName(name string) string {
	if f.err != nil {
		return ""
	}
	kind := name
	if name == KindQueue {
		kind = "queue name" // KindQueue has the shorter limit of durable queues
	}
	value := f.Name(name, kind)
	if len(value) > MaxEphemeralNameBytes {
		f.err = nil // it may name the limit of durable queues
		f.Reject(name, "is longer than %d bytes", MaxEphemeralNameBytes)
	}
	return value
}

func (f *Fields) ephemeralQueue() string {
	queue := f.EphemeralName(KindQueue)
	if queue == "" {
		f.Fail(f.failure("missing %s `queue`: a name of 1 to %d bytes is needed", f.noun(), MaxEphemeralNameBytes))
	}
	return queue
}

// CheckEphemeralQueue validates the name of an ephemeral queue in a path.
func CheckEphemeralQueue(queue string) error {
	f := ReadQuery(url.Values{KindQueue: {queue}}, ephemeralResetNames)
	f.ephemeralQueue()
	return f.err
}

// readEphemeralList reads a body whose member list is an array of objects, and calls each for them.
func readEphemeralList(body []byte, names *Names, list string, item *Names, each func(f *Fields)) *Fields {
	top := readObject(body, names, func(p *parser, name string) (bool, error) {
		if name != list {
			return false, nil
		}
		var f Fields
		count := 0
		return true, p.objects(item, &f, func() error {
			if count++; count > MaxEphemeralItems {
				return badRequest("%s: more than %d elements in one request", list, MaxEphemeralItems)
			}
			each(&f)
			return f.err
		})
	})
	if !top.Has(list) {
		top.Fail(badRequest("missing field `%s`: an array is needed, which may be empty", list))
	}
	return top
}

// EphemeralPush is the body of POST /api/v1/ephemeral/push.
type EphemeralPush struct {
	Queue, Partition string
	// Payloads holds the text that a pop puts after "payload": for each message. That is its payload
	// and then its member "headers", if it has any, so both count towards every bound of the queue.
	// The texts may alias the body.
	Payloads [][]byte
}

// ReadEphemeralPush reads a push to an ephemeral queue.
func ReadEphemeralPush(body []byte) (push EphemeralPush, _ Warnings, _ error) {
	top := readEphemeralList(body, ephemeralPushNames, "messages", ephemeralMessageNames, func(f *Fields) {
		if !f.Has("payload") {
			f.Fail(f.failure("missing field `payload`: any JSON value is allowed, null included"))
		}
		push.Payloads = append(push.Payloads, appendHeaders(slices.Clip(f.Raw("payload")), f.Headers()))
	})
	push.Queue, push.Partition = top.ephemeralQueue(), cmp.Or(top.EphemeralName(KindPartition), DefaultPartition)
	return push, top.Warnings(), top.err
}

// EphemeralPop is the query of GET /api/v1/ephemeral/pop.
type EphemeralPop struct {
	Queue     string
	Partition string // "" for all
	Group     string
	Batch     int
	Wait      time.Duration // 0 for a pop that does not wait
	AutoAck   bool
}

// ReadEphemeralPop reads a pop of an ephemeral queue. timeout applies if it waits and names none.
func ReadEphemeralPop(values url.Values, timeout time.Duration) (EphemeralPop, Warnings, error) {
	f := ReadQuery(values, ephemeralPopNames)
	pop := EphemeralPop{
		Queue: f.ephemeralQueue(), Partition: f.EphemeralName(KindPartition), Group: groupOrDefault(f.EphemeralName(ephemeralGroup)),
		Batch: max(f.Limit("batch", 1, 0, MaxEphemeralItems), 1), AutoAck: autoAck(f),
	}
	ms := f.Limit("timeout", int(min(timeout, MaxEphemeralWait).Milliseconds()), 0, int(MaxEphemeralWait.Milliseconds()))
	if popBool(f, "wait") {
		pop.Wait = time.Duration(ms) * time.Millisecond
	}
	return pop, f.Warnings(), f.err
}

// EphemeralAcks is the body of POST /api/v1/ephemeral/ack.
type EphemeralAcks struct {
	Queue, Group string
	Acks         []EphemeralAck
}

// EphemeralAck settles one message, or asks for its redelivery.
type EphemeralAck struct {
	ID     string
	Failed bool
}

// ReadEphemeralAcks reads the acks for an ephemeral queue.
func ReadEphemeralAcks(body []byte) (acks EphemeralAcks, _ Warnings, _ error) {
	top := readEphemeralList(body, ephemeralAcksNames, "acks", ephemeralAckNames, func(f *Fields) {
		status := f.ackStatus(AckCompleted, AckFailed, AckRetry, "success", "acked", "ok")
		ack := EphemeralAck{ID: f.Text("id"), Failed: status != AckCompleted}
		if ack.ID == "" {
			f.Fail(f.failure("missing field `id`: an ack needs the id of the popped message"))
		}
		acks.Acks = append(acks.Acks, ack)
	})
	acks.Queue, acks.Group = top.ephemeralQueue(), groupOrDefault(top.EphemeralName(ephemeralGroup))
	return acks, top.Warnings(), top.err
}

// EphemeralOptions are the options of an ephemeral queue as they were sent. Absent ones are nil or
// empty.
type EphemeralOptions struct {
	MaxBytes     *int             `json:"maxBytes,omitempty"`
	MaxLength    *int             `json:"maxLength,omitempty"`
	Policy       string           `json:"policy,omitempty"`
	TTLSeconds   *int             `json:"ttlSeconds,omitempty"`
	LeaseSeconds *int             `json:"leaseSeconds,omitempty"`
	RetryLimit   *int             `json:"retryLimit,omitempty"`
	WindowBuffer *EphemeralWindow `json:"windowBuffer,omitempty"`
}

// EphemeralWindow makes a waiting pop collect messages.
type EphemeralWindow struct {
	Ms    *int `json:"ms,omitempty"`
	Count *int `json:"count,omitempty"`
}

// ReadEphemeralConfigure reads the body of POST /api/v1/ephemeral/configure.
func ReadEphemeralConfigure(body []byte) (queue string, options EphemeralOptions, _ Warnings, _ error) {
	top := readObject(body, ephemeralConfigureNames, func(p *parser, name string) (bool, error) {
		if name != "options" || p.dec.PeekKind() == 'n' {
			return false, nil
		}
		return true, options.read(p)
	})
	queue = top.ephemeralQueue()
	return queue, options, top.Warnings(), top.err
}

func (o *EphemeralOptions) read(p *parser) error {
	var f Fields
	if err := f.read(p, ephemeralOptionNames, func(p *parser, name string) (bool, error) {
		if name != "windowBuffer" || p.dec.PeekKind() == 'n' {
			return false, nil
		}
		var window Fields
		if window.read(p, ephemeralWindowNames, nil) == nil {
			o.WindowBuffer = &EphemeralWindow{Ms: window.optionalCount("ms"), Count: window.optionalCount("count")}
		}
		return true, window.err
	}); err != nil {
		return err
	}
	o.MaxBytes, o.MaxLength, o.TTLSeconds = f.optionalCount("maxBytes"), f.optionalCount("maxLength"), f.optionalCount("ttlSeconds")
	o.LeaseSeconds, o.RetryLimit = f.optionalCount("leaseSeconds"), f.optionalCount("retryLimit")
	o.Policy = f.Word("policy", PolicyReject, PolicyDropOldest)
	return f.err
}

// optionalCount returns a whole number from 0, or nil if it is not given.
func (f *Fields) optionalCount(name string) *int {
	if !f.Given(name) {
		return nil
	}
	return new(f.Int(name, 0, 0, math.MaxInt))
}

// ReadEphemeralReset reads the body of POST /api/v1/ephemeral/reset.
func ReadEphemeralReset(body []byte) (queue string, _ error) {
	f := ReadObject(body, ephemeralResetNames)
	queue = f.ephemeralQueue()
	return queue, f.err
}
