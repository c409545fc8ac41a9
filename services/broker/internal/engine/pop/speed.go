package pop

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

const (
	// measuredGroups limits the groups whose speed is remembered.
	measuredGroups = 16384
	// maxBatchTime limits the time that a chosen batch should take, so that a very long lease does
	// not postpone the next measurement.
	maxBatchTime = 5 * time.Minute
)

// batchTime returns the time in which a consumer should finish a batch that the broker chose.
func batchTime(lease time.Duration) time.Duration { return min(lease/2, maxBatchTime) }

// speeds measures how long the consumers of a group need for a message. It follows one batch of a
// group at a time, and reads its progress from the database at doubling intervals. Only the database
// sees every ack, since one may go to another broker or come from queen.ack.
type speeds struct {
	fullBatch int
	due       chan *sample // samples whose progress is to be read

	mu     sync.Mutex // protects groups, their speeds and the timers of their samples
	groups *simplelru.LRU[groupKey, *speed]
}

// speed is the state of one group.
type speed struct {
	perMessage time.Duration // 0 until it has been measured
	sample     *sample       // nil unless a batch is being followed
	notBefore  time.Time     // earliest start of the next sample
}

// sample is a batch that is being followed. Its last partition stands for all, because a consumer
// that works in order finishes that one last.
type sample struct {
	group       groupKey
	cursor      store.CursorKey
	worker      string
	first, last int64 // offsets in the last partition
	messages    int   // in all partitions
	began       time.Time
	allowed     time.Duration // see batchTime
	timer       *time.Timer
}

func newSpeeds(fullBatch int) (*speeds, error) {
	groups, err := simplelru.NewLRU(measuredGroups, func(_ groupKey, g *speed) {
		if g.sample != nil {
			g.sample.timer.Stop()
		}
	})
	if err != nil {
		return nil, fmt.Errorf("create the cache of consumer speeds: %w", err)
	}
	return &speeds{fullBatch: fullBatch, due: make(chan *sample, measuredGroups), groups: groups}, nil
}

// batch returns how many messages a consumer of the group can take under a lease.
func (s *speeds) batch(k groupKey, lease time.Duration) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g, ok := s.groups.Get(k); ok {
		return s.fitting(g, batchTime(lease))
	}
	return s.fullBatch
}

// fitting returns how many messages the group finishes in the allowed time, from 1 to a full batch.
func (s *speeds) fitting(g *speed, allowed time.Duration) int {
	if g.perMessage == 0 {
		return s.fullBatch
	}
	return int(min(max(int64(allowed/g.perMessage), 1), int64(s.fullBatch)))
}

// measure follows the delivered batch if the broker chose its size and the group is due for a sample.
func (p *poll) measure(claimed []store.Popped) {
	if p.chosen.lease == 0 || p.result == nil || !p.autopiloted() {
		return
	}
	s, k, now := p.speeds, p.groupKey(), time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	g, known := s.groups.Get(k)
	if known && (g.sample != nil || now.Before(g.notBefore)) {
		return
	}
	k.queue, k.group = strings.Clone(k.queue), strings.Clone(k.group)
	if !known {
		g = &speed{}
		s.groups.Add(k, g)
	}
	c := &claimed[len(claimed)-1]
	x := &sample{
		group: k, cursor: store.CursorKey{PartitionID: c.PartitionID, Group: k.group}, worker: p.worker,
		first: c.Segments[0].Base + int64(c.Segments[0].Start), last: batchEnd(c), messages: p.count,
		began: now, allowed: batchTime(p.chosen.lease),
	}
	// A consumer that has finished by the first check is twice as fast as a full batch requires.
	x.timer = time.AfterFunc(x.allowed/time.Duration(2*s.fullBatch)*time.Duration(x.messages), func() {
		select {
		case s.due <- x:
		default:
			s.record(x, progress{unknown: true})
		}
	})
	g.sample = x
}

// progress is how far the consumer of a sample has come.
type progress struct {
	done    int  // messages that are known to be finished
	unknown bool // the batch failed or could not be read, which says nothing about speed
}

// record ends a sample, or schedules its next check.
func (s *speeds) record(x *sample, p progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	g, ok := s.groups.Peek(x.group)
	if !ok || g.sample != x {
		return // the group was evicted
	}
	elapsed := time.Since(x.began)
	switch {
	case p.unknown:
	case p.done < x.messages && elapsed < x.allowed:
		x.timer.Reset(min(elapsed, x.allowed-elapsed))
		return
	default:
		// Without any progress, the group starts again from one message. If the consumer has only
		// crashed, the next sample restores the batch.
		g.perMessage = elapsed / time.Duration(max(p.done, 1))
	}
	g.sample = nil
	if s.fitting(g, x.allowed) == s.fullBatch {
		g.notBefore = x.began.Add(x.allowed) // a fast group needs few queries
	}
}

// runSamples checks the samples that are due, until ctx ends.
func (s *Service) runSamples(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case x := <-s.speeds.due:
			p, err := s.readProgress(ctx, x)
			if err != nil {
				p = progress{unknown: true}
				s.Logger.DebugContext(ctx, "could not measure the speed of a group; it keeps its batch size",
					slog.String(logging.KeyQueue, x.group.queue), slog.String(logging.KeyGroup, x.group.group), logging.Err(err))
			}
			s.speeds.record(x, p)
		}
	}
}

func (s *Service) readProgress(ctx context.Context, x *sample) (progress, error) {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	release, err := s.Admission.Acquire(ctx, admission.Pop)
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
