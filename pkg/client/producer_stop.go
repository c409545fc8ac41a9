package client

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
)

// MaxStoppedPartitions is the most stopped partitions that a [Producer] remembers. If one more stops,
// the producer rejects every new message with [ErrPartitionStopped], and must be replaced.
const MaxStoppedPartitions = 100_000

// maxStopReason is how many characters of its error a stopped partition keeps.
const maxStopReason = 200

// ErrPartitionStopped means that a message was not sent, because an earlier one of its partition
// failed. See [ProducerConfig.StopPartitionOnFailure].
var ErrPartitionStopped = errors.New("the producer has stopped the partition")

// stoppedPartitions are the partitions that accept no message.
type stoppedPartitions struct {
	seed maphash.Seed
	// reasons is keyed by a hash, because the names of a rejected message can have any length.
	reasons map[uint64]string
	// overflowed stops all partitions, because forgetting one would allow a gap in it.
	overflowed bool
}

func newStoppedPartitions() stoppedPartitions {
	return stoppedPartitions{seed: maphash.MakeSeed(), reasons: map[uint64]string{}}
}

func (s *stoppedPartitions) add(key partitionKey, cause error) {
	switch {
	case s.check(key) != nil:
	case len(s.reasons) == MaxStoppedPartitions:
		s.reasons, s.overflowed = nil, true
	default:
		s.reasons[maphash.Comparable(s.seed, key)] = fmt.Sprintf("%.*s", maxStopReason, cause)
	}
}

// check returns an error if the partition is stopped. It does not wrap the cause, whose kind
// describes another message.
func (s *stoppedPartitions) check(key partitionKey) error {
	if s.overflowed {
		return fmt.Errorf("%w and all others, because more than %d were stopped; create a new producer", ErrPartitionStopped, MaxStoppedPartitions)
	}
	if reason, ok := s.reasons[maphash.Comparable(s.seed, key)]; ok {
		return fmt.Errorf("%w %q of queue %q, because an earlier message failed: %s", ErrPartitionStopped, key.partition, key.queue, reason)
	}
	return nil
}

// ResumePartition lets a partition that [ProducerConfig.StopPartitionOnFailure] has stopped accept
// messages again. It has no effect on any other. If [Config.OnSend] changes names, pass the changed ones.
//
// Call it from the code that sends the partition's messages, and continue with the one that failed
// first. That one may be stored, so give it the transaction id of its result.
func (p *Producer) ResumePartition(queue, partition string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.stopped.reasons, maphash.Comparable(p.stopped.seed, partitionKey{queue: queue, partition: cmp.Or(partition, DefaultPartition)}))
}

// stopAfterRejection stops the partition of a message that can never enter the buffer. The buffered
// messages are earlier ones, and are still sent.
func (p *Producer) stopAfterRejection(key partitionKey, cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped.add(key, cause)
}

// stopFailedPartitions stops the partitions whose record in the batch has failed. It fails their
// other records and adds them to the batch, so that none of them is sent after ResumePartition.
func (p *Producer) stopFailedPartitions(b *producerBatch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, partition := range b.partitions {
		cause, later := partition.records[0].err, partition.records[1:]
		if cause == nil || partition.key.unordered != nil {
			continue
		}
		p.stopped.add(partition.key, cause)
		err := p.stopped.check(partition.key)
		if errors.Is(cause, ErrProducerClosed) {
			err = fmt.Errorf("%w: %w", ErrPartitionStopped, ErrProducerClosed)
		}
		for _, r := range later {
			r.fail(err)
		}
		b.records = append(b.records, later...)
	}
}
