package ackfusion

import (
	"slices"
	"time"
)

// maxStandBy bounds the wait of a row for a push: a bundle gathers and is written in less.
const maxStandBy = 20 * time.Millisecond

// standBy keeps a row out of the flights until what follows its batch is written: then one
// update hands the partition over, where an ack now and a claim later would be two transactions.
// It tells whether the caller has to lead a flight.
func (s *shard) standBy(r *row) (lead bool) {
	s.mu.Lock()
	s.standing = append(s.standing, r)
	s.pace.excuse()
	s.mu.Unlock()
	limit := time.NewTimer(maxStandBy)
	defer limit.Stop()
	select {
	case <-r.coming:
	case <-limit.C:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// The first to wake brings all whose partitions the same bundle has written.
	s.standing = slices.DeleteFunc(s.standing, func(other *row) bool {
		if other != r && !other.written() {
			return false
		}
		s.queue = append(s.queue, other)
		lead, s.flying = lead || !s.flying, true
		return true
	})
	return lead
}

// written says that what a row stands by for has come.
func (r *row) written() bool {
	select {
	case <-r.coming:
		return true
	default:
		return false
	}
}
