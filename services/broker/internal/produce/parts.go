package produce

import (
	"errors"
	"time"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// parts converts the groups of a request into the input of pushfusion.
func (r *pushRequest) parts(deadline time.Time) []Part {
	parts := make([]Part, len(r.groups))
	messages := make([]Message, 0, len(r.items))
	for i := range r.groups {
		g := &r.groups[i]
		from := len(messages)
		for _, n := range g.items {
			messages = append(messages, Message{Frame: segment.Frame{
				MessageID: r.results[n].MessageID, TransactionID: r.results[n].TransactionID,
				ProducerSub: r.sub, Payload: r.items[n].Payload, Headers: r.items[n].Headers,
			}})
		}
		parts[i] = Part{
			Key:      Key{Tenant: r.tenant, Queue: g.queue, Partition: g.partition},
			Messages: messages[from:len(messages):len(messages)], Minted: g.minted, Deadline: deadline,
		}
	}
	return parts
}

// overloaded reports whether a message was not even attempted.
func overloaded(m *Message) bool { return errors.Is(m.Err, limits.ErrOverloaded) }

// suspended reports whether a message is certainly not stored, because its tenant is suspended.
func suspended(m *Message) bool { return store.Suspended(m.Err) && !m.Unsure() }

// every reports whether all messages meet a condition.
func every(parts []Part, meets func(*Message) bool) bool {
	for i := range parts {
		for m := range parts[i].Messages {
			if !meets(&parts[i].Messages[m]) {
				return false
			}
		}
	}
	return true
}

// collect copies the outcome of each message into the result of its item.
func (r *pushRequest) collect(parts []Part) {
	for i := range r.groups {
		for m, n := range r.groups[i].items {
			out, res := &parts[i].Messages[m], &r.results[n]
			switch out.Outcome {
			case Queued:
				res.Status, r.stored = wire.StatusQueued, true
			case Buffered:
				res.Status, r.stored = wire.StatusBuffered, true
			case Duplicate:
				res.Status, res.MessageID, r.stored = wire.StatusDuplicate, out.Original, true
			default:
				res.Status, res.Error, res.Detail = wire.StatusFailed, dbcall.ErrorText(out.Err), dbcall.DetailAfter(out.Unsure(), out.Err)
				r.outage = r.outage || dbcall.Unavailable(out.Err) || errors.Is(out.Err, ErrUnavailable) || store.Suspended(out.Err)
				r.broken = r.broken || !errors.Is(out.Err, limits.ErrOverloaded) && !store.Suspended(out.Err)
			}
		}
	}
}

// count adds the stored messages to the counters of their queues.
func (r *pushRequest) count() {
	var t collector.Tally
	for i := range r.groups {
		var n collector.Counts
		for _, item := range r.groups[i].items {
			if r.results[item].Status == wire.StatusQueued {
				n.PushMessages++
			}
		}
		t.Add(collector.Queue(r.tenant, r.groups[i].queue), &n)
	}
	r.Counters.AddTally(&t, &collector.Counts{PushRequests: 1})
	if r.broken {
		r.Counters.DatabaseFailed()
	}
}
