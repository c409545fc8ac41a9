package deliver

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// autopilotBatch is the largest batch that the broker chooses. A larger one saves little, and makes other consumers wait.
const autopilotBatch = 100

// autopilot holds what the broker chose for a request. A limit is 0 if the request's own applies.
type autopilot struct {
	batch, partitions int
	// lease is the length of the lease if the batch was chosen to fit it.
	lease time.Duration
	// lingers means that the queue has a minPopWaitTime, and so prefers full batches to sharing.
	lingers bool
}

// autopiloted reports whether the broker chooses a limit of the request. Clients expect that only
// from a queue-wide pop of a named group that does not conflate.
func (p *popState) autopiloted() bool {
	q := &p.req.Query
	return q.Autopilot && (!q.BatchGiven || !q.PartitionsGiven) &&
		p.group != nil && p.named() && !p.conflation.Asked && !p.conflation.Any
}

// chooseBatch chooses the omitted limits before an attempt. The pop may take as many partitions as
// messages, until chooseShare lowers that. The caller holds no slot.
func (p *popState) chooseBatch(ctx context.Context) {
	q := &p.req.Query
	if p.chosen = (autopilot{}); !p.autopiloted() || p.Maintenance() {
		return
	}
	switch {
	case q.BatchGiven:
	case q.AutoAck:
		p.chosen.batch = autopilotBatch
	default:
		seconds := q.LeaseSeconds
		if seconds == 0 {
			seconds = max(p.queueOptions(ctx).LeaseTime, 0)
		}
		p.chosen.lease = cmp.Or(time.Duration(seconds)*time.Second, queueLease)
		p.chosen.batch = p.group.fittingBatch(p.chosen.lease)
	}
	if !q.PartitionsGiven {
		p.chosen.partitions = min(p.batch(), wire.MaxPopPartitions)
	}
}

// chooseShare divides the ready partitions evenly among the group's pops. Without ready partitions
// the database searches, and is assumed to find enough for one batch.
func (p *popState) chooseShare() {
	if p.chosen.lease > 0 { // the group's speed may have changed while the pop was parked
		p.chosen.batch = p.group.fittingBatch(p.chosen.lease)
	}
	if p.chosen.partitions == 0 || p.chosen.lingers || p.req.Query.UnorderedBatch > 0 && p.group.unordered.Load() {
		return
	}
	pops := int(p.group.users.Load())
	most := min(p.batch(), wire.MaxPopPartitions)
	// A pop that is claiming still counts, so its candidates count too.
	unclaimed := p.HotList.Unclaimed(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	p.chosen.partitions = min((cmp.Or(unclaimed, most)+pops-1)/pops, most)
}

// batch returns the limit on the messages of the response.
func (p *popState) batch() int { return cmp.Or(p.chosen.batch, p.req.Query.Batch) }

// partitionLimit returns the limit on the partitions of the response if the group does not conflate.
func (p *popState) partitionLimit() int {
	return min(cmp.Or(p.chosen.partitions, p.req.Query.Partitions, wire.MaxPopPartitions), wire.MaxPopPartitions)
}

// choice returns the limits to report, or nothing if the broker chose none. The claim may have shown
// that the group conflates.
func (p *popState) choice() wire.PopAutopilot {
	if p.chosen.batch+p.chosen.partitions == 0 || !p.autopiloted() {
		return wire.PopAutopilot{}
	}
	return wire.PopAutopilot{Partitions: p.partitionLimit(), Batch: p.batch()}
}

const (
	// maxBatchTime limits the time that a chosen batch should take, so that a very long lease does
	// not postpone the next measurement.
	maxBatchTime = 5 * time.Minute
	// dueSamples limits the samples that wait to be checked.
	dueSamples = 16384
)

// batchTime returns the time in which a consumer should finish a batch that the broker chose.
func batchTime(lease time.Duration) time.Duration { return min(lease/2, maxBatchTime) }

// speed measures how long the consumers of a group need for a message. It follows one batch at a time, and reads
// its progress from the database at doubling intervals. Only the database sees every ack, since one may go to
// another broker or come from queen.ack.
type speed struct {
	mu         sync.Mutex    // protects the fields below and the timer of the sample; no lock is taken under it
	perMessage time.Duration // 0 until it has been measured
	following  bool          // there is a sample
	notBefore  time.Time     // earliest start of the next sample
}

// sample is a batch that is being followed. Its last partition stands for all, because a consumer
// that works in order finishes that one last.
type sample struct {
	group       *group
	cursor      store.CursorKey
	worker      string
	first, last int64 // offsets in the last partition
	messages    int   // in all partitions
	began       time.Time
	allowed     time.Duration // see batchTime
	timer       *time.Timer
}

// fittingBatch returns how many messages a consumer of the group can take under a lease.
func (g *group) fittingBatch(lease time.Duration) int {
	g.speed.mu.Lock()
	defer g.speed.mu.Unlock()
	return g.speed.fitting(batchTime(lease), autopilotBatch)
}

// fitting returns how many messages the group finishes in the allowed time, from 1 to full.
func (s *speed) fitting(allowed time.Duration, full int) int {
	if s.perMessage == 0 {
		return full
	}
	return int(min(max(int64(allowed/s.perMessage), 1), int64(full)))
}

// measure follows the delivered batch if the broker chose its size and the group is due for a sample.
func (p *popState) measure(claimed []store.Popped) {
	if p.chosen.lease == 0 || p.result == nil || !p.autopiloted() {
		return
	}
	g, now := p.group, time.Now()
	g.speed.mu.Lock()
	defer g.speed.mu.Unlock()
	if g.speed.following || now.Before(g.speed.notBefore) {
		return
	}
	c := &claimed[len(claimed)-1]
	var last store.PoppedCursor
	for k := range c.Cursors() {
		last = k
	}
	x := &sample{
		group: g, cursor: store.CursorKey{PartitionID: last.ID, Group: g.name}, worker: p.worker,
		first: c.First() + int64(last.Skip), last: last.Last, messages: p.count, began: now, allowed: batchTime(p.chosen.lease),
	}
	// A consumer that has finished by the first check is twice as fast as a full batch requires.
	x.timer = time.AfterFunc(x.allowed/time.Duration(2*autopilotBatch)*time.Duration(x.messages), func() {
		select {
		case g.samples <- x:
		default:
			x.record(progress{unknown: true})
		}
	})
	g.speed.following = true
}

// progress is how far the consumer of a sample has come.
type progress struct {
	done    int  // messages that are known to be finished
	unknown bool // the batch failed or could not be read, which says nothing about speed
}

// record ends a sample, or schedules its next check.
func (x *sample) record(p progress) {
	s, full := &x.group.speed, autopilotBatch
	s.mu.Lock()
	defer s.mu.Unlock()
	elapsed := time.Since(x.began)
	switch {
	case p.unknown:
	case p.done < x.messages && elapsed < x.allowed:
		x.timer.Reset(min(elapsed, x.allowed-elapsed))
		return
	default:
		// Without any progress, the group starts again from one message. If the consumer has only
		// crashed, the next sample restores the batch.
		s.perMessage = elapsed / time.Duration(max(p.done, 1))
	}
	s.following = false
	if s.fitting(x.allowed, full) == full {
		s.notBefore = x.began.Add(x.allowed) // a fast group needs few queries
	}
}

// runSamples checks the samples that are due, until ctx ends.
func (s *Service) runSamples(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case x := <-s.samples:
			p, err := s.readProgress(ctx, x)
			if err != nil {
				p = progress{unknown: true}
				s.Logger.DebugContext(ctx, "could not measure the speed of a group; it keeps its batch size",
					slog.String(logging.KeyQueue, x.group.queue), slog.String(logging.KeyGroup, x.group.name), logging.Err(err))
			}
			x.record(p)
		}
	}
}

func (s *Service) readProgress(ctx context.Context, x *sample) (progress, error) {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	release, err := s.Admission.Acquire(ctx, limits.ClassPop)
	if err != nil {
		return progress{}, err
	}
	defer release()
	committed, found, err := s.Store.Cursor(ctx, x.cursor.PartitionID, x.cursor.Group)
	if err != nil {
		return progress{}, err
	}
	if found && committed >= x.first {
		return progress{done: x.messages - int(max(x.last-committed, 0))}, nil
	}
	_, held, err := s.Store.BatchEnd(ctx, x.cursor, x.worker, int(x.last-x.first+1))
	return progress{unknown: !held}, err
}
