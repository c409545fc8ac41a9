package spool

import (
	"container/list"
	"context"
	"errors"
	"io/fs"
	"iter"
	"log/slog"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/features/spool/disk"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// maxThrottle is the longest that a push waits for the drain before it goes to disk.
const maxThrottle = time.Second

// Writer is a produce.Writer that sends each request to the database or to disk.
type Writer struct {
	*Spool
	router *produce.Router
}

// Wrap returns the Writer around a router whose fuser writes to WatchedStore.
func (s *Spool) Wrap(router *produce.Router) produce.Writer { return Writer{s, router} }

// arrival is a push that may still go to disk.
type arrival struct {
	at     time.Time
	period *period       // nil unless it goes to the fuser first
	first  chan struct{} // if not nil, closed when it becomes the oldest
}

func arrivalOf(e *list.Element) *arrival {
	a, _ := e.Value.(*arrival)
	return a
}

// Push implements produce.Writer.
func (w Writer) Push(ctx context.Context, parts []produce.Part) {
	e := w.arrive(parts)
	a := arrivalOf(e)
	var repeats []repeat
	if a.period == nil {
		repeats = w.markRepeats(ctx, parts)
	} else {
		w.router.PushUntil(withValues{a.period.ctx, ctx}, parts)
		left := w.takeBack(ctx, a.period, parts)
		w.mu.Lock()
		if w.direct--; !left {
			w.leave(e)
			w.mu.Unlock()
			return
		}
		w.mu.Unlock()
	}
	secret := w.findSecret(ctx, parts, a.period == nil && !w.Away())
	w.awaitTurn(e)
	w.write(ctx, e, parts, secret)
	failRepeats(repeats)
}

// write gives the pending messages their outcome by writing them to disk, and removes their arrival.
func (s *Spool) write(ctx context.Context, e *list.Element, parts []produce.Part, secret []bool) {
	s.writing.RLock()
	defer s.writing.RUnlock()
	for i := range parts {
		if err := s.Suspensions.Known(parts[i].Tenant); err != nil {
			failPending(&parts[i], err)
		} else if s.stopped {
			failPending(&parts[i], writeError("the broker has stopped"))
		}
	}
	write := s.log.Load().Append(pending(parts, secret, arrivalOf(e).at))
	s.mu.Lock()
	s.leave(e)
	s.mu.Unlock()
	s.settle(ctx, parts, write.Wait())
}

func failPending(p *produce.Part, err error) {
	for i := range p.Messages {
		if m := &p.Messages[i]; m.Outcome == produce.Pending {
			m.Outcome, m.Err = produce.Failed, err
		}
	}
}

// Direct runs a push that must not be spooled, unless the database is away. The context that it passes
// on ends only with an outage. s may be nil.
func (s *Spool) Direct(ctx context.Context, write func(context.Context)) bool {
	if s == nil {
		write(context.WithoutCancel(ctx))
		return true
	}
	s.mu.Lock()
	p := s.period.Load()
	if p.ctx.Err() != nil {
		s.mu.Unlock()
		return false
	}
	s.direct++
	s.mu.Unlock()
	write(withValues{p.ctx, ctx})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.direct--
	return true
}

// arrive decides where a push goes, and adds it to the arrivals. A push that must go behind spooled
// messages waits for the drain first. The spool thus shrinks under any load, and the last round
// finds nothing behind it.
func (s *Spool) arrive(parts []produce.Part) *list.Element {
	var timeout <-chan time.Time
	for late := false; ; {
		behind, held := s.hasUndrained(parts), s.Modes.PushMaintenance()
		s.mu.Lock()
		a, p := &arrival{at: time.Now()}, s.period.Load()
		switch {
		case held || p.ctx.Err() != nil:
		case !behind:
			a.period = p
			s.direct++
		case s.stalled:
		case s.credit > 0 || late:
			for i := range parts {
				s.credit -= len(parts[i].Messages)
			}
		default:
			progress := s.progress
			s.mu.Unlock()
			if timeout == nil {
				timeout = time.After(maxThrottle)
			}
			if s.hasUndrained(parts) { // the drain may have signalled since the first check
				select {
				case <-progress:
				case <-timeout:
					late = true
				}
			}
			continue
		}
		e := s.arrivals.PushBack(a)
		s.mu.Unlock()
		return e
	}
}

// hasUndrained reports whether any of the partitions has spooled messages.
func (s *Spool) hasUndrained(parts []produce.Part) bool {
	log := s.log.Load()
	for i := range parts {
		if log.Holds(&parts[i].Key) {
			return true
		}
	}
	return false
}

// signal wakes the pushes that wait for the drain. The caller holds s.mu.
func (s *Spool) signal() {
	close(s.progress)
	s.progress = make(chan struct{})
}

// awaitTurn keeps the order of arrival when an outage begins: a push waits until the earlier ones
// have left the fuser and taken their place on disk. Otherwise it does not wait, because an earlier
// push may be blocked on a partition of its own.
func (s *Spool) awaitTurn(e *list.Element) {
	s.mu.Lock()
	if !s.Away() || s.arrivals.Front() == e {
		s.mu.Unlock()
		return
	}
	first := make(chan struct{})
	arrivalOf(e).first = first
	s.mu.Unlock()
	<-first
}

// leave removes an arrival. The caller holds s.mu.
func (s *Spool) leave(e *list.Element) {
	s.arrivals.Remove(e)
	if next := s.arrivals.Front(); next != nil {
		if a := arrivalOf(next); a.first != nil {
			close(a.first)
			a.first = nil
		}
	}
}

// takeBack makes the messages pending again that failed because of the database, and reports whether
// there are any. A message that may have been stored ends the period, because the database did not
// tell its outcome in time. One whose outcome nobody can tell any more stays failed.
func (s *Spool) takeBack(ctx context.Context, p *period, parts []produce.Part) (found bool) {
	for i := range parts {
		for n := range parts[i].Messages {
			m := &parts[i].Messages[n]
			if m.Outcome != produce.Failed || sqlcall.Suspended(m.Err) || errors.Is(m.Err, produce.ErrUndecided) {
				continue
			}
			away := p.ctx.Err() != nil
			if m.Unsure() && !away {
				s.beginOutage(ctx, p, m.Err)
			}
			if m.Unsure() || dbcall.Unavailable(m.Err) || away && errors.Is(m.Err, limits.ErrOverloaded) {
				m.Outcome, found = produce.Pending, true
			}
		}
	}
	return found
}

// pending yields the messages that have no outcome.
func pending(parts []produce.Part, secret []bool, at time.Time) iter.Seq[*disk.Message] {
	return func(yield func(*disk.Message) bool) {
		out := disk.Message{At: at}
		for i := range parts {
			out.Partition, out.Secret = parts[i].Key, secret[i]
			for n := range parts[i].Messages {
				m := &parts[i].Messages[n]
				if m.Outcome != produce.Pending {
					continue
				}
				out.Frame, out.Fence = m.Frame, m.Fence
				if !yield(&out) {
					return
				}
			}
		}
	}
}

// settle gives the pending messages the result of their write.
func (s *Spool) settle(ctx context.Context, parts []produce.Part, err error) {
	outcome, count := produce.Buffered, 0
	var plain, unsure error
	if err != nil {
		text := describe(err)
		outcome, plain, unsure = produce.Failed, writeError(text), writeError(text+"; the database may have stored the message all the same")
	}
	for i := range parts {
		for n := range parts[i].Messages {
			if m := &parts[i].Messages[n]; m.Outcome == produce.Pending {
				if m.Outcome, m.Err, count = outcome, plain, count+1; m.Unsure() {
					m.Err = unsure
				}
			}
		}
	}
	if err != nil {
		s.unwritten.Add(int64(count))
		s.writeLog.Do(func() {
			s.Logger.ErrorContext(ctx, "spool: messages could not be written", slog.Int(logging.KeyCount, count), logging.Err(err))
		})
	}
}

// describe returns the client's text for a failed write, which names no path.
func describe(err error) string {
	if errors.Is(err, disk.ErrFull) {
		return err.Error()
	}
	if file, ok := errors.AsType[*fs.PathError](err); ok {
		return "the spool cannot be written: " + file.Err.Error()
	}
	return "the spool cannot be written"
}

// writeError is the error of a message that is neither stored nor spooled.
type writeError string

// Error implements error.
func (e writeError) Error() string { return string(e) }

// Unwrap tells the push service that the request may be sent again later.
func (writeError) Unwrap() error { return produce.ErrUnavailable }
