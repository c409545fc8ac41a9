package hotlist

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/services/broker/internal/cache/settings"
)

// deferral is what a queue's configuration means here. It is replaced, never
// changed.
type deferral struct {
	window, delay int64 // nanoseconds
	read          int64 // when it was read, 0: not at all or not trusted
	expires       int64 // when it has to be read again
	since         int64 // when the deferral came to be what it is
}

func nanoseconds(seconds int) int64 { return int64(seconds) * int64(time.Second) }

// defers says whether partitions may hold messages that are not to be seen yet.
func (o *deferral) defers() bool { return o.window > 0 || o.delay > 0 }

// windowed says whether the ring applies the window. Under a delay SQL does.
func (o *deferral) windowed() bool { return o.window > 0 && o.delay == 0 }

// trusted says whether SQL may be told that the window has been applied.
func (o *deferral) trusted(now int64) bool {
	return o.read != 0 && now-o.read < 3*int64(settings.MaxAgeDefault)
}

// clear is when a partition marked last at a time hides nothing any more.
func (o *deferral) clear(last int64) int64 {
	return max(last, o.since) + max(o.window, o.delay) + int64(ambiguity)
}

// distrust has the settings read again. Until then what waits goes on waiting, but
// SQL applies the window.
func (q *queue) distrust() {
	q.list.deps.Settings.QueueChanged(q.tenant, q.queue, false)
	o := *q.options()
	o.read = 0
	q.config.Store(&o)
}

// apply takes over settings in the place of others. When the deferral is another
// one, what waits for the old one is looked at.
func (q *queue) apply(was, o *deferral) {
	if !q.config.CompareAndSwap(was, o) {
		return // changed while it was being read; it is due still
	}
	if was.window == o.window && was.delay == o.delay {
		return
	}
	for _, r := range q.appendRings(nil) {
		for i := range r.subs {
			s := &r.subs[i]
			s.mu.Lock()
			s.release(o.since)
			if !o.defers() {
				s.seen = vector[seen]{}
			}
			s.mu.Unlock()
		}
	}
	q.list.deps.Waker.Wake(q.tenant, q.queue, "")
}

// refresh reads the settings of a queue if they are old.
func (q *queue) refresh(ctx context.Context) error {
	l, was := q.list, q.options()
	now := l.now()
	if was.read != 0 && now < was.expires {
		return nil
	}
	s, err := l.deps.Settings.Get(ctx, q.tenant, q.queue)
	if err != nil {
		return err
	}
	o := &deferral{
		window: nanoseconds(s.WindowBuffer), delay: nanoseconds(s.DelayedProcessing),
		read: l.at(s.ReadAt), expires: l.at(s.Expires), since: was.since,
	}
	if o.window != was.window || o.delay != was.delay {
		o.since = now
	}
	q.apply(was, o)
	return nil
}

// refreshAll reads what is due of the queues that somebody pops.
func (l *List) refreshAll(ctx context.Context) error {
	var problems []error
	now := l.now()
	for _, q := range l.all() {
		for _, r := range q.appendRings(nil) {
			if r.attended(now) {
				if err := q.refresh(ctx); err != nil {
					problems = append(problems, err)
				}
				break
			}
		}
		if ctx.Err() != nil || len(problems) > 2 {
			break // the database is not well; the next round goes on
		}
	}
	return errors.Join(problems...)
}
