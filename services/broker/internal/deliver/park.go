package deliver

import (
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/signal"
)

// Parked is a pop that waits for messages. While it is idle it holds no goroutine, slot or
// connection. A wake-up causes one attempt. The package comment shows its states.
type Parked struct {
	popState
	waiter *signal.Waiter // nil if the pop has a group
	watch  *watch         // likewise
	timer  *time.Timer    // of the deadline
	noted  bool           // the queue's counters include it as parked
	wake   chan struct{}  // unbuffered; the caller of Wait receives from it

	activity  *Activity
	forwarded *peers.Pop // nil until a claim is forwarded

	mu      sync.Mutex // protects the fields below; taken before the locks of the hub and the group
	state   state
	expired bool               // the deadline passed during an attempt
	left    bool               // the client disconnected during an attempt
	cancel  context.CancelFunc // cancels the running attempt
	gone    func() error       // the context error of the caller of Wait
	respond func(*Result, error)
	err     error // the outcome, together with result

	inLine     bool // it is idle until its group gives it a turn
	awaitsPeer bool // it is idle until wokenByPeer
	peerWoke   bool // wokenByPeer was called during an attempt
}

// state is what a parked pop is doing.
type state uint8

const (
	attempting state = iota
	idle
	ending   // the result is decided and about to be delivered
	finished // the result is available
)

// Request returns the request that the pop serves.
func (p *Parked) Request() Request { return p.req }

// Begin makes one attempt. It returns either the result or a Parked pop, on which the caller must
// then call OnResult or Wait. The caller releases the result. A request whose context has ended claims nothing more.
func (s *Service) Begin(ctx context.Context, req Request) (*Result, *Parked, error) {
	worker, err := s.IDs.New()
	if err != nil {
		return nil, nil, errors.Join(ErrFailed, err)
	}
	p := &Parked{popState: s.newPopState(ctx, req, worker.String()), activity: s.Consumers.Begin(req.pollTarget())}
	p.joinGroup()
	if err = p.assumePolicy(ctx); err != nil || !req.Query.Wait || req.Query.Timeout <= 0 {
		if err == nil {
			err = p.serveWithoutWait(ctx)
		}
		if err != nil {
			err = p.explain(ctx, err)
		} else {
			p.conclude(ctx)
		}
		p.leaveGroup()
		p.countResult(ctx, err)
		return p.result, nil, err
	}
	if err := p.park(); err != nil {
		p.leaveGroup()
		p.countResult(ctx, err)
		return nil, nil, err
	}
	if p.run(ctx, first) {
		return p.result, nil, p.err
	}
	s.checkLeases(&req) // the hot list wakes a pop for each lease that has ended
	return nil, p, nil
}

// park registers the request before its first attempt.
func (p *Parked) park() error {
	parked := p.parked.Add(1)
	if extra := p.req.ExtraWeight; parked+p.extra.Add(int64(extra)) > int64(max(p.cfg.MaxParked, 1+extra)) && extra != Uncounted {
		p.parked.Add(-1)
		p.UncountAsParked(extra)
		return ErrOverloaded
	}
	p.signalCrowded()
	p.noted, p.wake = p.Counters.Park(p.queue()), make(chan struct{})
	left := waitFor(p.req.Query.Timeout)
	p.deadline = time.Now().Add(left)
	if p.group == nil {
		t := p.topic()
		p.waiter, p.watch = p.Hub.Register(t, p), p.rechecks.join(t, &p.req)
	}
	p.timer = time.AfterFunc(left, p.Expire)
	return nil
}

// run repeats attempts until the request is finished (true) or has become idle (false).
func (p *Parked) run(ctx context.Context, how mode) (over bool) {
	for {
		p.waited = how != first
		err := p.Suspensions.Known(p.req.Tenant)
		if how != first && p.req.Recheck != nil && p.req.Recheck(ctx, &p.req) != nil {
			p.Expire()
		} else if err == nil {
			err = p.serve(ctx, how)
		}
		if errors.Is(err, ErrOverloaded) && how != first {
			err = nil // a pop that is already parked keeps waiting
		}
		if p.dropTurn(); p.result != nil && p.group == nil {
			p.waiter.Served()
		}
		if p.mayIdle(err) && !p.goIdle() {
			return false
		}
		if !p.mayIdle(err) { // the deadline may have passed, or the client left, since the first check
			p.finish(ctx, err)
			return true
		}
		how = p.onWake()
	}
}

// serve has the preferred broker make an attempt, or makes it here once the batch is worth it.
func (p *Parked) serve(ctx context.Context, how mode) error {
	if !p.turn.claimsHere() {
		if how == skip || p.Maintenance() {
			p.forwarded.Close()
			return nil
		}
		p.chooseBatch(ctx)
		window := p.window(ctx)
		p.chosen.lingers = window > 0
		if done, err := p.forwardAttempt(ctx); done {
			return err
		}
		if ready, err := p.awaitBatch(ctx, window); !ready {
			return err
		}
	}
	defer p.scheduleRecheck()
	return p.attempt(ctx, how)
}

// mayIdle reports whether the request should keep waiting after an attempt.
func (p *Parked) mayIdle(err error) bool {
	if err != nil || p.result != nil || p.stopping() || p.Maintenance() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.left && !p.expired && time.Until(p.deadline) > 0
}

func (s *Service) stopping() bool {
	select {
	case <-s.Hub.Done():
		return true
	default:
		return false
	}
}

// goIdle ends an attempt. It returns true if the pop must not become idle yet.
func (p *Parked) goIdle() (again bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.left || p.expired || p.rest() {
		return true
	}
	p.state, p.cancel = idle, nil
	return false
}

// Woken is called under the lock of the hub or the group, so it must not block. A caller of Wait makes the attempt
// itself, because its stack has grown already.
func (p *Parked) Woken() {
	select {
	case p.wake <- struct{}{}:
	default:
		go p.resume()
	}
}

// resume makes another attempt after a wake-up.
func (p *Parked) resume() {
	p.mu.Lock()
	if p.state != idle {
		p.mu.Unlock()
		return // the pop has just ended and passes the wake-up on
	}
	ctx, cancel := context.WithCancel(trace.ContextWithSpan(context.Background(), p.span))
	defer cancel()
	p.state, p.cancel, p.inLine = attempting, cancel, false
	left := p.callerErr()
	if p.left {
		left = context.Canceled
	}
	expired := p.expired
	p.mu.Unlock()
	switch {
	case left != nil:
		p.finish(ctx, left)
	case p.turn.kind != served && (p.stopping() || p.Maintenance()), expired && !p.turn.claimsHere():
		p.finish(ctx, nil)
	default:
		p.run(ctx, p.onWake())
	}
}

// callerErr returns the context error of the caller of Wait. It runs under p.mu, because that
// context no longer matters once OnResult has replaced the caller.
func (p *Parked) callerErr() error {
	if p.gone == nil {
		return nil
	}
	return p.gone()
}

// leaveIdle reports whether the pop is idle and no claim is being made for it. The caller holds p.mu, and must
// then end the pop.
func (p *Parked) leaveIdle() bool {
	return p.state == idle && (!p.inLine || p.group.withdraw(&p.popState))
}

// Expire ends the wait, as its deadline does. A running attempt may still deliver, so no lease is lost.
func (p *Parked) Expire() {
	p.mu.Lock()
	if !p.leaveIdle() {
		p.expired = true
		p.mu.Unlock()
		return
	}
	p.state = ending
	p.mu.Unlock()
	p.finish(context.Background(), nil)
}

// Cancel ends the wait because the client disconnected. A claim of its own is cancelled, and its lease
// expires if it has just committed. That of a round is handed back.
func (p *Parked) Cancel() {
	p.mu.Lock()
	p.left = true
	if !p.leaveIdle() {
		if p.cancel != nil {
			p.cancel()
		}
		p.mu.Unlock()
		return
	}
	p.state = ending
	p.mu.Unlock()
	p.finish(context.Background(), context.Canceled)
}

// finish delivers the result. It is called once.
func (p *Parked) finish(ctx context.Context, err error) {
	p.timer.Stop()
	p.forwarded.Close()
	if p.leaveGroup(); p.group == nil {
		p.waiter.Close()
		p.rechecks.leave(p.watch)
	}
	p.parked.Add(-1)
	p.UncountAsParked(p.req.ExtraWeight)
	p.Counters.Unpark(p.queue(), p.noted)
	if err != nil {
		err = p.explain(ctx, err)
	}
	p.mu.Lock()
	if err == nil && p.left && p.result == nil {
		err = context.Canceled
	}
	if err == nil {
		p.conclude(ctx)
	}
	p.state, p.err = finished, err
	answer := p.respond
	p.mu.Unlock()
	p.countResult(ctx, err)
	if answer != nil {
		answer(p.result, err)
	}
}

// OnResult calls f with the result: at once if it is available, otherwise later on a goroutine of
// this package. It replaces an earlier OnResult or Wait.
func (p *Parked) OnResult(f func(*Result, error)) { p.subscribe(f, nil) }

func (p *Parked) subscribe(f func(*Result, error), gone func() error) {
	p.mu.Lock()
	p.respond, p.gone = f, gone
	there := p.state == finished
	p.mu.Unlock()
	if there {
		f(p.result, p.err)
	}
}

// Wait blocks until the result is available and returns it.
func (p *Parked) Wait(ctx context.Context) (*Result, error) {
	p.WaitUntil(ctx, nil)
	return p.result, p.err
}

// WaitUntil waits until limit is closed, and reports whether the result came first. If so,
// Wait returns at once. The end of ctx cancels the pop.
func (p *Parked) WaitUntil(ctx context.Context, limit <-chan struct{}) bool {
	if p.over() {
		return true
	}
	over := make(chan struct{})
	p.subscribe(func(*Result, error) { close(over) }, ctx.Err)
	defer context.AfterFunc(ctx, p.Cancel)()
	for {
		select {
		case <-over:
			return true
		case <-limit:
			return false
		case <-p.wake:
			p.resume()
		}
	}
}

// over reports whether the result is available.
func (p *Parked) over() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state == finished
}

// onWake chooses the kind of attempt after a wake-up. A partition of the topic is worth a claim.
// Discovery pops are woken for every queue of their tenant, and an announcement without a partition
// rarely concerns a single-partition pop, so both probe first.
func (p *Parked) onWake() mode {
	if p.group != nil {
		return claim
	}
	r := p.waiter.Begin()
	if r&signal.Found != 0 {
		p.watch.held.Store(false)
		return claim
	}
	if p.watch.held.Load() {
		return skip
	}
	p.rechecks.resetBackoff(p.watch)
	if p.req.Route == Discover || r&signal.Partition == 0 {
		return probe
	}
	return claim
}

// topic returns what a request without a group waits for. Pops of one topic are interchangeable: if one of them
// finds nothing, so would the others.
func (p *popState) topic() signal.Topic {
	q := &p.req.Query
	if p.req.Route == Specific {
		return signal.Topic{Tenant: p.req.Tenant, Queue: p.req.Queue, Partition: p.req.Partition, Class: q.Group}
	}
	return signal.Topic{Tenant: p.req.Tenant, Class: q.Group + "\x1f" + q.Namespace + "\x1f" + q.Task}
}
