package hotlist

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/logging"
)

// Run runs the list's background loops until ctx ends.
func (l *List) Run(ctx context.Context) error {
	var g errgroup.Group
	for _, loop := range []func(context.Context){l.timerLoop, l.rescanLoop, l.sweepLoop} {
		g.Go(func() error { loop(ctx); return nil })
	}
	return g.Wait()
}

// every calls work at each interval, or when kicked, until ctx ends. work may return a shorter
// pause before the next call, or 0 for the full interval.
func every(ctx context.Context, interval time.Duration, kicked <-chan struct{}, work func(context.Context) time.Duration) {
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-kicked:
		case <-timer.C:
		}
		pause := work(ctx)
		if pause <= 0 || pause > interval {
			pause = interval
		}
		timer.Reset(pause)
	}
}

func (l *List) rescanLoop(ctx context.Context) {
	reported := l.now()
	every(ctx, RescanTick, l.rescanKick, func(ctx context.Context) time.Duration {
		next := l.rescanDue(ctx)
		if now := l.now(); now-reported >= int64(reportEvery) {
			l.report(ctx)
			reported = now
		}
		return next
	})
}

// rescanDue reloads expired settings and rescans the rings that are due. It returns the time until
// the next rescan.
func (l *List) rescanDue(ctx context.Context) (next time.Duration) {
	err := l.refreshAll(ctx)
	now := l.now()
	var due []*ring
	for _, r := range l.rings() {
		if r.active(now) && r.rescan.due(l.cfg.Reseed) <= now {
			due = append(due, r)
		}
	}
	due = l.withoutDrained(ctx, due)
	slices.SortFunc(due, func(a, b *ring) int { return cmp.Compare(a.rescan.due(l.cfg.Reseed), b.rescan.due(l.cfg.Reseed)) })
	var g errgroup.Group
	g.SetLimit(maxRescans)
	errs := make([]error, len(due))
	for i, r := range due {
		if ctx.Err() != nil {
			break
		}
		g.Go(func() error { errs[i] = r.reseed(ctx); return nil })
	}
	_ = g.Wait() // the errors are in errs
	l.logFailures(ctx, err, errs)
	return l.nextRescan()
}

// logFailures logs one line for all failures of a round.
func (l *List) logFailures(ctx context.Context, err error, errs []error) {
	failures := 0
	for _, e := range errs {
		if e != nil {
			failures++
			if err == nil {
				err = e
			}
		}
	}
	if err == nil || ctx.Err() != nil {
		return
	}
	l.deps.Logger.WarnContext(ctx, "hot list could not read the database and will try again",
		slog.String(logging.KeyComponent, component), slog.Int(logging.KeyRings, failures), logging.Err(err))
}

// nextRescan returns the time until the earliest rescan of an active ring, or 0 if there is none.
func (l *List) nextRescan() time.Duration {
	now, next := l.now(), int64(math.MaxInt64)
	for _, r := range l.rings() {
		if r.active(now) {
			next = min(next, r.rescan.due(l.cfg.Reseed))
		}
	}
	if next == math.MaxInt64 {
		return 0
	}
	return max(time.Millisecond, time.Duration(next-now))
}
