package timerpoll

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
)

const (
	// ProbeEvery is the interval of the query for the next timer, and how far ahead it looks. A
	// timer that another broker schedules with a shorter delay may fire before any probe sees it.
	// The regular poll then finds its message within a second.
	ProbeEvery = 250 * time.Millisecond
	// RetryAfter is the pause after a failed probe or poll.
	RetryAfter = time.Second
	// PollEvery is the shortest interval between two polls.
	PollEvery = 50 * time.Millisecond
	// Share limits polls to 1/Share of the elapsed time. Their processor time is lower still.
	Share = 10
	// Reserve is the burst by which polls may exceed their share, so that an occasional slow poll
	// does not delay the next ones.
	Reserve = 500 * time.Millisecond
	// PollFor is how long polling continues after a timer is due: one second for a sleeping sweeper
	// to wake, and one to fire it. Probes cannot see the timer while a sweeper has claimed it. If
	// it is still due afterwards, the next probe finds it again.
	PollFor = 2 * time.Second
	// timeout limits each probe and each poll.
	timeout = 5 * time.Second

	never = time.Duration(1<<63 - 1)
)

// Store finds the next due timer.
type Store interface {
	TimersDue(ctx context.Context, shards []int16, limit int) (store.TimersDue, error)
}

// Deps holds the dependencies of the poller.
type Deps struct {
	Store Store
	// Linked reports whether a sweeper sends hints to this broker. nil means that none does.
	Linked func() bool
	// Waiting returns the number of parked pops.
	Waiting func() int
	// Polls are the poll functions. Each finds recently written messages and wakes the pops for
	// them.
	Polls []func(ctx context.Context) error
	// FirstParked signals that a pop began to wait while no other did.
	FirstParked <-chan struct{}
	Meter       metric.Meter
	Logger      *slog.Logger
}

// Poller is the timer poller. It is safe for concurrent use.
type Poller struct {
	deps    Deps
	metrics *metrics
	start   time.Time
	kicked  chan struct{}
	until   atomic.Int64 // end of the polling period, in nanoseconds since start

	// Only Run uses these.
	budget    *rate.Limiter // time available for polls, in microseconds
	nextProbe time.Duration // time of the next probe, since start
	nextPoll  time.Duration // time of the next poll, since start
}

// New builds a poller. It fails only when an instrument cannot be created.
func New(deps Deps) (*Poller, error) {
	l := &Poller{
		deps: deps, start: time.Now(), kicked: make(chan struct{}, 1),
		budget: rate.NewLimiter(rate.Limit(time.Second/time.Microsecond/Share), int(Reserve/time.Microsecond)),
	}
	var err error
	if l.metrics, err = newMetrics(deps.Meter); err != nil {
		return nil, fmt.Errorf("create timer poller metrics: %w", err)
	}
	return l, nil
}

func (l *Poller) now() time.Duration { return time.Since(l.start) }

// Due records that this broker scheduled a timer that is due after the duration in. It does not
// lock or allocate.
func (l *Poller) Due(in time.Duration) {
	if in <= ProbeEvery { // a probe finds later timers in time
		l.expect(in)
	}
}

// expect extends the polling period to cover a timer that is due after the duration in.
func (l *Poller) expect(in time.Duration) {
	now := int64(l.now())
	until := now + int64(max(in, 0)+PollFor)
	for {
		was := l.until.Load()
		if was >= until {
			return
		}
		if l.until.CompareAndSwap(was, until) {
			if was <= now {
				l.kick()
			}
			return
		}
	}
}

func (l *Poller) kick() {
	select {
	case l.kicked <- struct{}{}:
	default:
	}
}

// Run probes and polls until ctx ends.
func (l *Poller) Run(ctx context.Context) error {
	t := time.NewTimer(never)
	defer t.Stop()
	for {
		t.Reset(l.runOnce(ctx))
		select {
		case <-ctx.Done():
			return nil
		case <-l.kicked:
		case <-l.deps.FirstParked:
		case <-t.C:
		}
	}
}

// runOnce runs the probe and the poll if they are due, and returns how long to sleep.
func (l *Poller) runOnce(ctx context.Context) time.Duration {
	switch {
	case l.deps.Waiting() == 0:
		return never // FirstParked ends the sleep
	case l.deps.Linked != nil && l.deps.Linked():
		return ProbeEvery
	}
	if l.now() >= l.nextProbe {
		l.nextProbe = l.now() + l.probe(ctx)
	}
	next := l.nextProbe
	if l.now() < time.Duration(l.until.Load()) {
		if l.now() >= l.nextPoll {
			l.nextPoll = l.poll(ctx)
		}
		next = min(next, l.nextPoll)
	}
	return max(next-l.now(), time.Millisecond)
}

// probe checks whether a timer is due soon, and returns the pause until the next probe.
func (l *Poller) probe(ctx context.Context) time.Duration {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	due, err := l.deps.Store.TimersDue(ctx, store.Shards(0), 1)
	l.metrics.probed(ctx, err)
	if err != nil {
		// The regular polls already warn about an unreachable database.
		l.deps.Logger.DebugContext(ctx, "probe for the next timer failed", logging.Err(err))
		return RetryAfter
	}
	if due.Next != nil && *due.Next <= ProbeEvery {
		l.expect(*due.Next)
	}
	return ProbeEvery
}

// poll calls all poll functions, and returns the time of the next poll.
func (l *Poller) poll(ctx context.Context) (next time.Duration) {
	began := l.now()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var errs []error
	for _, poll := range l.deps.Polls {
		errs = append(errs, poll(ctx))
	}
	err := errors.Join(errs...)
	l.metrics.polled(ctx, err)
	if err != nil {
		l.deps.Logger.DebugContext(ctx, "poll for timer messages failed", logging.Err(err))
		return l.now() + RetryAfter
	}
	now := time.Now()
	cost := min(l.now()-began, Reserve)
	return max(began+PollEvery, l.now()+l.budget.ReserveN(now, int(cost/time.Microsecond)).DelayFrom(now))
}
