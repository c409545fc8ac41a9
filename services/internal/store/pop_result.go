package store

import (
	"time"

	"github.com/google/uuid"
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

// PopLimit is what a claim reports about the rate limits of its group.
type PopLimit struct {
	Limited bool          // the group has a limit, for itself or for its partitions
	Shared  bool          // it has one for itself; only PopList reports that
	Wait    time.Duration // until that one allows a message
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

// Popped holds the messages that one pop claimed from one partition.
type Popped struct {
	Partition       string
	PartitionID     uuid.UUID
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
)

// CandidateState is the result of PopList for one candidate partition.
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
