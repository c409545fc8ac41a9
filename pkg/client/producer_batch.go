package client

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"runtime/pprof"
	"time"
)

// producerRecord is a message in a producer's buffer.
type producerRecord struct {
	item      pushItem
	size      int
	callback  func(PushResult, error)
	sequence  uint64
	deadline  time.Time
	partition *producerPartition
	// result has a status once the record needs no further attempt.
	result PushResult
	err    error
}

func (r *producerRecord) finished() bool { return r.result.Status != "" }

func (r *producerRecord) fail(err error) {
	r.result, r.err = PushResult{TransactionID: r.item.transactionID, Status: PushFailed, Error: err.Error()}, err
}

type partitionKey struct {
	queue, partition string
	// unordered gives such a record a partition of its own, so that it waits for no other.
	unordered *producerRecord
}

// partitionKey applies the default again, because OnSend may have cleared the partition.
func (i pushItem) partitionKey() partitionKey {
	return partitionKey{queue: i.queue, partition: cmp.Or(i.partition, DefaultPartition)}
}

// producerPartition holds the buffered records of one partition, oldest first. Records stay in it
// while they are being sent, so a retry needs no reordering.
type producerPartition struct {
	key     partitionKey
	records []*producerRecord
	next    *producerPartition

	// The fields below belong to the sender whose batch has the partition.

	// failures counts the consecutive failed attempts, the last of which failed with cause.
	failures int
	cause    error
	// retry says that an attempt of the current batch failed, so that nothing later may be sent.
	retry bool
}

// partitionList is a linked queue of partitions.
type partitionList struct{ first, last *producerPartition }

func (l *partitionList) pushBack(partition *producerPartition) {
	if l.first == nil {
		l.first = partition
	} else {
		l.last.next = partition
	}
	l.last = partition
}

func (l *partitionList) pushFront(partition *producerPartition) {
	if l.first == nil {
		l.last = partition
	}
	l.first, partition.next = partition, l.first
}

func (l *partitionList) removeFirst() {
	partition := l.first
	l.first, partition.next = partition.next, nil
}

// delayedPartitions wait together for their next attempt, without occupying a sender.
type delayedPartitions struct {
	partitions []*producerPartition
	cause      error
}

// producerBatch is the oldest records of some partitions. Those of one partition are in order.
type producerBatch struct {
	partitions []*producerPartition
	records    []*producerRecord
	// outage is a temporary error that concerns all partitions, and ends the batch.
	outage error
}

// startSender makes sure that a sender will look at the ready partitions. The caller holds mu.
func (p *Producer) startSender() {
	if p.ready.first != nil && p.idleSenders == 0 && p.senders < p.config.MaxRequests {
		p.senders++
		p.idleSenders++
		p.goroutines.Go(p.runSender)
	}
}

// runSender sends batches until no partition is ready.
func (p *Producer) runSender() {
	pprof.SetGoroutineLabels(context.Background()) // It would keep those of the caller that started it.
	for {
		// The callers of Send that the last batch woke can run now. Without this, the first of them
		// would get a request of its own, and the others would wait for it.
		runtime.Gosched()
		b := p.takeBatch()
		if b == nil {
			return
		}
		p.attempt(b, b.records)
		if p.config.StopPartitionOnFailure {
			p.stopFailedPartitions(b)
		}
		var finished []*producerRecord
		for _, r := range b.records {
			if r.finished() {
				finished = append(finished, r)
			}
		}
		p.report(finished)
		p.release(b)
	}
}

// takeBatch takes records from the ready partitions. It returns nil if there are none, and the
// sender must then end.
func (p *Producer) takeBatch() *producerBatch {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idleSenders--
	b, size, now := &producerBatch{}, 0, time.Now()
	fits := func(r *producerRecord) bool {
		return len(b.records) == 0 || len(b.records) < p.config.MaxBatchMessages && size+r.size <= p.config.MaxBatchBytes
	}
	var last *producerQueue
	for p.senders <= p.config.MaxRequests && p.ready.first != nil && fits(p.ready.first.records[0]) {
		partition := p.ready.first
		q := p.queues[partition.key.queue]
		if q.slowRequests >= p.config.MaxRequests {
			p.ready.removeFirst()
			q.held = append(q.held, partition)
			continue
		}
		// The messages of a request wait for each other, so queues share one only under load, and not with a slow queue.
		if last != nil && q != last && (p.senders < p.config.MaxRequests || q.slowRequests+last.slowRequests > 0) {
			break
		}
		p.ready.removeFirst()
		if full := p.fullQueues[partition.key.queue]; full != nil {
			partition.cause = full.cause
			full.partitions = append(full.partitions, partition)
			continue
		}
		b.partitions, last = append(b.partitions, partition), q
		for i, r := range partition.records {
			if !fits(r) || i > 0 && p.config.StopPartitionOnFailure {
				break
			}
			b.records, size = append(b.records, r), size+r.size
			p.failIfOverdue(r, now)
		}
	}
	if len(b.records) == 0 {
		p.senders--
		return nil
	}
	p.startSender()
	return b
}

// failIfOverdue fails a record that may not be attempted any more. The caller holds mu.
func (p *Producer) failIfOverdue(r *producerRecord, now time.Time) {
	var err error
	switch {
	case p.aborted.Err() != nil:
		err = ErrProducerClosed
	case !now.Before(r.deadline):
		err = ErrDeliveryTimeout
	default:
		return
	}
	if cause := cmp.Or(r.partition.cause, p.outage); cause != nil {
		err = fmt.Errorf("%w after: %w", err, cause)
	}
	r.fail(err)
}

// release drops the finished records of a batch, and schedules its partitions for what remains.
func (p *Producer) release(b *producerBatch) {
	if b.outage != nil {
		p.waitOutOutage(b)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idleSenders++
	var failed *delayedPartitions
	for _, partition := range b.partitions {
		p.dropFinished(partition)
		retry := partition.retry
		partition.retry = false
		switch queue := partition.key.queue; {
		case len(partition.records) == 0:
			delete(p.partitions, partition.key)
		case b.outage != nil:
			// The oldest records are tried first, so that they also time out first.
			p.ready.pushFront(partition)
		case !retry:
			p.ready.pushBack(partition)
		case isQueueFull(partition.cause):
			if p.fullQueues[queue] == nil {
				p.fullQueues[queue] = p.delay(partition, func() { delete(p.fullQueues, queue) })
			}
			p.fullQueues[queue].partitions = append(p.fullQueues[queue].partitions, partition)
		default:
			if failed == nil {
				failed = p.delay(partition, func() {})
			}
			failed.partitions = append(failed.partitions, partition)
		}
	}
}

// dropFinished drops the records of a partition that have their result. The caller holds mu.
func (p *Producer) dropFinished(partition *producerPartition) {
	for len(partition.records) > 0 && partition.records[0].finished() {
		partition.records[0] = nil
		partition.records = partition.records[1:]
		if p.config.StopPartitionOnFailure && len(partition.records) > 0 {
			// Records are sent one by one, so a long backlog would time out although nothing fails.
			partition.records[0].deadline = time.Now().Add(p.config.DeliveryTimeout)
		}
	}
}

// waitOutOutage waits in the sender itself. An unreachable broker therefore gets at most
// MaxRequests attempts per wait, however many partitions are buffered.
func (p *Producer) waitOutOutage(b *producerBatch) {
	var oldest *producerRecord
	for _, r := range b.records {
		if !r.finished() && r.partition.retry && (oldest == nil || r.sequence < oldest.sequence) {
			oldest = r
		}
	}
	sleep(p.aborted, retryWait(oldest))
}

// delay returns an empty group that becomes ready when the first partition's next attempt is due.
// The caller holds mu, as will onEnd.
func (p *Producer) delay(first *producerPartition, onEnd func()) *delayedPartitions {
	group, wait := &delayedPartitions{cause: first.cause}, retryWait(first.records[0])
	p.goroutines.Go(func() {
		sleep(p.aborted, wait)
		p.mu.Lock()
		defer p.mu.Unlock()
		onEnd()
		for _, partition := range group.partitions {
			p.ready.pushBack(partition)
		}
		p.startSender()
	})
	return group
}

// retryWait is the time until the record's next attempt, or until its timeout if that comes first.
func retryWait(r *producerRecord) time.Duration {
	return min(backoff(r.partition.failures, r.partition.cause), time.Until(r.deadline))
}
