package spool

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

const (
	// slowCall is how long a push or a round may take before a test write checks the database.
	slowCall = 400 * time.Millisecond
	// testTimeout is how long a test write may take before the database counts as away.
	testTimeout = 2 * time.Second
	// watchInterval is the time between two checks for slow calls, and the least time between two
	// test writes.
	watchInterval = 100 * time.Millisecond
	// shortPeriod is the length below which a period doubles the pause between test writes, up to
	// maxTestPause. A full database may commit a test write and still reject every push.
	shortPeriod  = time.Second
	maxTestPause = 3 * time.Second
)

var errNoCommit = errors.New("a test write did not commit within " + testTimeout.String())

// period is a time during which pushes go to the database.
type period struct {
	ctx   context.Context // ends when an outage begins
	end   context.CancelCauseFunc
	began time.Time
}

func newPeriod() *period {
	p := &period{began: time.Now()}
	p.ctx, p.end = context.WithCancelCause(context.Background())
	return p
}

// withValues is a context that also has the values of another one.
type withValues struct {
	context.Context
	values context.Context
}

// Value implements context.Context.
func (c withValues) Value(key any) any {
	if v := c.Context.Value(key); v != nil {
		return v
	}
	return c.values.Value(key)
}

// Away reports whether the spool has found that the database cannot store messages.
func (s *Spool) Away() bool { return s != nil && s.period.Load().ctx.Err() != nil }

// BeginOutage sends pushes to disk until Run has found that the database commits.
func (s *Spool) BeginOutage(ctx context.Context, cause error) {
	s.beginOutage(ctx, s.period.Load(), cause)
}

// beginOutage ends a period, and with it all its pushes.
func (s *Spool) beginOutage(ctx context.Context, p *period, cause error) {
	s.mu.Lock()
	first := p.ctx.Err() == nil
	p.end(pgdb.ErrAbandoned)
	s.signal()
	s.mu.Unlock()
	if first {
		s.Counters.DatabaseFailed()
		s.Logger.WarnContext(ctx, "spool: entering buffered mode (degraded durability)", logging.Err(cause))
	}
}

// endOutage begins the period after p. It does nothing while the fuser still has pushes of p,
// because those must not share a transaction with later ones.
func (s *Spool) endOutage(ctx context.Context, p *period) {
	s.mu.Lock()
	ended := s.direct == 0 && p.ctx.Err() != nil && s.period.CompareAndSwap(p, newPeriod())
	s.mu.Unlock()
	if ended {
		s.Logger.InfoContext(ctx, "spool: DB recovered", s.content()...)
	}
}

// provesOutage reports whether an error shows that the database is away. One lost connection or a
// busy pool does not.
func provesOutage(err error) bool {
	return errors.Is(err, pgdb.ErrStandbyWait) ||
		dbcall.Outage(err) && !sqlcall.Ambiguous(err) && !sqlcall.NotSent(err) && !errors.Is(err, pgdb.ErrExhausted) ||
		errors.Is(err, pgdb.ErrPool) && !errors.Is(err, pgdb.ErrExhausted)
}

// watch makes test writes during an outage, and while a call is slow.
func (s *Spool) watch(ctx context.Context) {
	var last *period // the newest one that has ended
	short := 0       // consecutive short periods
	for pause := watchInterval; lifecycle.Sleep(ctx, pause); {
		switch p := s.period.Load(); {
		case p.ctx.Err() == nil:
			if pause = watchInterval; s.slow() {
				s.test(ctx)
			}
		case p != last:
			if last, short = p, short+1; time.Since(p.began) > shortPeriod {
				short = 0
			}
			pause = lifecycle.Backoff(short, watchInterval, maxTestPause)
		default:
			if s.test(ctx) {
				pause = watchInterval
			}
		}
	}
}

// slow reports whether a push or a round has been running for longer than slowCall.
func (s *Spool) slow() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if first := s.arrivals.Front(); first != nil && time.Since(arrivalOf(first).at) > slowCall {
		return true
	}
	return !s.roundFrom.IsZero() && time.Since(s.roundFrom) > slowCall
}

// limit returns a context that abandons its calls after testTimeout, or when ctx ends.
func limit(ctx context.Context) (context.Context, func()) {
	limited, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	abandon := func() { cancel(pgdb.ErrAbandoned) }
	unlink, timer := context.AfterFunc(ctx, abandon), time.AfterFunc(testTimeout, abandon)
	return limited, func() {
		timer.Stop()
		unlink()
		cancel(nil)
	}
}

// test makes a test write, begins or ends an outage by its result, and reports whether it committed.
func (s *Spool) test(ctx context.Context) bool {
	p := s.period.Load()
	away := p.ctx.Err() != nil
	limited, cancel := limit(ctx)
	defer cancel()
	err := s.Store.RevokeFence(limited, s.testFence)
	switch {
	case ctx.Err() != nil:
	case err == nil && away:
		s.endOutage(ctx, p)
	case err != nil && limited.Err() != nil:
		s.beginOutage(ctx, p, errNoCommit)
	case provesOutage(err):
		s.beginOutage(ctx, p, err)
	}
	return err == nil
}

// Watch is produce.FuserDeps.Watch for the fuser that a Spool wraps. It begins an outage if an attempt finds one.
func (s *Spool) Watch(ctx context.Context) func(err error) {
	p := s.period.Load()
	return func(err error) {
		if err != nil && provesOutage(err) {
			s.beginOutage(ctx, p, err)
		}
	}
}
