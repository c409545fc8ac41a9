package deliver

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// settleTimeout is how long a pop that does not wait for messages waits for partitions that are checked out or locked. On
// a busy queue there always are some, so after that the database decides.
const settleTimeout = 250 * time.Millisecond

// group is the state of one consumer group of a queue. Its pops wait in line, and it makes their claims from its ring
// in the hot list. A pop belongs to the group from the moment it gets in line until it is given a turn.
type group struct {
	*Service
	groupKey
	users atomic.Int64 // its pops, in line or not
	due   bool         // it is in groups.due

	announced   atomic.Bool               // there may be messages that the ring does not know of
	conflates   atomic.Bool               // see assumePolicy
	limited     atomic.Bool               // the last claim found limits that may be those of the whole group or its shares
	unordered   atomic.Bool               // the last candidates included an unordered log
	seeding     atomic.Bool               // a rescan of its ring is queued or running
	confirmedAt atomic.Pointer[time.Time] // when the database last confirmed the ring
	speed       speed

	// mu protects the fields below, and the pops that are in line or in a round. It is taken after Parked.mu, and
	// before the locks of the hot list.
	mu sync.Mutex
	// The lines contain *popState. A parked pop waits for messages. An asking one also gets its turn when there are none.
	parked, asking list.List
	// These say that a waiting pop has the turn to search. A new one cannot leave its search to one that has been
	// parked, which would not create the queue.
	searchingNew, searchingParked bool

	lingering  int       // pops that have the turn to linger
	aloneUntil time.Time // no claim joins a round until then
	throttle   throttle
}

// place is the position of a pop in its group.
type place struct {
	line     *list.List    // where it is, or was before a round took it
	element  *list.Element // nil unless it is in line
	wake     func()        // called with its turn, under group.mu
	recalled bool          // the round that has it must not put it back in line
	turn     turn

	emptyClaims int  // in a row
	alone       bool // its next claim must not join a round
}

// enqueue puts a pop in line. The caller holds g.mu.
func (g *group) enqueue(p *popState, line *list.List, wake func()) {
	p.line, p.wake, p.recalled = line, wake, false
	p.element = line.PushBack(p)
}

// dequeue takes a pop out of its line, if it is in one. The caller holds g.mu.
func (p *popState) dequeue() (was bool) {
	if was = p.element != nil; was {
		p.line.Remove(p.element)
		p.element = nil
	}
	return was
}

// give ends the wait of a pop. The caller holds g.mu.
func (g *group) give(p *popState, t turn) {
	p.dequeue()
	p.turn = t
	p.wake()
}

// withdraw takes a pop out of its line. If it returns false, the pop has been given a turn or will be.
func (g *group) withdraw(p *popState) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	p.recalled = true
	return p.dequeue()
}

// barred reports whether no pop of the group may claim.
func (g *group) barred() bool { return g.Maintenance() || g.Suspensions.Known(g.tenant) != nil }

// closed reports whether no pop may wait in a line. A stopping broker still serves the pops that ask.
func (g *group) closed(line *list.List) bool { return g.barred() || line == &g.parked && g.stopping() }

// park puts a pop in line until there are messages, and then calls wake. It returns false if no pop may wait.
func (g *group) park(p *popState, wake func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed(&g.parked) {
		return false
	}
	p.emptyClaims = 0
	g.enqueue(p, &g.parked, wake)
	if g.announced.Load() || g.HotList.Ready(g.tenant, g.queue, g.name) > 0 {
		g.schedule()
	}
	return true
}

// releaseClosed ends the waits in closed lines, without a claim. The caller holds g.mu.
func (g *group) releaseClosed() {
	for _, line := range g.lines() {
		for line.Len() > 0 && g.closed(line) {
			g.give(head(line), turn{})
		}
	}
}

// lines returns the lines in the order in which they are served.
func (g *group) lines() [2]*list.List { return [...]*list.List{&g.parked, &g.asking} }

func head(line *list.List) *popState {
	if line.Len() == 0 {
		return nil
	}
	p, _ := line.Front().Value.(*popState)
	return p
}

// withoutCandidates returns the turn of an asking pop for which the ring has no partition. ok is false if it must
// stay in line. The caller holds g.mu.
func (g *group) withoutCandidates(p *popState, state hotlist.State) (t turn, ok bool) {
	switch {
	case state == hotlist.Served:
		return turn{}, false
	case p.deadline.IsZero() && state == hotlist.Empty:
		// An empty response would claim that the queue is drained.
		return turn{}, !g.HotList.Unsettled(g.tenant, g.queue, g.name)
	case p.deadline.IsZero():
		return turn{kind: search, state: state}, true
	case state == hotlist.Empty:
		return turn{}, true
	}
	return g.takeSearch(p.waited, state), true
}

// takeSearch returns the turn to search, or none if another waiting pop has it. They take turns because a search can
// read every partition, and all consumers need one when a broker has just started. The caller holds g.mu.
func (g *group) takeSearch(waited bool, state hotlist.State) turn {
	searching := &g.searchingNew
	if waited {
		searching = &g.searchingParked
	}
	busy := g.searchingNew || *searching
	if g.announced.Store(busy); busy {
		return turn{}
	}
	*searching = true
	return turn{kind: search, state: state, end: func() { *searching = false }}
}

// ask returns the next turn of a pop without parking it. The turn is empty if there are no messages.
func (p *popState) ask(ctx context.Context) (turn, error) {
	g, answered := p.group, make(chan struct{})
	g.mu.Lock()
	t, ok := g.withoutCandidates(p, g.HotList.Peek(g.tenant, g.queue, g.name))
	if ok {
		g.mu.Unlock()
		return t, nil
	}
	leave, err := g.Admission.Enter(ctx, limits.ClassPop)
	if err != nil {
		g.mu.Unlock()
		return turn{}, err
	}
	defer leave()
	g.enqueue(p, &g.asking, func() { close(answered) })
	g.schedule()
	g.mu.Unlock()

	t, err = p.awaitAnswer(ctx, answered)
	if (t.kind != none || err != nil) && g.withdraw(p) {
		return t, err
	}
	<-answered
	if t, p.turn = p.turn, (turn{}); t.kind != none {
		return t, nil
	}
	return t, err
}

// awaitAnswer waits for the group. If that takes too long, it returns an error, or the turn to take instead.
func (p *popState) awaitAnswer(ctx context.Context, answered <-chan struct{}) (turn, error) {
	g, timeout := p.group, p.Admission.Timeout()
	limit := time.NewTimer(settleTimeout)
	defer limit.Stop()
	if !p.deadline.IsZero() {
		limit.Reset(p.admissionLimit())
	}
	for {
		select {
		case <-answered:
			return turn{}, nil
		case <-ctx.Done():
			return turn{}, ctx.Err()
		case <-timeout:
			return turn{}, ErrOverloaded
		case <-limit.C:
		}
		if !p.deadline.IsZero() {
			return turn{}, ErrOverloaded
		}
		if g.HotList.Ready(g.tenant, g.queue, g.name) == 0 {
			return turn{kind: search, state: hotlist.Empty}, nil
		}
		limit.Reset(settleTimeout)
	}
}
