package staging

import (
	"maps"
	"slices"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

const (
	// retryMin is the first delay of a backoff, which doubles up to maxPoll.
	retryMin = 20 * time.Millisecond
	// forgetAfter is how long an expired postponement is kept, so that its backoff continues if it is renewed.
	forgetAfter = 2 * maxPoll
	// skipFactor is how many times as long as a read took a shard is left alone if the read returned
	// nothing from it. Passing over a large postponed backlog then takes a bounded share of the time.
	skipFactor = 10
)

// backoff delays the next attempt at something that keeps failing.
type backoff struct {
	failures int
	until    time.Time
}

func (b *backoff) fail(now time.Time) {
	b.until = now.Add(lifecycle.Backoff(b.failures, retryMin, maxPoll))
	b.failures++
}

// shard is this sweeper's state of one shard.
type shard struct {
	postponed map[StagedSkip]backoff
	// blocked is set while no read has got past the postponed rows. Until then none is read again, or a
	// sweeper with much other work would find the same rows at every visit.
	blocked   bool
	skipUntil time.Time
}

// shards chooses what the next read covers. Calls of postpone and moved for different shards may be
// concurrent.
type shards struct {
	each [sharding.Count]shard
	next int16 // where the next read starts
}

// plan returns those of the ready shards that may be read now, in turn, and the partitions to leave out.
func (s *shards) plan(ready []int16, now time.Time) (read []int16, skip []StagedSkip) {
	for _, n := range sharding.From(int(s.next)) {
		h := &s.each[n]
		if !slices.Contains(ready, n) {
			*h = shard{}
			continue
		}
		if now.Before(h.skipUntil) {
			continue
		}
		read = append(read, n)
		maps.DeleteFunc(h.postponed, func(k StagedSkip, b backoff) bool {
			if h.blocked || now.Before(b.until) {
				skip = append(skip, k)
				return false
			}
			return now.Sub(b.until) > forgetAfter
		})
	}
	return read, skip
}

// postpone leaves a partition or a queue out of the next reads.
func (s *shards) postpone(n int16, k StagedSkip) {
	h := &s.each[n]
	if h.postponed == nil {
		h.postponed = map[StagedSkip]backoff{}
	}
	b := h.postponed[k]
	b.fail(time.Now())
	h.postponed[k], h.blocked = b, true
}

// moved records that rows of a partition have left the shard.
func (s *shards) moved(n int16, k StagedSkip) {
	delete(s.each[n].postponed, k)
	s.each[n].blocked = false
}

// finish records a read of the given shards, after its rows have been dealt with.
func (s *shards) finish(read []int16, rows []StagedRow, cut bool, took time.Duration) {
	if cut {
		// A queue's share may have ended in the first shard, so the next read starts right after that.
		read, s.next = read[:slices.Index(read, rows[len(rows)-1].Shard)], (rows[0].Shard+1)%sharding.Count
	}
	var returned [sharding.Count]bool
	for i := range rows {
		returned[rows[i].Shard] = true
	}
	for _, n := range read { // the read got past each of them
		h := &s.each[n]
		if h.blocked = false; !returned[n] && len(h.postponed) > 0 {
			h.skipUntil = time.Now().Add(min(skipFactor*took, maxPoll))
		}
	}
}

// nextRetry returns the first time after since at which a partition or a shard may be read again.
func (s *shards) nextRetry(since time.Time) (at time.Time, ok bool) {
	consider := func(t time.Time) {
		if t.After(since) && (!ok || t.Before(at)) {
			at, ok = t, true
		}
	}
	for i := range s.each {
		h := &s.each[i]
		consider(h.skipUntil)
		for _, b := range h.postponed {
			if b.until.After(h.skipUntil) {
				consider(b.until)
			}
		}
	}
	return at, ok
}

// postponed returns the number of postponed partitions and queues.
func (s *shards) postponed() (n int) {
	for i := range s.each {
		n += len(s.each[i].postponed)
	}
	return n
}
