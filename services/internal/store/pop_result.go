package store

import (
	"iter"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/wire"
)

// PopResult is the result of any claim.
type PopResult struct {
	Claimed []Popped
	GivenUp []GivenUp // those that the claim met
	Limit   PopLimit
	// Conflation is that of the Pop with the policy of the group, or zero if the Pop has none.
	Conflation Conflation

	// States has the candidates of the caller that were examined, in their order.
	States []CandidateState
	// Unseeded means that those were examined for a group that has no subscription to the queue. The caller must run
	// PopWildcard, which creates it.
	Unseeded bool

	// The rest is set if the database has searched for the candidates.
	Miss  PopMiss
	Began time.Time // the database's time of the pop
	// Seeding means that the group has cursors left for SeedNext to create. A partition with messages does not wait
	// for that, because it gets its cursor when it is claimed.
	Seeding bool
}

// GivenUp is a message that has reached maxDeliveries. Its partition delivers nothing to the group
// until its dead letter is stored with CauseGivenUp.
type GivenUp struct {
	Queue       string    `json:"queue"`
	Partition   string    `json:"partition"`
	PartitionID uuid.UUID `json:"partitionId"`
	Offset      int64     `json:"offset"`
	Error       string    `json:"error"` // the text for the dead letter
}

// PopLimit is what a claim reports about the limits of its group.
type PopLimit struct {
	Limited bool          // the group has a limit, for itself or for its partitions
	Shared  bool          // it has one for itself or its shares; only PopList reports that
	Wait    time.Duration // until its own allow a message
	Full    bool          // it waits for maxRunning, so the end of any lease ends the wait
}

// PopMiss explains why a pop may have been empty although there are messages.
type PopMiss struct {
	// Contended means that another transaction had locked a partition with unleased messages. The
	// same pop may succeed a moment later.
	Contended bool
	// Unregistered means that another transaction prevented the group from being registered, or that
	// a pop which has waited found no queue.
	Unregistered bool
	// Due is the time until windowBuffer or delayedProcessing releases the first message, or 0 if
	// none is held back.
	Due time.Duration
}

// Popped holds a batch of messages that one pop claimed from one partition. An unordered log can deliver several.
type Popped struct {
	Partition       string    // the stored name
	PartitionID     uuid.UUID // that of the first range if the messages are leased in ranges
	Ranges          []uuid.UUID
	RangeSize       int // the messages of each range but the last
	DeliveryAttempt int // 1 on first delivery and under AutoAck
	Segments        []PoppedSegment
	Queue           string // empty in the results of PopList
	History         PopHistory
}

// PopHistory describes the earlier attempts of a claimed batch.
type PopHistory struct {
	// Suspect means that maxDeliveries delivers the message alone, because a lease on it has expired.
	Suspect bool `json:"suspect"`
	// Failures counts the failed attempts of messages by their offsets.
	Failures map[int64]int `json:"failures"`
}

// Messages returns the number of claimed messages.
func (p *Popped) Messages() (n int) {
	for i := range p.Segments {
		n += p.Segments[i].Take
	}
	return n
}

// Log returns the id under which the segments are stored.
func (p *Popped) Log() uuid.UUID { return wire.LogOf(p.PartitionID) }

// First returns the offset of the first claimed message.
func (p *Popped) First() int64 { return p.Segments[0].Base + int64(p.Segments[0].Start) }

// Last returns the offset of the last one.
func (p *Popped) Last() int64 {
	last := &p.Segments[len(p.Segments)-1]
	return last.Base + int64(last.Start+last.Take) - 1
}

// PoppedCursor is the part of a batch that is leased under one id, and is acknowledged together.
type PoppedCursor struct {
	ID          uuid.UUID
	Last        int64
	Skip, Count int // its messages among those of the batch
}

// Cursors returns the parts of the batch in their order. An ordered batch has one.
func (p *Popped) Cursors() iter.Seq[PoppedCursor] {
	return func(yield func(PoppedCursor) bool) {
		n := p.Messages()
		if p.RangeSize == 0 {
			yield(PoppedCursor{ID: p.PartitionID, Last: p.Last(), Count: n})
			return
		}
		for skip := 0; skip < n; skip += p.RangeSize {
			count := min(p.RangeSize, n-skip)
			if !yield(PoppedCursor{ID: p.Ranges[skip/p.RangeSize], Last: p.First() + int64(skip+count) - 1, Skip: skip, Count: count}) {
				return
			}
		}
	}
}

// PoppedSegment is a slice of one stored segment.
type PoppedSegment struct {
	Base      int64  // offset of frame 0 of the segment
	Start     int    // first frame to deliver
	Take      int    // frames to deliver
	Count     int    // frames in the whole segment
	CreatedAt string // in the API's format: UTC, microseconds, trailing Z
	Blob      []byte // nil when it is one of Pop.Known
}

// The states of a candidate.
const (
	StateTook   = "took"
	StateEmpty  = "empty"
	StateLeased = "leased" // leased by another consumer, or not visible yet
	// StateHeld is the state of a candidate that waits for a retry or a rate limit, is halted or is paused. Its Delayed
	// is the time left, or 0 if the hold has no end.
	StateHeld = "held"
	// These are like StateHeld for all partitions of the candidate's share, which waits for its rate or for a free place.
	StateShare = "share"
	StateFull  = "full"
)

// CandidateState is the result of PopList for one candidate partition. An unordered log that has delivered has
// the state in which the claim has left it.
type CandidateState struct {
	Partition  string
	State      string    // one of the states above
	Until      time.Time // leased only
	LastOffset int64     // took only
	// Locked, with StateLeased, means that there is no known lease but another transaction had
	// locked the row. The caller should retry well before Until.
	Locked bool
	// Delayed, with StateLeased, means that there is no lease but delayedProcessing hides the next
	// message for this long.
	Delayed time.Duration
}
