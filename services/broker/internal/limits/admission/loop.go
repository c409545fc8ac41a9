package admission

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/queenmq/queen/pkg/logging"
)

// tickCounters holds what the gate records between two ticks.
type tickCounters struct {
	exhausted bool
	capped    [classes]bool
	done      [classes]int
	// times is a ring buffer of how long slots were held, excluding the class Maint.
	times [timesKept]time.Duration
	timed int
}

const timesKept = 256

// Run adapts the budget until ctx ends.
func (g *Gate) Run(ctx context.Context) error {
	ticker := time.NewTicker(g.cfg.Tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			g.tick(ctx)
		}
	}
}

// tick runs the controller on the last interval, and grants any slots that it added.
func (g *Gate) tick(ctx context.Context) {
	pops := g.samplePops()
	g.mu.Lock()
	s := g.takeSample(time.Now(), pops)
	made := g.controller.step(s)
	g.lastGroups = s.groups
	g.grantWaiting()
	g.mu.Unlock()
	if g.cfg.Trace == nil {
		return
	}
	for _, d := range made {
		g.cfg.Trace.LogAttrs(ctx, slog.LevelInfo, "admission", slog.String(logging.KeyDecision, d.what), slog.String(logging.KeyLane, d.class),
			slog.Int(logging.KeyFrom, d.from), slog.Int(logging.KeyTo, d.to), slog.Bool(logging.KeyExhausted, s.exhausted), slog.Duration(logging.KeyOldest, s.oldest),
			slog.Duration(logging.KeyCycle, s.groups.cycle), slog.Duration(logging.KeyCommitTime, s.commitTime),
			slog.Int(logging.KeyTrains, s.groups.count), slog.Int(logging.KeyCommits, s.groups.commits))
	}
}

// samplePops calls PopAge if the controller needs the result. It does not hold g.mu during the
// call, because the hot list takes its own locks.
func (g *Gate) samplePops() classSample {
	g.mu.Lock()
	needed := g.counters.capped[Pop] || g.controller.classes[Pop].probing
	g.mu.Unlock()
	if g.cfg.PopAge == nil || !needed {
		return classSample{}
	}
	age, depth := g.cfg.PopAge()
	return classSample{aged: true, age: age, depth: depth}
}

// takeSample summarizes the time since the previous tick, and resets the counters.
func (g *Gate) takeSample(now time.Time, pops classSample) sample {
	s := sample{groups: g.groups.take(), exhausted: g.counters.exhausted, oldest: g.oldest(now)}
	s.commitTime = g.counters.commitTime(s.groups.commits)
	s.classes[Pop] = pops
	for c := range s.classes {
		s.classes[c].capped, s.classes[c].done = g.counters.capped[c], g.counters.done[c]
	}
	g.counters = tickCounters{}
	return s
}

// outlierParts is the inverse of the fraction of transactions that may be stuck, for example on a
// lock, without the database counting as saturated.
const outlierParts = 8

// oldest returns the age of the oldest transaction, ignoring outliers and the class Maint.
func (g *Gate) oldest(now time.Time) time.Duration {
	skip := (g.live.len - g.classes[Maint].inUse) / outlierParts
	for t := g.live.head; t != nil; t = t.next {
		if t.class == Maint {
			continue
		}
		if skip--; skip < 0 {
			return now.Sub(t.since)
		}
	}
	return 0
}

// record adds the time for which one slot was held.
func (s *tickCounters) record(c Class, took time.Duration) {
	s.done[c]++
	if c != Maint {
		s.times[s.timed%timesKept] = took
		s.timed++
	}
}

// commitTime returns the 10th percentile of the transaction times, or 0 if there were too few
// commits. Slots that committed nothing are assumed to be the shortest ones, and are excluded.
func (s *tickCounters) commitTime(commits int) time.Duration {
	if commits < leastCommits {
		return 0
	}
	times := s.times[:min(s.timed, timesKept)]
	slices.Sort(times)
	if idle := s.timed - commits; idle > 0 {
		times = times[idle*len(times)/s.timed:]
	}
	if len(times) == 0 {
		return 0
	}
	return max(1, times[len(times)/10])
}
