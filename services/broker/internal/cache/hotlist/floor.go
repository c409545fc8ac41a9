package hotlist

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/pkg/logging"
)

// Run does the list's work in the background until ctx ends.
func (l *List) Run(ctx context.Context) error {
	if l == nil {
		<-ctx.Done()
		return nil
	}
	var g errgroup.Group
	for _, loop := range []func(context.Context){l.pulses, l.floors, l.watches, l.sweeps} {
		g.Go(func() error { loop(ctx); return nil })
	}
	return g.Wait()
}

// every runs a piece of work at intervals, or when kicked, until ctx ends. The work
// returns a shorter pause, or 0.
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

func (l *List) floors(ctx context.Context) {
	reported := l.now()
	every(ctx, FloorTick, l.floor, func(ctx context.Context) time.Duration {
		next := l.lay(ctx)
		if now := l.now(); now-reported >= int64(reportEvery) {
			l.report(ctx)
			reported = now
		}
		return next
	})
}

// lay reads settings and walks the rings that are due, and returns when the next
// one is owed a walk.
func (l *List) lay(ctx context.Context) (next time.Duration) {
	err := l.refreshAll(ctx)
	now := l.now()
	var due []*ring
	for _, r := range l.rings() {
		if r.attended(now) && r.walk.due(l.cfg.Reseed) <= now {
			due = append(due, r)
		}
	}
	slices.SortFunc(due, func(a, b *ring) int { return cmp.Compare(a.walk.due(l.cfg.Reseed), b.walk.due(l.cfg.Reseed)) })
	var g errgroup.Group
	g.SetLimit(walkers)
	errs := make([]error, len(due))
	for i, r := range due {
		if ctx.Err() != nil {
			break
		}
		g.Go(func() error { errs[i] = r.reseed(ctx); return nil })
	}
	_ = g.Wait() // the errors are in errs
	l.complain(ctx, err, errs)
	return l.nextOwed()
}

// complain logs what failed, once a round.
func (l *List) complain(ctx context.Context, err error, errs []error) {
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

// nextOwed is the pause until the first ring that owes a walk may have it.
func (l *List) nextOwed() time.Duration {
	now, next := l.now(), int64(math.MaxInt64)
	for _, r := range l.rings() {
		if r.attended(now) {
			next = min(next, r.walk.due(l.cfg.Reseed))
		}
	}
	if next == math.MaxInt64 {
		return 0
	}
	return max(time.Millisecond, time.Duration(next-now))
}
