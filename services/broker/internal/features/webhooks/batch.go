package webhooks

import (
	"context"
	"time"

	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	// sendWithin is how long after its pop the request of a message may begin. The package comment says why.
	sendWithin = time.Second
	// sendLimitedWithin replaces it for a group with limits, which count deliveries and must space the requests.
	sendLimitedWithin = 100 * time.Millisecond
)

// message is a popped message. One that the filter rejects has no payload.
type message struct {
	delivery
	filtered bool
}

func (m *message) size() int64 {
	return int64(messageBytes + len(m.transactionID) + len(m.replayOf) + len(m.headers) + len(m.payload))
}

// batch is the messages of one partition from one pop, or one unordered message. Of its messages, those before acked are in an ack, those
// before next are complete, and those from next to before end are in memory and are to be sent.
type batch struct {
	partitionID, lease string
	messages           []message
	acked, next, end   int
	deadline           time.Time
	cancel             context.CancelFunc // of its request; nil without one
}

// batchesOf splits the result of a pop by partition. The payloads still refer to the result.
func batchesOf(popped *deliver.Result, e *endpoint, deadline time.Time) (batches []*batch) {
	var b *batch
	for i := range popped.Messages() {
		p := &popped.Messages()[i]
		if b == nil || b.partitionID != p.PartitionID {
			b = &batch{partitionID: p.PartitionID, lease: popped.LeaseID, deadline: deadline}
			batches = append(batches, b)
		}
		original, headers := settle.SplitOriginal(p.TransactionID, p.Headers)
		m := message{
			delivery: delivery{id: p.ID, partition: p.Partition, transactionID: p.TransactionID, offset: p.Offset, attempt: max(p.MessageAttempt, 1)},
			filtered: e != nil && !e.accepts(headers),
		}
		if original != nil { // so that an endpoint recognizes the repeat
			m.id, m.replayOf = original.ID, original.TransactionID
		}
		if !m.filtered {
			m.headers, m.payload = headers, p.Data
		}
		b.messages = append(b.messages, m)
	}
	return batches
}

// complete moves past the next message, and returns the bytes that this frees.
func (b *batch) complete() (freed int64) {
	m := &b.messages[b.next]
	freed = m.size()
	m.headers, m.payload = nil, nil
	b.next++
	return freed
}

// truncate gives up the messages from end on, and returns the bytes that this frees. The first of them is still
// needed for the ack that hands them back.
func (b *batch) truncate(end int) (freed int64) {
	for i := end; i < len(b.messages); i++ {
		m := &b.messages[i]
		if i < b.end {
			freed += m.size()
		}
		m.headers, m.payload = nil, nil
	}
	if b.end = end; len(b.messages) > end+1 {
		b.messages = append([]message(nil), b.messages[:end+1]...)
	}
	return freed
}

// ackCompleted adds the acks for the messages that were completed since the last call.
func (b *batch) ackCompleted(to *acks, group string) {
	for ; b.acked < b.next; b.acked++ {
		to.add(b.ack(b.acked, group, wire.AckItem{Status: wire.AckCompleted}))
	}
}

// ack adds the address of a message to an item.
func (b *batch) ack(i int, group string, item wire.AckItem) wire.AckItem {
	item.TransactionID, item.Offset, item.HasOffset = b.messages[i].transactionID, b.messages[i].offset, true
	item.PartitionID, item.LeaseID, item.Group = b.partitionID, b.lease, group
	return item
}
