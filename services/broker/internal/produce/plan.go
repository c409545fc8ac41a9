package produce

import (
	"errors"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

// pushRequest is the state of one push request. One goroutine owns it.
type pushRequest struct {
	*Service
	tenant  uuid.UUID
	sub     string
	items   []wire.PushItem
	delays  []wire.Delay
	results []wire.PushResult
	groups  []group // the items that are not delayed
	broken  bool    // a database error failed at least one item
	stored  bool    // at least one item is stored, by this request or an earlier one
	outage  bool    // at least one item failed because the database was unavailable, or the broker has no key
}

// group is the part of a request that goes to one partition.
type group struct {
	queue, partition string
	items            []int32 // positions of the items to store, in request order
	generatedIDs     bool    // every transaction id was generated for this request
}

type partitionKey struct{ queue, partition string }

const noGroup = -1

// plan generates ids and groups the items by partition in request order. Repeated transaction ids are
// left to the Writer, because the queue's dedup window decides what happens to them.
func (s *Service) plan(tenant uuid.UUID, sub string, items []wire.PushItem, delays []wire.Delay) (*pushRequest, error) {
	r := &pushRequest{
		Service: s, tenant: tenant, sub: sub, items: items, delays: delays,
		results: make([]wire.PushResult, len(items)),
	}
	if err := r.generateIDs(); err != nil {
		return nil, err
	}
	r.assign(r.partitions())
	return r, nil
}

// generateIDs generates every item's message id, which also serves as its transaction id if the client
// gave none. The transaction ids are slices of one string, to save an allocation per item.
func (r *pushRequest) generateIDs() error {
	ids := make([]uuid.UUID, len(r.items))
	if err := r.IDs.Fill(ids); err != nil {
		return err
	}
	generatedIDs := 0
	for i := range r.items {
		if r.items[i].TransactionID == "" {
			generatedIDs++
		}
	}
	var text strings.Builder
	var one [uuidText]byte
	text.Grow(generatedIDs * uuidText)
	for i := range r.items {
		if r.items[i].TransactionID == "" {
			text.Write(wire.AppendUUID(one[:0], ids[i]))
		}
	}
	texts := text.String()
	for i := range r.items {
		it := &r.items[i]
		res := &r.results[i]
		res.Index, res.MessageID, res.QueueName, res.TransactionID = i, ids[i], it.Queue, it.TransactionID
		if it.TransactionID == "" {
			res.TransactionID, texts = texts[:uuidText], texts[uuidText:]
		}
	}
	return nil
}

// partitions numbers the partitions of the request in order of appearance, creates a group
// for each, and returns the partition number of every item, or noGroup for a delayed one.
func (r *pushRequest) partitions() []int32 {
	partitionOf := make([]int32, len(r.items))
	for _, d := range r.delays {
		partitionOf[d.Item] = noGroup
	}
	var byName map[partitionKey]int32
	last := int32(-1)
	for i := range r.items {
		if partitionOf[i] == noGroup {
			continue
		}
		it := &r.items[i]
		if last >= 0 && r.groups[last].queue == it.Queue && r.groups[last].partition == it.Partition {
			partitionOf[i] = last // adjacent items usually share a partition
			continue
		}
		key := partitionKey{it.Queue, it.Partition}
		n, ok := byName[key]
		if !ok {
			switch n = int32(len(r.groups)); n {
			case 0: // most requests have one partition
				r.groups = make([]group, 0, 1)
			case 1:
				byName = map[partitionKey]int32{{r.groups[0].queue, r.groups[0].partition}: 0}
			}
			if byName != nil {
				byName[key] = n
			}
			r.groups = append(r.groups, group{queue: it.Queue, partition: it.Partition, generatedIDs: true})
		}
		partitionOf[i], last = n, n
	}
	return partitionOf
}

// assign adds each item to its group.
func (r *pushRequest) assign(partitionOf []int32) {
	sizes := make([]int32, len(r.groups))
	for _, partition := range partitionOf {
		if partition != noGroup {
			sizes[partition]++
		}
	}
	backing := make([]int32, 0, len(r.items))
	for g := range r.groups {
		end := len(backing) + int(sizes[g])
		r.groups[g].items = backing[len(backing):len(backing):end]
		backing = backing[:end]
	}
	for i := range r.items {
		if partitionOf[i] == noGroup {
			continue
		}
		g := &r.groups[partitionOf[i]]
		g.items = append(g.items, int32(i))
		g.generatedIDs = g.generatedIDs && r.items[i].TransactionID == ""
	}
}

const uuidText = 36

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
				TraceID: r.items[n].TraceID, HasTrace: r.items[n].HasTrace,
			}})
		}
		parts[i] = Part{
			Key:      Key{Tenant: r.tenant, Queue: g.queue, Partition: g.partition},
			Messages: messages[from:len(messages):len(messages)], GeneratedIDs: g.generatedIDs, Deadline: deadline,
		}
	}
	return parts
}

// overloaded reports whether a message was not even attempted.
func overloaded(m *Message) bool { return errors.Is(m.Err, limits.ErrOverloaded) }

// suspended reports whether a message is certainly not stored, because its tenant is suspended.
func suspended(m *Message) bool { return sqlcall.Suspended(m.Err) && !m.Unsure() }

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
			r.record(&r.results[n], &parts[i].Messages[m])
		}
	}
}

func (r *pushRequest) record(res *wire.PushResult, out *Message) {
	switch res.Position = out.At; out.Outcome {
	case Queued:
		res.Status, r.stored = wire.StatusQueued, true
	case Buffered:
		res.Status, r.stored = wire.StatusBuffered, true
	case Duplicate:
		res.Status, res.MessageID, r.stored = wire.StatusDuplicate, out.Original, true
	default:
		res.Status, res.Error, res.Detail = wire.StatusFailed, dbcall.ErrorText(out.Err), dbcall.DetailAfter(out.Unsure(), out.Err)
		_, noKey := sqlcall.MissingKey(out.Err) // another broker may have one
		r.outage = r.outage || noKey || dbcall.Unavailable(out.Err) || errors.Is(out.Err, ErrUnavailable) || sqlcall.Suspended(out.Err)
		r.broken = r.broken || !errors.Is(out.Err, limits.ErrOverloaded) && !sqlcall.Suspended(out.Err)
	}
}

// count adds the stored messages to the counters of their queues. A sweeper counts a delayed one when it is due.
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
