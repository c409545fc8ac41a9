package popfusion

import (
	"context"
	"sync"
	"time"

	"github.com/queenmq/queen/services/broker/internal/fusion"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

type waiter = fusion.Waiter[Claim, Outcome]

// group holds the waiting pops and the throttle of one consumer group.
type group struct {
	*Fuser
	key    Key
	shared *fusion.Batcher[Claim, Outcome] // pops of one partition, which share a call
	alone  *fusion.Batcher[Claim, Outcome] // pops of several partitions, released one at a time

	mu         sync.Mutex    // protects the fields below; taken after the lock of a batcher
	interval   time.Duration // between two calls
	small      int           // calls since one had a full batch
	took       time.Duration // duration of a call, smoothed
	missed     int           // shared calls in a row that claimed nothing
	backoff    time.Duration // the last one; 0 if a call has claimed something since
	aloneUntil time.Time     // nothing is shared until then
}

func newGroup(f *Fuser, k Key) *group {
	g := &group{Fuser: f, key: k}
	g.shared = fusion.NewBatcher(fusion.Policy[Claim, Outcome]{
		StuckAfter: stuckAfter, NotBefore: g.notBefore, Flush: g.flush,
		Acquire: func() (func(), error) { return f.Admission.AcquireShared(context.Background(), admission.Pop) },
		Accept:  func(batch []*waiter, _ *waiter) bool { return len(batch) < f.cfg.MaxClaims },
	})
	g.alone = fusion.NewBatcher(fusion.Policy[Claim, Outcome]{
		NotBefore: g.notBefore,
		Accept:    func(batch []*waiter, _ *waiter) bool { return len(batch) == 0 },
		Flush:     func(batch []*waiter) { batch[0].Finish(Outcome{}, nil) },
	})
	return g
}

// notBefore is the throttle: the earliest time for the next call.
func (g *group) notBefore(waiting []*waiter, previous time.Time) time.Time {
	g.mu.Lock()
	defer g.mu.Unlock()
	if waiting[len(waiting)-1].In.Age > behindPaces*g.cfg.MaxPace {
		return previous
	}
	return previous.Add(g.interval)
}

// throttle adjusts the interval after a call that delivered messages. full reports whether a
// pop got all that it asked for.
func (g *group) throttle(lasted time.Duration, full bool) {
	most := g.Admission.Delay(g.cfg.MaxPace)
	g.mu.Lock()
	if g.took == 0 {
		g.took = lasted
	}
	g.took += (lasted - g.took) / 4
	g.interval = 0
	if !full || g.small >= settled {
		g.interval = min(paceFactor*g.took, most)
	}
	if g.small++; full {
		g.small = 0
	}
	g.mu.Unlock()
	g.shared.Recheck()
	g.alone.Recheck()
}

// record notes whether a shared call claimed anything. Several empty calls in a row mean that
// the queue holds messages back; a single one means that another broker was quicker.
func (g *group) record(served bool) {
	g.mu.Lock()
	if g.missed++; served {
		g.missed, g.backoff = 0, 0
	}
	tooMany := g.missed >= backoffAfter
	g.mu.Unlock()
	if tooMany {
		g.backOff()
	}
}

// backOff stops sharing calls for a time that doubles.
func (g *group) backOff() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.backoff = min(max(2*g.backoff, minBackoff), maxBackoff)
	g.missed, g.aloneUntil = 0, time.Now().Add(g.backoff)
}
