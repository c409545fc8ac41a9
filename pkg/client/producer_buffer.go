package client

import (
	"context"
	"errors"
	"time"
)

// queueShare is how much one queue may take of the room that the other queues leave in a producer's
// buffer. The rest keeps them going while that queue is full. It applies to every queue, because a
// caller can fill the buffer before the broker's first rejection arrives.
const queueShare = 0.9

// bufferUsage is an amount of messages that have no result yet.
type bufferUsage struct{ messages, bytes int }

func (u *bufferUsage) add(messages, bytes int) {
	u.messages += messages
	u.bytes += bytes
}

// producerQueue is one queue's part of the buffer.
type producerQueue struct {
	buffered       bufferUsage
	waitingCallers int
	// slowRequests counts its requests that have outlasted slowRequest. While they are MaxRequests, its partitions are held.
	slowRequests int
	held         []*producerPartition
	// turn is held by the one caller that waits for room, so that small messages cannot starve a
	// large one.
	turn chan struct{}
}

// queue returns the entry of a queue, and creates it if necessary. The caller holds mu.
func (p *Producer) queue(name string) *producerQueue {
	q := p.queues[name]
	if q == nil {
		q = &producerQueue{turn: make(chan struct{}, 1)}
		p.queues[name] = q
	}
	return q
}

// dropIfUnused deletes the entry of a queue without messages and callers. The caller holds mu.
func (p *Producer) dropIfUnused(name string, q *producerQueue) {
	if q.buffered.messages == 0 && q.waitingCallers == 0 {
		delete(p.queues, name)
	}
}

// add puts the record into the buffer, behind the callers that already wait for room in its queue.
func (p *Producer) add(ctx context.Context, r *producerRecord) error {
	if _, err := p.tryAdd(r, false); !errors.Is(err, ErrBufferFull) {
		return err
	}
	q := p.countWaiting(r.item.queue, 1)
	defer p.countWaiting(r.item.queue, -1)
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for {
		freed, err := p.tryAdd(r, true)
		if !errors.Is(err, ErrBufferFull) {
			return err
		}
		select {
		case <-freed:
		case <-p.closing:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (p *Producer) countWaiting(queue string, change int) *producerQueue {
	p.mu.Lock()
	defer p.mu.Unlock()
	q := p.queue(queue)
	q.waitingCallers += change
	p.dropIfUnused(queue, q)
	return q
}

// tryAdd puts the record into the buffer. With ErrBufferFull, it returns a channel that is closed
// when some room has been freed.
func (p *Producer) tryAdd(r *producerRecord, hasTurn bool) (freed <-chan struct{}, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, ErrProducerClosed
	}
	key := r.item.partitionKey()
	if r.item.unordered {
		key.unordered = r
	}
	if err := p.stopped.check(key); err != nil {
		return nil, err
	}
	q := p.queue(r.item.queue)
	if q.waitingCallers > 0 && !hasTurn || !p.hasRoom(q, r.size) {
		p.dropIfUnused(r.item.queue, q)
		return p.freed, ErrBufferFull
	}
	p.buffered.add(1, r.size)
	q.buffered.add(1, r.size)
	p.accepted++
	r.sequence, r.deadline = p.accepted, time.Now().Add(p.config.DeliveryTimeout)

	if r.partition = p.partitions[key]; r.partition == nil {
		r.partition = &producerPartition{key: key}
		p.partitions[key] = r.partition
		p.ready.pushBack(r.partition)
		p.startSender()
	}
	r.partition.records = append(r.partition.records, r)
	return nil, nil
}

// hasRoom reports whether the queue is below its share and the message fits. The caller holds mu.
func (p *Producer) hasRoom(q *producerQueue, size int) bool {
	belowShare := func(own, free int) bool { return float64(own) < queueShare*float64(own+free) }
	freeMessages, freeBytes := p.config.MaxBufferedMessages-p.buffered.messages, p.config.MaxBufferedBytes-p.buffered.bytes
	return size <= freeBytes && belowShare(q.buffered.messages, freeMessages) && belowShare(q.buffered.bytes, freeBytes)
}

// free returns the room of records that have their result, and wakes the callers that wait for it.
func (p *Producer) free(records []*producerRecord) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range records {
		q := p.queues[r.item.queue]
		p.buffered.add(-1, -r.size)
		q.buffered.add(-1, -r.size)
		p.dropIfUnused(r.item.queue, q)
	}
	close(p.freed)
	p.freed = make(chan struct{})
}
