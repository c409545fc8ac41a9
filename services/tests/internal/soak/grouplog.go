package soak

import (
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// groupLog tracks, for each partition, what one group should receive and what it has received. The
// messages of a partition are numbered from 1.
type groupLog struct {
	name       string // used in problem reports
	lease      time.Duration
	partitions []partition
	tally      *tally
	// delivered counts each message once.
	delivered, acknowledged *atomic.Int64
}

// partition is a group's state on one partition.
type partition struct {
	mu        sync.Mutex // protects stored, delivered, commits and last
	stored    int        // the highest number whose push succeeded
	delivered int        // the highest number that was delivered
	commits   []commit
	last      *delivery
}

// commit is an ack that succeeded.
type commit struct {
	upTo int
	at   time.Time
}

// delivery is the part of a pop response that belongs to one partition.
type delivery struct {
	partition int
	first     int
	upTo      int
	size      int
	sent      time.Time // when the pop was sent; its lease began later
	unknown   bool      // an ack for it was sent but got no response
}

// memory is how long individual commits are kept. It is longer than any pop lasts.
const memory = 2 * time.Minute

func newGroupLog(name string, cfg *Config, t *tally) *groupLog {
	return &groupLog{name: name, lease: cfg.Lease, partitions: make([]partition, cfg.Partitions), tally: t, delivered: &t.delivered, acknowledged: &t.acknowledged}
}

// store records that all messages up to a number are stored.
func (b *groupLog) store(l, upTo int) {
	b.partitions[l].mu.Lock()
	defer b.partitions[l].mu.Unlock()
	b.partitions[l].stored = upTo
}

// deliver checks a delivery. numbers are in the order received.
func (b *groupLog) deliver(l int, numbers []int, sent, arrived time.Time) *delivery {
	d := &delivery{partition: l, first: numbers[0], upTo: slices.Max(numbers), size: len(numbers), sent: sent}
	s := &b.partitions[l]
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, n := range numbers {
		if n != d.first+i {
			b.tally.disordered(1, "%s: a delivery of partition %d from %d on has %d in place %d", b.name, l, d.first, n, i)
			break
		}
	}
	if d.first > s.delivered+1 {
		b.tally.disordered(1, "%s: partition %d goes on with %d after %d", b.name, l, d.first, s.delivered)
	}
	if d.first <= s.delivered {
		b.checkRepeat(s, d, min(d.upTo, s.delivered)-d.first+1, arrived)
	}
	b.delivered.Add(int64(max(d.upTo-s.delivered, 0)))
	s.delivered = max(s.delivered, d.upTo)
	s.last = d
	return d
}

// checkRepeat decides whether the first n messages were allowed to be redelivered.
func (b *groupLog) checkRepeat(s *partition, d *delivery, n int, arrived time.Time) {
	before := s.committed(d.sent)
	held := arrived.Sub(s.last.sent)
	switch {
	case d.first <= before:
		b.tally.duplicated(n, "%s: partition %d delivers %d again, although %d was acknowledged before", b.name, d.partition, d.first, before)
	case held < b.lease && !s.last.unknown:
		b.tally.duplicated(n, "%s: partition %d delivers %d again after %v, within the lease of %v", b.name, d.partition, d.first, held, b.lease)
	default:
		b.tally.redelivered.Add(int64(n))
	}
}

// committed returns the highest number whose ack had succeeded before a time.
func (s *partition) committed(before time.Time) int {
	for i := len(s.commits) - 1; i >= 0; i-- {
		if s.commits[i].at.Before(before) {
			return s.commits[i].upTo
		}
	}
	return 0
}

// done returns the highest number whose ack has succeeded.
func (s *partition) done() int {
	if n := len(s.commits); n > 0 {
		return s.commits[n-1].upTo
	}
	return 0
}

// lose records that the outcome of a delivery's ack is unknown.
func (b *groupLog) lose(d *delivery) {
	b.partitions[d.partition].mu.Lock()
	defer b.partitions[d.partition].mu.Unlock()
	d.unknown = true
}

// acknowledge records that everything up to the end of a delivery is acked.
func (b *groupLog) acknowledge(d *delivery) {
	s := &b.partitions[d.partition]
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if done := s.done(); done < d.upTo {
		b.acknowledged.Add(int64(d.upTo - done))
		s.commits = append(s.commits, commit{d.upTo, now})
	}
	old := 0 // the newest commit that precedes every pop in flight
	for old+1 < len(s.commits) && now.Sub(s.commits[old+1].at) > memory {
		old++
	}
	s.commits = slices.Delete(s.commits, 0, old)
}

// rest returns the number of stored messages that are not yet acked.
func (b *groupLog) rest() (messages int) {
	for i := range b.partitions {
		s := &b.partitions[i]
		s.mu.Lock()
		messages += max(s.stored-s.done(), 0)
		s.mu.Unlock()
	}
	return messages
}

// close makes the final checks. A stored message that was never delivered is lost, and a delivered
// message must have been pushed. A message whose push is still in flight may be in either state.
func (b *groupLog) close(attempted func(partition int) int) {
	for i := range b.partitions {
		s := &b.partitions[i]
		s.mu.Lock()
		if n := s.stored - s.delivered; n > 0 {
			b.tally.missed(n, "%s: partition %d ends with %d, although %d was stored", b.name, i, s.delivered, s.stored)
		}
		if most := attempted(i); s.delivered > most {
			b.tally.disordered(1, "%s: partition %d delivered %d, although only %d was sent", b.name, i, s.delivered, most)
		}
		s.mu.Unlock()
	}
}

const partitionPrefix = "part-"

func partitionName(l int) string { return partitionPrefix + strconv.Itoa(l) }
