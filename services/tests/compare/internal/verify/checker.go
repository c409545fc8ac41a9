// Package verify writes payloads that describe themselves, and checks that every accepted one is
// delivered unchanged and in order.
package verify

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

// Checker follows the messages of one run. It forgets a push once all of it is delivered, so its
// memory does not grow with the length of the run. It is safe for concurrent use.
type Checker struct {
	batch      int64
	partitions []partition

	delivered, missing, duplicates, outOfOrder, unknown atomic.Int64
}

type partition struct {
	mu      sync.Mutex // protects the other fields
	next    int64      // first sequence of the next push
	highest int64      // highest sequence delivered
	open    []push     // pushes that are not accepted or not fully delivered, by sequence
}

// push is one request with consecutive sequences.
type push struct {
	first int64
	// later is the first sequence of the pushes that began after this one was accepted. Only those
	// must be delivered after it, because concurrent pushes may be stored in any order.
	later     int64
	highest   int64 // highest sequence delivered
	delivered []bool
	remaining int64
}

// notAccepted is the value of later for a push without a positive response. Such a push may or may
// not be stored, so neither its delivery nor its order is required.
const notAccepted = math.MaxInt64

// NewChecker returns a checker for pushes of exactly batch messages.
func NewChecker(partitions, batch int) *Checker {
	return &Checker{batch: int64(batch), partitions: make([]partition, partitions)}
}

// Start reserves the sequences of a push that is about to be sent, and returns the first.
func (c *Checker) Start(partition int) int64 {
	p := &c.partitions[partition]
	p.mu.Lock()
	defer p.mu.Unlock()
	first := p.next
	p.next += c.batch
	p.open = append(p.open, push{first: first, later: notAccepted, delivered: make([]bool, c.batch), remaining: c.batch})
	return first
}

// Accept records that the system confirmed the push that starts at sequence first.
func (c *Checker) Accept(partition int, first int64) {
	p := &c.partitions[partition]
	p.mu.Lock()
	defer p.mu.Unlock()
	i, _ := p.find(first)
	p.open[i].later = p.next
	c.missing.Add(p.open[i].remaining)
	p.removeIfComplete(i)
}

// Receive records a delivery and reports whether it is the message's first. A consumer must call it
// before it acknowledges, or the order of the calls is not the order of delivery.
func (c *Checker) Receive(m Message) bool {
	if m.Partition < 0 || m.Partition >= len(c.partitions) {
		c.unknown.Add(1)
		return false
	}
	p := &c.partitions[m.Partition]
	p.mu.Lock()
	defer p.mu.Unlock()
	if m.Sequence < 0 || m.Sequence >= p.next {
		c.unknown.Add(1)
		return false
	}
	position := m.Sequence % c.batch
	i, found := p.find(m.Sequence - position)
	if !found || p.open[i].delivered[position] {
		c.duplicates.Add(1)
		return false
	}
	push := &p.open[i]
	if m.Sequence < push.highest || p.highest >= push.later {
		c.outOfOrder.Add(1)
	}
	push.highest, p.highest = max(push.highest, m.Sequence), max(p.highest, m.Sequence)
	push.delivered[position] = true
	push.remaining--
	c.delivered.Add(1)
	if push.later != notAccepted {
		c.missing.Add(-1)
	}
	p.removeIfComplete(i)
	return true
}

func (p *partition) find(first int64) (int, bool) {
	return slices.BinarySearchFunc(p.open, first, func(x push, first int64) int { return cmp.Compare(x.first, first) })
}

func (p *partition) removeIfComplete(i int) {
	if p.open[i].remaining == 0 && p.open[i].later != notAccepted {
		p.open = slices.Delete(p.open, i, i+1)
	}
}

// Counts is the state of a run's messages.
type Counts struct {
	Delivered  int64 `json:"delivered"`
	Missing    int64 `json:"missing"`      // accepted and not delivered
	Duplicates int64 `json:"duplicates"`   // deliveries after the first
	OutOfOrder int64 `json:"out_of_order"` // first deliveries after a later message of the partition
	Unknown    int64 `json:"unknown"`      // deliveries of messages that were never sent
}

// Counts returns the current counts. It may be called during the run.
func (c *Checker) Counts() Counts {
	return Counts{
		Delivered: c.delivered.Load(), Missing: c.missing.Load(), Duplicates: c.duplicates.Load(),
		OutOfOrder: c.outOfOrder.Load(), Unknown: c.unknown.Load(),
	}
}
