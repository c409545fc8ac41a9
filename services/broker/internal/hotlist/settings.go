package hotlist

import (
	"context"
	"errors"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// deferral holds the queue options that hide messages for a time. It is immutable.
type deferral struct {
	window, delay int64 // nanoseconds
	read          int64 // time of the read, or 0 if never read or invalidated
	expires       int64 // time at which it must be reloaded
	since         int64 // time at which window or delay last changed
	minPopWait    bool  // the queue has a minPopWaitTime
}

func nanoseconds(seconds int) int64 { return int64(seconds) * int64(time.Second) }

// defers reports whether the queue may hide messages.
func (o *deferral) defers() bool { return o.window > 0 || o.delay > 0 }

// windowed reports whether the ring applies the window. If the queue also has a delay, SQL does.
func (o *deferral) windowed() bool { return o.window > 0 && o.delay == 0 }

// trusted reports whether the settings are recent enough for SQL to skip the window.
func (o *deferral) trusted(now int64) bool {
	return o.read != 0 && now-o.read < 3*int64(queues.SettingsAgeDefault)
}

// visibleBy returns the time by which all messages are visible in a partition whose last signal
// came at last.
func (o *deferral) visibleBy(last int64) int64 {
	return max(last, o.since) + max(o.window, o.delay) + int64(visibilitySlack)
}

// HasMinPopWait reports whether a queue has a minPopWaitTime, which a pop that already waits may not have seen.
func (l *List) HasMinPopWait(tenant uuid.UUID, queue string) bool {
	q := l.queue(tenant, queue)
	return q != nil && q.options().minPopWait
}

// invalidateSettings forces a reload of the settings. Until then, parked slots stay parked and SQL
// applies the window.
func (q *queue) invalidateSettings() {
	q.list.deps.Settings.QueueChanged(q.tenant, q.queue, false)
	o := *q.options()
	o.read = 0
	q.config.Store(&o)
}

// apply replaces the settings was with o. If the deferral changed, the slots that were parked for
// the old one become ready.
func (q *queue) apply(was, o *deferral) {
	if !q.config.CompareAndSwap(was, o) {
		return // invalidated during the read, so another reload is due
	}
	if was.window == o.window && was.delay == o.delay {
		return
	}
	for _, r := range q.appendRings(nil) {
		s := &r.set
		s.mu.Lock()
		s.release(o.since)
		if !o.defers() {
			s.signalTimes = vector[signalTimes]{}
		}
		s.mu.Unlock()
	}
	q.list.deps.Waker.Wake(q.tenant, q.queue, "")
}

// setFairness divides the rings into shares anew if the options for that have changed.
func (q *queue) setFairness(f queues.Fairness) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if f.Equal(q.fairness) {
		return
	}
	q.fairness = f
	for _, r := range q.rings {
		r.set.mu.Lock()
		r.set.setFairness(f)
		r.set.mu.Unlock()
	}
}

// refresh reloads the settings of a queue if they have expired.
func (q *queue) refresh(ctx context.Context) error {
	l, was := q.list, q.options()
	now := l.now()
	if was.read != 0 && now < was.expires {
		return nil
	}
	s, err := l.deps.Settings.Get(sqlcall.Admitting(ctx, l.admit), q.tenant, q.queue)
	if err != nil {
		return err
	}
	o := &deferral{
		window: nanoseconds(s.WindowBuffer), delay: nanoseconds(s.DelayedProcessing),
		read: l.at(s.ReadAt), expires: l.at(s.Expires), since: was.since, minPopWait: s.MinPopWaitMillis > 0,
	}
	if o.window != was.window || o.delay != was.delay {
		o.since = now
	}
	q.setFairness(s.Fairness)
	q.apply(was, o)
	return nil
}

// refreshAll reloads the expired settings of all queues with an active ring.
func (l *List) refreshAll(ctx context.Context) error {
	var problems []error
	now := l.now()
	for _, q := range l.all() {
		for _, r := range q.appendRings(nil) {
			if r.active(now) {
				if err := q.refresh(ctx); err != nil {
					problems = append(problems, err)
				}
				break
			}
		}
		if ctx.Err() != nil || len(problems) > 2 {
			break // the database is failing; leave the rest to the next round
		}
	}
	return errors.Join(problems...)
}
