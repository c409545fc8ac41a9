package timers

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/sweeper/internal/kv"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

// onceRows limits the timers that Once claims, so that it ends even if timers keep becoming due.
const onceRows = 10_000_000

// Run runs passes until ctx ends. It then finishes the fire in progress and releases its other
// claimed timers. Errors do not stop it.
func (s *Sweeper) Run(ctx context.Context) error {
	s.switches.refreshOrLog(ctx)
	var background sync.WaitGroup
	background.Go(func() { s.switches.run(ctx) })
	for ctx.Err() == nil {
		report, r := s.pass(ctx)
		s.metrics.passTook(ctx, time.Since(report.Began))
		s.keys.StartDue(ctx, kv.Pass{Shards: sharding.From(s.first), Shed: s.pressure.sheds(), Empty: r.empty()})
		s.pause(ctx, r)
	}
	s.summary.flush(ctx, s.log)
	background.Wait()
	s.keys.Wait()
	return nil
}

// pass probes and drains.
func (s *Sweeper) pass(ctx context.Context) (Report, outcome) {
	report := Report{Began: time.Now()}
	s.first = (s.first + 1) % sharding.Count
	due, err := s.probe(ctx)
	if err != nil {
		return report, s.probeFailed(ctx, err)
	}
	report.Due, report.DueCapped, report.Late, report.FireOff = due.Due, due.Capped, due.Late, !s.switches.fire()
	if due.Due == 0 {
		s.pressure.observe(false, false, 0)
		return report, outcome{next: due.Next, pressure: s.pressure.level}
	}
	if report.FireOff {
		return report, outcome{off: true, pressure: s.pressure.level}
	}
	d := s.timedDrain(ctx)
	s.pressure.observe(d.failed, d.capped(), due.Late)
	report.add(d.sum)
	report.Elapsed = time.Since(report.Began)
	s.logPass(ctx, report)
	return report, s.drainOutcome(d)
}

// drainOutcome summarizes a drain for the sleep that follows. A drain that claimed nothing, or
// found all its timers stale, was competing with another sweeper.
func (s *Sweeper) drainOutcome(d *drain) outcome {
	r := outcome{pressure: s.pressure.level, work: d.failed || d.taken > 0 && d.sum.Stale < d.taken}
	if !r.work {
		r.emptyClaim = true
		r.jitter = emptyClaimMin + rand.N(emptyClaimMax-emptyClaimMin+1)
	}
	return r
}

// probe reads how many timers are due, and when the next one is.
func (s *Sweeper) probe(ctx context.Context) (Due, error) {
	s.hints.wakeup.probing()
	if err := s.resume(ctx); err != nil {
		return Due{}, err
	}
	due, err := s.db.TimersDue(ctx, sharding.From(s.first), dueCap)
	if err != nil {
		return due, err
	}
	s.hints.wakeup.probed(due.Now)
	s.metrics.probed(ctx, due)
	s.lateTracker.observe(due.Late)
	return due, nil
}

// probeFailed records a failed probe and returns the outcome of its pass.
func (s *Sweeper) probeFailed(ctx context.Context, err error) outcome {
	s.pressure.observe(true, false, 0)
	if ctx.Err() == nil {
		s.logFailure(ctx, "timer probe failed", nil, err)
	}
	return outcome{work: true, pressure: s.pressure.level}
}

func (s *Sweeper) timedDrain(ctx context.Context) *drain {
	ctx, span := s.tracer.Start(ctx, "timers drain")
	d := s.drain(ctx)
	endDrain(span, d)
	s.totals.add(d.sum)
	return d
}

// pause sleeps until the next pass. A hint or due key maintenance ends the sleep early.
func (s *Sweeper) pause(ctx context.Context, r outcome) {
	s.metrics.slept(ctx, r)
	now := time.Now()
	defer func() { s.metrics.lastSleep.Store(int64(time.Since(now))) }()
	wake, least := now.Add(s.cfg.sleep(r)), now.Add(s.cfg.minSleep(r))
	if at, ok := s.keys.Next(); ok && at.Before(wake) && !r.emptyClaim {
		wake = at
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		timer.Reset(time.Until(s.hints.wakeup.until(wake, least)))
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
			return
		case <-s.hints.wakeup.changed:
		}
	}
}

// Once fires the timers that are due, measures usage and prunes keys. The report is valid even if
// there is an error.
func (s *Sweeper) Once(ctx context.Context) (Report, error) {
	began := time.Now()
	report, err := s.drainAll(ctx)
	kept, err2 := s.keys.Once(ctx, sharding.From(s.first))
	report.Began = began
	report.Pruned, report.Unpruned, report.UnprunedCapped = kept.Expired.Deleted, kept.Expired.Unpruned, kept.Expired.Capped
	report.ExpiryLag, report.Tenants, report.Sampled = kept.Expired.Lag, len(kept.Usage.Tenants), kept.Usage.Sampled
	report.Elapsed = time.Since(began)
	return report, errors.Join(err, err2)
}

// drainAll runs passes until one delivers nothing.
func (s *Sweeper) drainAll(ctx context.Context) (sum Report, err error) {
	if err := s.switches.refresh(ctx); err != nil {
		return sum, err
	}
	for first := true; sum.Claimed < onceRows && ctx.Err() == nil; first = false {
		due, err := s.probe(ctx)
		if err != nil {
			return sum, err
		}
		if first {
			sum.Due, sum.DueCapped, sum.Late, sum.FireOff = due.Due, due.Capped, due.Late, !s.switches.fire()
		}
		if due.Due == 0 || sum.FireOff {
			return sum, nil
		}
		d := s.timedDrain(ctx)
		sum.add(d.sum)
		if d.failed || d.sum.Fired+d.sum.DeadLettered == 0 {
			return sum, d.lastErr
		}
	}
	return sum, ctx.Err()
}

// logPass logs a pass at debug level and adds it to the periodic summary.
func (s *Sweeper) logPass(ctx context.Context, r Report) {
	s.log.DebugContext(ctx, "timers were due", slog.Int(logging.KeyDue, r.Due), slog.Duration(logging.KeyLate, r.Late), slog.Int(logging.KeyClaimed, r.Claimed),
		slog.Int(logging.KeyFired, r.Fired), slog.Int(logging.KeySegments, r.Segments), slog.Int(logging.KeyStale, r.Stale), slog.Int(logging.KeyFailed, r.Failed),
		slog.Duration(logging.KeyElapsed, r.Elapsed))
	s.summary.add(ctx, s.log, r)
}

// summary accumulates the totals for the periodic log line.
type summary struct {
	sum        Report
	lastLogged time.Time
}

func (m *summary) add(ctx context.Context, log *slog.Logger, r Report) {
	m.sum.add(r)
	m.sum.Late = max(m.sum.Late, r.Late)
	if time.Since(m.lastLogged) >= summaryEvery {
		m.flush(ctx, log)
	}
}

func (m *summary) flush(ctx context.Context, log *slog.Logger) {
	if m.sum.Claimed == 0 {
		return
	}
	log.InfoContext(ctx, "timers were fired", slog.Int(logging.KeyFired, m.sum.Fired), slog.Int(logging.KeyStale, m.sum.Stale),
		slog.Int(logging.KeyFailed, m.sum.Failed), slog.Int(logging.KeyDeadLettered, m.sum.DeadLettered), slog.Duration(logging.KeyLatest, m.sum.Late))
	m.sum, m.lastLogged = Report{}, time.Now()
}
