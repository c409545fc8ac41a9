package ephemeral

import (
	"cmp"
	"math"
	"net/url"
	"slices"
	"time"

	"github.com/queenmq/queen/services/broker/internal/features/ephemeral/memqueue"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	ephemeralGroup    = "group"
	delayNeedsStorage = "a delayed item of POST /api/v1/push"
)

var (
	ephemeralPushNames    = wire.NewNames(wire.KindQueue, wire.KindPartition, "messages").Mistake("items", "messages").WithoutDelay(delayNeedsStorage)
	ephemeralMessageNames = wire.NewNames("payload", wire.MemberHeaders).Mistake("body", "payload").Mistake("data", "payload").WithoutDelay(delayNeedsStorage)
	ephemeralPopNames     = wire.NewNames(wire.KindQueue, wire.KindPartition, ephemeralGroup, "batch", "wait", "timeout", "autoAck", "commitOnDelivery").Mistake(wire.KindGroup, ephemeralGroup)
	ephemeralAcksNames    = wire.NewNames(wire.KindQueue, ephemeralGroup, "acks").Mistake(wire.KindGroup, ephemeralGroup)
	// A consumer may send a popped message back unchanged.
	ephemeralAckNames = wire.NewNames("id", "status", "error").Mistake("success", "status").Ignoring(wire.KindPartition, "attempts", "payload", wire.MemberHeaders)
	// An option outside "options" must not be ignored, because the call replaces all options.
	ephemeralConfigureNames = wire.NewNames(wire.KindQueue, "options").Inside("options", ephemeralOptionNames)
	ephemeralOptionNames    = wire.NewNames("maxBytes", "maxLength", "policy", "ttlSeconds", "leaseSeconds", "retryLimit", "windowBuffer").Strict()
	ephemeralWindowNames    = wire.NewNames("ms", "count").Strict()
	ephemeralResetNames     = wire.NewNames(wire.KindQueue).Strict()
)

// readName returns the name of an ephemeral queue, or of one of its partitions or groups, or ""
// if it is not given.
func readName(f *wire.Fields, name string) string {
	kind := name
	if name == wire.KindQueue {
		kind = "queue name" // KindQueue has the shorter limit of durable queues
	}
	// This comes first, because Name could report the limit of durable queues.
	if len(f.Value(name)) > memqueue.MaxEphemeralNameBytes {
		if text, _ := f.Scalar(name); len(text) > memqueue.MaxEphemeralNameBytes {
			f.Reject(name, "is longer than %d bytes", memqueue.MaxEphemeralNameBytes)
		}
	}
	return f.Name(name, kind)
}

func requiredQueue(f *wire.Fields) string {
	queue := readName(f, wire.KindQueue)
	if queue == "" {
		f.Fail(f.Errorf("missing %s `queue`: a name of 1 to %d bytes is needed", f.Noun(), memqueue.MaxEphemeralNameBytes))
	}
	return queue
}

// CheckEphemeralQueue validates the name of an ephemeral queue in a path.
func CheckEphemeralQueue(queue string) error {
	f := wire.ReadQuery(url.Values{wire.KindQueue: {queue}}, ephemeralResetNames)
	requiredQueue(f)
	return f.Err()
}

// readEphemeralList reads a body whose member list is an array of objects, and calls each for them.
func readEphemeralList(body []byte, names *wire.Names, list string, item *wire.Names, each func(f *wire.Fields)) *wire.Fields {
	top := wire.ReadNested(body, names, func(p *wire.Parser, name string) (bool, error) {
		if name != list {
			return false, nil
		}
		var f wire.Fields
		count := 0
		return true, p.Objects(item, &f, func() error {
			if count++; count > memqueue.MaxEphemeralItems {
				return wire.Invalid("%s: more than %d elements in one request", list, memqueue.MaxEphemeralItems)
			}
			each(&f)
			return f.Err()
		})
	})
	if !top.Has(list) {
		top.Fail(wire.Invalid("missing field `%s`: an array is needed, which may be empty", list))
	}
	return top
}

// Push is the body of POST /api/v1/ephemeral/push.
type Push struct {
	Queue, Partition string
	// Payloads holds the text that a pop puts after "payload": for each message. That is its payload
	// and then its member "headers", if it has any, so both count towards every bound of the queue.
	// The texts may alias the body.
	Payloads [][]byte
}

// ReadPush reads a push to an ephemeral queue.
func ReadPush(body []byte) (push Push, _ wire.Warnings, _ error) {
	top := readEphemeralList(body, ephemeralPushNames, "messages", ephemeralMessageNames, func(f *wire.Fields) {
		if !f.Has("payload") {
			f.Fail(f.Errorf("missing field `payload`: any JSON value is allowed, null included"))
		}
		push.Payloads = append(push.Payloads, wire.AppendHeaders(slices.Clip(f.Raw("payload")), f.Headers()))
	})
	push.Queue, push.Partition = requiredQueue(top), cmp.Or(readName(top, wire.KindPartition), wire.DefaultPartition)
	return push, top.Warnings(), top.Err()
}

// ReadPop reads a pop of an ephemeral queue. timeout applies if it waits and names none.
func ReadPop(values url.Values, timeout time.Duration) (memqueue.Pop, wire.Warnings, error) {
	f := wire.ReadQuery(values, ephemeralPopNames)
	pop := memqueue.Pop{
		Queue: requiredQueue(f), Partition: readName(f, wire.KindPartition), Group: wire.GroupOrDefault(readName(f, ephemeralGroup)),
		Batch: max(f.Limit("batch", 1, 0, memqueue.MaxEphemeralItems), 1), AutoAck: wire.AutoAck(f),
	}
	ms := f.Limit("timeout", int(min(timeout, memqueue.MaxEphemeralWait).Milliseconds()), 0, int(memqueue.MaxEphemeralWait.Milliseconds()))
	if wire.PopBool(f, "wait") {
		pop.Wait = time.Duration(ms) * time.Millisecond
	}
	return pop, f.Warnings(), f.Err()
}

// Acks is the body of POST /api/v1/ephemeral/ack.
type Acks struct {
	Queue, Group string
	Acks         []memqueue.Ack
}

// ReadAcks reads the acks for an ephemeral queue.
func ReadAcks(body []byte) (acks Acks, _ wire.Warnings, _ error) {
	top := readEphemeralList(body, ephemeralAcksNames, "acks", ephemeralAckNames, func(f *wire.Fields) {
		status := f.AckStatus(wire.AckCompleted, wire.AckFailed, wire.AckRetry, "success", "acked", "ok")
		ack := memqueue.Ack{ID: f.Text("id"), Failed: status != wire.AckCompleted}
		if ack.ID == "" {
			f.Fail(f.Errorf("missing field `id`: an ack needs the id of the popped message"))
		}
		acks.Acks = append(acks.Acks, ack)
	})
	acks.Queue, acks.Group = requiredQueue(top), wire.GroupOrDefault(readName(top, ephemeralGroup))
	return acks, top.Warnings(), top.Err()
}

// Options are the options of an ephemeral queue as they were sent. Absent ones are nil or
// empty.
type Options struct {
	MaxBytes     *int    `json:"maxBytes,omitempty"`
	MaxLength    *int    `json:"maxLength,omitempty"`
	Policy       string  `json:"policy,omitempty"`
	TTLSeconds   *int    `json:"ttlSeconds,omitempty"`
	LeaseSeconds *int    `json:"leaseSeconds,omitempty"`
	RetryLimit   *int    `json:"retryLimit,omitempty"`
	WindowBuffer *Window `json:"windowBuffer,omitempty"`
}

// Window makes a waiting pop collect messages.
type Window struct {
	Ms    *int `json:"ms,omitempty"`
	Count *int `json:"count,omitempty"`
}

// ReadConfigure reads the body of POST /api/v1/ephemeral/configure.
func ReadConfigure(body []byte) (queue string, options Options, _ wire.Warnings, _ error) {
	top := wire.ReadNested(body, ephemeralConfigureNames, func(p *wire.Parser, name string) (bool, error) {
		if name != "options" || p.Next() == 'n' {
			return false, nil
		}
		return true, options.read(p)
	})
	queue = requiredQueue(top)
	return queue, options, top.Warnings(), top.Err()
}

func (o *Options) read(p *wire.Parser) error {
	var f wire.Fields
	if err := f.Read(p, ephemeralOptionNames, func(p *wire.Parser, name string) (bool, error) {
		if name != "windowBuffer" || p.Next() == 'n' {
			return false, nil
		}
		var window wire.Fields
		if window.Read(p, ephemeralWindowNames, nil) == nil {
			o.WindowBuffer = &Window{Ms: optionalCount(&window, "ms"), Count: optionalCount(&window, "count")}
		}
		return true, window.Err()
	}); err != nil {
		return err
	}
	o.MaxBytes, o.MaxLength, o.TTLSeconds = optionalCount(&f, "maxBytes"), optionalCount(&f, "maxLength"), optionalCount(&f, "ttlSeconds")
	o.LeaseSeconds, o.RetryLimit = optionalCount(&f, "leaseSeconds"), optionalCount(&f, "retryLimit")
	o.Policy = f.Word("policy", memqueue.PolicyReject, memqueue.PolicyDropOldest)
	return f.Err()
}

// optionalCount returns a whole number from 0, or nil if it is not given.
func optionalCount(f *wire.Fields, name string) *int {
	if !f.Given(name) {
		return nil
	}
	return new(f.Int(name, 0, 0, math.MaxInt))
}

// ReadReset reads the body of POST /api/v1/ephemeral/reset.
func ReadReset(body []byte) (queue string, _ error) {
	f := wire.ReadObject(body, ephemeralResetNames)
	queue = requiredQueue(f)
	return queue, f.Err()
}
