package retention

import (
	"bytes"
	"slices"
	"time"

	"github.com/google/uuid"
)

// These are the phase names, in execution order.
const (
	PhaseRetention = "retention"
	PhaseTxns      = "txns"
	PhaseEviction  = "eviction"
	PhaseCleanup   = "cleanup"
	PhaseMetrics   = "metrics"
	PhaseRescan    = "walk"
	PhaseDeletion  = "deletion"
	PhaseTraces    = "traces"
)

// Report describes what one pass did or, from DryRun, would do.
type Report struct {
	Began    time.Time
	Elapsed  time.Duration
	Planning time.Duration // the part of Elapsed that reading the plan took
	Phases   []Phase       // the phases that ran, in order
	Queues   []Queue       // the queues that were examined, sorted by name
}

// Phase is the result of one phase of a pass.
type Phase struct {
	Name       string
	Elapsed    time.Duration
	Queues     int64 // queues with something due
	Partitions int64 // partitions on which a step ran
	// Segments, Messages and Bytes are what retention and eviction deleted.
	Segments, Messages, Bytes int64
	// Rows counts, depending on the phase, deleted sidecar rows, deleted partitions, rows of
	// deleted queues, deleted traces, deleted metrics rows or repaired watermarks.
	Rows       int64
	Unconsumed int64 // partitions that are due but not consumed by a slow group
	TimedOut   int64 // steps that hit a lock or statement timeout
	Failed     int64 // failed steps, plus 1 if the phase was aborted
	// Unfinished is set if the phase left work for the next pass.
	Unfinished bool
}

// Queue is the result of a pass for one queue.
type Queue struct {
	ID                        uuid.UUID
	Name                      string
	Segments, Messages, Bytes int64 // deleted by the two retention rules
	Evicted                   int64 // messages that waited too long
	SidecarRows               int64 // without those of steps that queues shared, which only Run has
	Unconsumed                int64 // unconsumed partitions
}

// Phase returns the result of the named phase, with zero counts if it did not run.
func (r Report) Phase(name string) Phase {
	i := slices.IndexFunc(r.Phases, func(p Phase) bool { return p.Name == name })
	if i < 0 {
		return Phase{Name: name}
	}
	return r.Phases[i]
}

// overhead returns the time of the work that every pass has. It grows while an old snapshot keeps deleted rows in its way.
func (r Report) overhead() time.Duration { return r.Planning + r.Phase(PhaseMetrics).Elapsed }

// Deleted reports whether the pass deleted anything.
func (r Report) Deleted() bool {
	return slices.ContainsFunc(r.Phases, func(p Phase) bool { return p.Name != PhaseRescan && p.deleted() })
}

// backlog reports whether a phase ran out of time while it was deleting.
func (r Report) backlog() bool {
	return slices.ContainsFunc(r.Phases, func(p Phase) bool { return p.Unfinished && p.deleted() })
}

func (p Phase) deleted() bool { return p.Segments > 0 || p.Rows > 0 }

// add adds the counts of another run of the same phase.
func (p *Phase) add(other Phase) {
	p.Partitions += other.Partitions
	p.Segments += other.Segments
	p.Messages += other.Messages
	p.Bytes += other.Bytes
	p.TimedOut += other.TimedOut
	p.Failed += other.Failed
}

// queueTotals collects the per-queue results during a pass.
type queueTotals map[uuid.UUID]*Queue

func (t queueTotals) of(q QueuePlan) *Queue {
	part, ok := t[q.Queue]
	if !ok {
		part = &Queue{ID: q.Queue, Name: q.Name}
		t[q.Queue] = part
	}
	return part
}

func (t queueTotals) sorted() []Queue {
	out := make([]Queue, 0, len(t))
	for _, part := range t {
		out = append(out, *part)
	}
	slices.SortFunc(out, func(a, b Queue) int {
		if a.Name != b.Name { // two tenants may use one name
			return bytes.Compare([]byte(a.Name), []byte(b.Name))
		}
		return bytes.Compare(a.ID[:], b.ID[:])
	})
	return out
}
