package client

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// The broker leases unordered messages in ranges, which a consumer handles like the batches of partitions. Each range
// costs two row updates, so quick messages share one. This file sizes the ranges, and shortens those that take long.

const (
	// rangeTarget is how long the handlers of a range should take together.
	rangeTarget = 40 * time.Millisecond
	// maxRangeTime is how long after its pop a range gives away the messages that have not begun.
	maxRangeTime = 400 * time.Millisecond
	// singleRangesFor is how long ranges have one message after that, so that those messages meet no second slow one.
	singleRangesFor = time.Second
	// rangeMemory is the weight that earlier ranges keep when another ends.
	rangeMemory = 0.95
	// rangesPerFailure is how many ranges should share a failure, because the messages behind it are popped twice.
	rangesPerFailure = 3
	shortenPath      = "/api/v1/leases/shorten"
)

// rangeSizer learns how many messages a range should have.
type rangeSizer struct {
	// seen is set by the first unordered message.
	seen atomic.Bool

	mu sync.Mutex // protects the rest
	// messages, failures and seconds are sums over the latest ranges.
	messages, failures, seconds float64
	singleUntil                 time.Time
}

// note records a range whose handlers have ended.
func (s *rangeSizer) note(completed int, failed bool, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.messages = s.messages*rangeMemory + float64(completed)
	s.seconds = s.seconds*rangeMemory + min(d, maxRangeTime).Seconds()
	if s.failures *= rangeMemory; failed {
		s.failures++
	}
}

// startOver forgets how quick the handlers were.
func (s *rangeSizer) startOver() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.messages, s.failures, s.seconds, s.singleUntil = 0, 0, 0, time.Now().Add(singleRangesFor)
}

// size returns the most messages of the next ranges.
func (s *rangeSizer) size(batch int, batches, limited bool) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case time.Now().Before(s.singleUntil):
		return 1
	case batches:
		return batch
	case limited || s.messages == 0:
		return 1
	}
	// One more failure than was seen keeps a few quick messages from allowing a long range.
	size := s.messages * min(rangeTarget.Seconds()/s.seconds, 1/(rangesPerFailure*(s.failures+1)))
	return max(min(int(size), batch), 1)
}

// noteRange lets the sizes of ranges follow a claim that has ended after d.
func (c *Consumer) noteRange(p *claim, d time.Duration) {
	call := p.latest.Load()
	switch {
	case !bool(p.messages[0].Unordered) || call == nil || c.batches:
	case call.own.Load() != nil: // Its transaction locks the range, which then cannot be shortened.
		c.ranges.startOver()
	default:
		c.ranges.note(p.completed, call.err != nil, d)
	}
}

// rangeCut is the part of a claim that a consumer keeps.
type rangeCut struct {
	mu sync.Mutex // protects the rest
	// begun is the end of the latest call. No message from kept on may begin, unless that is 0.
	begun, kept int
	// confirmed is set when the broker has taken those messages back.
	confirmed bool
}

// begin returns where a call that would end at end must end.
func (r *rangeCut) begin(end int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.kept > 0 {
		end = min(end, r.kept)
	}
	r.begun = end
	return end
}

// cut drops the messages behind the running one, and returns how many are kept. It returns 0 if the broker need not be told.
func (r *rangeCut) cut(messages int, batches bool) (kept int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.kept == 0 && max(r.begun, 1) < messages && (r.begun > 0 || !batches) {
		r.kept = max(r.begun, 1)
	}
	if r.confirmed {
		return 0
	}
	return r.kept
}

func (r *rangeCut) confirm() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.confirmed = true
}

// dropped reports whether the message at the index may not begin.
func (r *rangeCut) dropped(index int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.kept > 0 && index >= r.kept
}

// gaveAway reports whether the broker has taken back the message at the index.
func (r *rangeCut) gaveAway(index int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.confirmed && index >= r.kept
}

// shortenRanges shortens the lease's unfinished ranges until ctx ends. If that does not succeed, a claim hands back what
// it has dropped when it ends.
func (c *Consumer) shortenRanges(ctx context.Context, l *lease) {
	ranges := slices.DeleteFunc(slices.Clone(l.claims), func(p *claim) bool { return !bool(p.messages[0].Unordered) || len(p.messages) == 1 })
	for len(ranges) > 0 && sleep(ctx, maxRangeTime) {
		ranges = slices.DeleteFunc(ranges, func(p *claim) bool { return p.ctx.Err() != nil || p.lost.Load() })
		var cut []*claim
		var leases []partitionLease
		for _, p := range ranges {
			if kept := p.cut.cut(len(p.messages), c.batches); kept > 0 {
				lease := p.partitionLease()
				lease.Offset = &p.messages[kept-1].Offset
				cut, leases = append(cut, p), append(leases, lease)
			}
		}
		if len(cut) == 0 {
			continue
		}
		c.ranges.startOver()
		states, err := c.leaseStates(ctx, shortenPath, leases)
		if err != nil {
			c.log.DebugContext(ctx, "queen: leases were not shortened", "error", err)
		}
		for i, state := range states {
			if state != "locked" {
				cut[i].cut.confirm()
			}
		}
	}
}
