package staging

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/sweeper/internal/phases"
	"github.com/queenmq/queen/services/sweeper/internal/sharding"
)

const (
	// busyPoll is the time between probes while messages keep coming, and so most of their delay.
	busyPoll = 20 * time.Millisecond
	// idlePoll is the time between probes after a quiet spell, and so most of the delay of a message that ends it.
	idlePoll = 100 * time.Millisecond
	// maxPoll is the longest time between probes. It is also the shortest interval of a schedule.
	maxPoll = time.Second
	// busyFor is how long busyPoll applies after the last message.
	busyFor = 5 * time.Second
	// probeShare limits probes to this fraction of the time. They slow down while an open transaction
	// keeps deleted rows from being vacuumed.
	probeShare = 4
	// onceRows limits the rows that Once moves, so that it ends even if messages keep coming.
	onceRows = 10_000_000
)

// Run runs passes until ctx ends. It then finishes the statement that is storing messages, so that
// they are announced. Errors do not stop it.
func (m *Mover) Run(ctx context.Context) error {
	for failures := 0; ctx.Err() == nil; {
		c := m.pass(ctx, new(Report))
		if c.err != nil {
			m.failed(ctx, c.err)
		}
		if c.aborted {
			c.wake = time.Now().Add(lifecycle.Backoff(failures, lifecycle.LoopBackoffMin, maxPoll))
			failures++
		} else {
			failures = 0
		}
		if c.aborted || !c.more {
			lifecycle.Sleep(ctx, time.Until(c.wake))
		}
	}
	return nil
}

// Once runs passes until none has work left. The report is valid even if there is an error.
func (m *Mover) Once(ctx context.Context) (r Report, err error) {
	for r.settled() < onceRows && ctx.Err() == nil {
		if c := m.pass(ctx, &r); c.err != nil || !c.more {
			return r, c.err
		}
	}
	return r, ctx.Err()
}

// outcome tells the loop how to go on after a pass.
type outcome struct {
	more    bool      // work is left
	wake    time.Time // otherwise, when the next pass is due
	err     error
	aborted bool // the probe or the move failed as a whole
}

// by brings the next pass forward.
func (o *outcome) by(at time.Time) {
	if at.Before(o.wake) {
		o.wake = at
	}
}

// pass probes and does one step of each kind of work that is due. It adds the counts to r.
func (m *Mover) pass(ctx context.Context, r *Report) outcome {
	began := time.Now()
	m.metrics.probes.Add(ctx, 1)
	work, err := m.db.StagedProbe(ctx)
	if err != nil {
		return outcome{err: err, aborted: true}
	}
	probed := time.Now()
	after := func(least time.Duration) time.Time {
		return began.Add(min(max(least, m.poll, probeShare*probed.Sub(began)), maxPoll))
	}
	o := outcome{wake: after(idlePoll)}
	scheduled := 0
	o.step(ctx, probed, work.Schedule, &m.schedules, func(ctx context.Context) (int, error) {
		fired, postponed, err := m.FireDue(ctx)
		scheduled = fired
		return fired + postponed, err // postponing is progress too: other schedules are due behind those
	})
	promoted := o.step(ctx, probed, work.Delayed, &m.promotion, m.promote)
	r.Scheduled, r.Promoted = r.Scheduled+scheduled, r.Promoted+promoted

	ready := work.Shards
	if scheduled+promoted > 0 {
		ready = sharding.From(0)
	}
	before := r.settled()
	more, err := m.moveBatches(ctx, ready, r)
	o.more, o.err, o.aborted = o.more || more, errors.Join(o.err, err), err != nil
	r.Postponed = m.shards.postponed()
	m.metrics.postponed.Store(int64(r.Postponed))
	if n := r.settled() - before; n > 0 {
		m.Phases.Rows(ctx, phases.Move, n)
		m.Phases.Took(phases.Move, time.Since(began))
		if len(work.Shards) > 0 { // the probe predicts schedules and delayed rows, so they need no polling
			m.lastSent = time.Now()
		}
	}

	poll := after(0)
	if at, ok := m.shards.nextRetry(began); time.Since(m.lastSent) < busyFor || ok && at.Before(poll) {
		o.by(poll)
	} else if ok {
		o.by(at)
	}
	return o
}

// step calls do if its work is due, and returns its count. Otherwise it sets the time of the next
// pass. Due work on which do makes no progress, because another sweeper has it or it keeps failing, is
// tried again with backoff.
func (o *outcome) step(ctx context.Context, now time.Time, in *time.Duration, b *backoff, do func(context.Context) (int, error)) int {
	if in == nil || *in > 0 {
		*b = backoff{}
		if in != nil {
			o.by(now.Add(*in))
		}
		return 0
	}
	if !now.Before(b.until) {
		n, err := do(ctx)
		o.err = errors.Join(o.err, err)
		if n > 0 {
			*b, o.more = backoff{}, true
			return n
		}
		b.fail(time.Now())
	}
	o.by(b.until)
	return 0
}

func (m *Mover) promote(ctx context.Context) (int, error) {
	n, err := m.db.StagedPromote(ctx, m.limit)
	if sqlcall.Locked(err) { // another sweeper is promoting the same rows
		return 0, nil
	}
	return n, err
}
