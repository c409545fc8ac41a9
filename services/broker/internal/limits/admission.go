package limits

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/shares"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// ErrOverloaded means that a request got no slot within the limits. The request had no effect, so
// it is safe to retry.
var ErrOverloaded = errors.New("overloaded")

// RetryAfter is how long a rejected client is asked to wait before it retries.
const RetryAfter = time.Second

// maxLead is how many turns a class may be ahead of the others. It limits how long a class is
// penalized for the slots that it got while it was below its share.
const maxLead = 4

// Admission hands out slots. Take the slot before the connection. Do not wait for anything other than
// the database while holding a slot, because that starves other requests.
type Admission struct {
	cfg        AdmissionConfig
	rejections [classes]meters.Counter
	timeout    sharedTimeout
	popped     *shares.Set // the slots of pops, by queue

	// mu protects the fields below. No other lock of the broker is taken under it.
	mu        sync.Mutex
	total     int // slots in use
	classes   [classes]classState
	turn      float64   // virtual start time of the most recent turn
	committed time.Time // of the last call of Commit
}

// classState is the state of one class.
type classState struct {
	inUse   int // slots held, including those granted to waiters that have not woken yet
	waiting queue
	entered int     // requests that wait for a shared transaction
	turn    float64 // virtual start time of its next turn, in units of slots
}

// NewAdmission returns an Admission with all slots free.
func NewAdmission(cfg AdmissionConfig, meter metric.Meter) *Admission {
	cfg.MaxWait = cmp.Or(cfg.MaxWait, MaxWaitDefault)
	g := &Admission{cfg: cfg, popped: shares.New(cfg.perClass())}
	g.createMetrics(meter)
	return g
}

// Acquire takes a slot and returns a function that releases it, which must be called exactly once.
// It returns ErrOverloaded if the queue is full or MaxWait passes, and the context's error if ctx
// ends first.
func (g *Admission) Acquire(ctx context.Context, c Class) (release func(), err error) {
	return g.acquire(ctx, c, true)
}

// Admitting returns a context in which each database call takes a slot of the class (sqlcall.Admitting).
func (g *Admission) Admitting(ctx context.Context, c Class) context.Context {
	return sqlcall.Admitting(ctx, func(ctx context.Context) (func(), error) { return g.Acquire(ctx, c) })
}

// AcquirePop is Acquire for a pop. The pops of one queue leave slots to the others, because they all wait if it is locked.
func (g *Admission) AcquirePop(ctx context.Context, queue string) (release func(), err error) {
	leave := func() {}
	if !g.popped.Admits(queue) {
		if leave, err = g.Enter(ctx, ClassPop); err != nil {
			return nil, err
		}
	}
	limited, cancel := context.WithTimeout(ctx, g.cfg.MaxWait)
	defer cancel()
	err = g.popped.Acquire(limited, queue)
	if leave(); err != nil {
		if ctx.Err() == nil {
			g.rejections[ClassPop].Add(ctx, 1)
		}
		return nil, cmp.Or(ctx.Err(), ErrOverloaded)
	}
	slot, err := g.Acquire(ctx, ClassPop)
	if err != nil {
		g.popped.Release(queue)
		return nil, err
	}
	return func() { slot(); g.popped.Release(queue) }, nil
}

// AcquireShared is like Acquire, for a transaction that serves requests counted by Enter. It
// ignores MaxWaiting, because those requests are already counted and only this transaction can
// drain them.
func (g *Admission) AcquireShared(ctx context.Context, c Class) (release func(), err error) {
	return g.acquire(ctx, c, false)
}

func (g *Admission) acquire(ctx context.Context, c Class, bounded bool) (release func(), err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	t := &slotWaiter{class: c}
	g.mu.Lock()
	l := &g.classes[c]
	if l.waiting.len == 0 && g.admits(c) {
		g.take(c)
		g.mu.Unlock()
		return g.releaser(t), nil
	}
	if bounded && g.queueFull(c) {
		g.mu.Unlock()
		g.rejections[c].Add(ctx, 1)
		return nil, ErrOverloaded
	}
	t.granted, t.since = make(chan struct{}), time.Now()
	l.waiting.push(t)
	g.mu.Unlock()
	return g.wait(ctx, t)
}

func (g *Admission) wait(ctx context.Context, t *slotWaiter) (func(), error) {
	timer := time.NewTimer(g.cfg.MaxWait)
	defer timer.Stop()
	var err error
	select {
	case <-t.granted:
		return g.releaser(t), nil
	case <-ctx.Done():
		err = ctx.Err()
	case <-timer.C:
		err = ErrOverloaded
	}
	g.mu.Lock()
	select {
	case <-t.granted:
		// The slot was granted while the request was giving up, so pass it on.
		g.free(t.class)
	default:
		g.classes[t.class].waiting.remove(t)
	}
	g.mu.Unlock()
	if errors.Is(err, ErrOverloaded) {
		g.rejections[t.class].Add(ctx, 1)
	}
	return nil, err
}

// Enter counts a request that waits for a shared transaction. leave must be called exactly once.
// Enter returns ErrOverloaded immediately if too many requests are waiting. The caller must
// withdraw the request after MaxWait.
func (g *Admission) Enter(ctx context.Context, c Class) (leave func(), err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	g.mu.Lock()
	if g.queueFull(c) {
		g.mu.Unlock()
		g.rejections[c].Add(ctx, 1)
		return nil, ErrOverloaded
	}
	g.classes[c].entered++
	g.mu.Unlock()
	return func() {
		g.mu.Lock()
		g.classes[c].entered--
		g.mu.Unlock()
	}, nil
}

// Commit records that a transaction has just committed.
func (g *Admission) Commit() {
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.committed = now
}

// CommittedSince reports whether Commit has been called since a time.
func (g *Admission) CommittedSince(t time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.committed.After(t)
}

// queueFull reports whether a class has reached MaxWaiting.
func (g *Admission) queueFull(c Class) bool {
	l := &g.classes[c]
	return l.waiting.len+l.entered >= g.cfg.MaxWaiting
}

// admits reports whether a class may take a slot. Beyond their shares, the features leave room for all others.
func (g *Admission) admits(c Class) bool {
	held, free := g.classes[c].inUse, g.cfg.Slots-g.total
	return free > 0 && held < g.cfg.perClass() && (c < ClassTransaction || g.belowShare(c) || shares.Fits(held, free))
}

func (g *Admission) belowShare(c Class) bool {
	return g.classes[c].inUse < int(c.share()*float64(g.cfg.Slots))
}

func (g *Admission) take(c Class) {
	g.classes[c].inUse++
	g.total++
}

func (g *Admission) releaser(t *slotWaiter) func() {
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.free(t.class)
	}
}

// free releases a slot and grants it to a waiting request, if there is one.
func (g *Admission) free(c Class) {
	g.classes[c].inUse--
	g.total--
	g.grantWaiting()
}

// grantWaiting grants slots to waiting requests for as long as the limits allow.
func (g *Admission) grantWaiting() {
	for {
		c, ok := g.next()
		if !ok {
			return
		}
		g.take(c)
		t := g.classes[c].waiting.pop()
		close(t.granted)
	}
}

// next picks the class that gets the next slot: the first one that is below its share, rounded
// down, and otherwise the one whose turn starts earliest.
func (g *Admission) next() (best Class, found bool) {
	below := false
	for c := range classes {
		l := &g.classes[c]
		if below || l.waiting.len == 0 || !g.admits(c) {
			continue
		}
		below = g.belowShare(c)
		if below || !found || g.start(c) < g.start(best) {
			best, found = c, true
		}
	}
	if !found {
		return best, false
	}
	if !below {
		g.turn = g.start(best)
	}
	g.classes[best].turn = min(g.start(best)+1/best.share(), g.turn+maxLead/best.share())
	return best, true
}

// start returns the virtual start time of a class's next turn. It follows the previous turn, but an
// idle class does not accumulate credit.
func (g *Admission) start(c Class) float64 { return max(g.turn, g.classes[c].turn) }

// slotWaiter is a request in the queue of its class.
type slotWaiter struct {
	class   Class
	granted chan struct{} // closed when a waiting request gets its slot
	since   time.Time     // when it started to wait

	prev, next *slotWaiter
}

// queue is a FIFO list that supports removal from any position.
type queue struct {
	head, tail *slotWaiter
	len        int
}

func (q *queue) push(t *slotWaiter) {
	t.prev = q.tail
	if q.tail == nil {
		q.head = t
	} else {
		q.tail.next = t
	}
	q.tail = t
	q.len++
}

func (q *queue) pop() *slotWaiter {
	t := q.head
	q.remove(t)
	return t
}

func (q *queue) remove(t *slotWaiter) {
	if t.prev == nil {
		q.head = t.next
	} else {
		t.prev.next = t.next
	}
	if t.next == nil {
		q.tail = t.prev
	} else {
		t.next.prev = t.prev
	}
	t.prev, t.next = nil, nil
	q.len--
}

// timeoutSteps is the number of intervals into which MaxWait is divided. Requests that start
// waiting in the same interval time out together.
const timeoutSteps = 100

// sharedTimeout is one timer for many requests. A timer per request would almost never fire, and
// would be the largest allocation in handling a single message.
type sharedTimeout struct {
	mu      sync.Mutex // protects the fields below; never held with Admission.mu
	started time.Time  // when the timer of expired was started
	expired chan struct{}
}

// Timeout returns a channel that is closed after MaxWait, or up to 1 % earlier. Callers of Enter
// use it to time out their waiting requests.
func (g *Admission) Timeout() <-chan struct{} {
	p := &g.timeout
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.expired == nil || time.Since(p.started) >= g.cfg.MaxWait/timeoutSteps {
		expired := make(chan struct{})
		time.AfterFunc(g.cfg.MaxWait, func() { close(expired) })
		p.started, p.expired = time.Now(), expired
	}
	return p.expired
}
