package webhooks

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/google/uuid"
)

// reports returns the revisions that are running, and what the database does not know yet about the runners.
func (s *Service) reports() (running []uuid.UUID, reports []Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, r := range s.runners {
		report, changed := r.status.report(id, s.deps.Keys.Current())
		if changed {
			reports = append(reports, report)
		}
		if !report.Stopped {
			running = append(running, r.revision)
		}
	}
	return running, reports
}

// assign starts, changes and stops runners as the database has decided. A runner stays in s.runners until it
// has stopped, so a webhook never has two.
func (s *Service) assign(ctx context.Context, a *Assignment, takes bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range a.Reported {
		if stopped := s.runners[id].status.stored(); stopped {
			delete(s.runners, id)
		}
	}
	held := make(map[uuid.UUID]bool, len(a.Held))
	for _, id := range a.Held {
		held[id] = true
	}
	for id, r := range s.runners {
		switch {
		case held[id]:
		case r.status.read().stopped:
			delete(s.runners, id)
		default: // it was deleted, or its tenant suspended
			r.stop(0)
		}
	}
	for i := range a.Changed {
		w := &a.Changed[i]
		if r := s.runners[w.ID]; r != nil {
			r.configure(ctx, &w.Webhook)
		} else if takes && !s.lease.ended() {
			s.start(context.WithoutCancel(ctx), w)
		}
	}
	s.stopAbove(a.Share)
	s.limitMemory()
}

func (s *Service) start(ctx context.Context, w *AssignedWebhook) {
	r, leaseEnded := newRunner(s, w), s.lease.done
	ctx, r.cancel = context.WithCancel(ctx)
	r.configure(ctx, &w.Webhook)
	s.runners[w.ID] = r
	s.running.Go(func() {
		if r.run(ctx, leaseEnded); !r.displaced.Load() {
			s.Kick()
		}
	})
}

// stopAbove stops the runners beyond a share. It prefers those without requests under way, which can move
// without a duplicate. The caller holds s.mu.
func (s *Service) stopAbove(share int) {
	if len(s.runners) <= share {
		return
	}
	var active []*runner
	inFlight := map[*runner]int{}
	for _, r := range s.runners {
		if !r.stopping.Load() {
			active, inFlight[r] = append(active, r), r.status.read().InFlight
		}
	}
	slices.SortFunc(active, func(a, b *runner) int { return cmp.Compare(inFlight[a], inFlight[b]) })
	for _, r := range active[:max(len(active)-share, 0)] {
		r.stop(s.moveGrace())
	}
}

// moveGrace is how long requests may go on when their webhook leaves this broker. A move gets as long as a stop.
func (s *Service) moveGrace() time.Duration {
	return s.deps.Config.Server.ShutdownTimeout - s.stopReserve()
}

// limitMemory charges what webhooks take besides their messages, and stops the runners that exceed the limit. The
// database hands those out again after the ones that have waited longer, so they take turns. The caller holds s.mu.
func (s *Service) limitMemory() {
	var all []resident
	total, inFlight := s.directory.Load().bytes, int64(0)
	for _, r := range s.runners {
		size := r.idleBytes()
		total, inFlight = total+size, inFlight+int64(r.status.read().InFlight)
		if !r.stopping.Load() {
			all = append(all, resident{runner: r, bytes: size})
		}
	}
	s.memory.setOverhead(total + max(s.deps.Sender.connections.open.Load()-inFlight, 0)*requestBytes)
	// The names must not keep every webhook from running.
	limit := max(s.memory.forRunners-s.directory.Load().bytes, s.memory.forRunners/2)
	for _, r := range beyondLimit(all, limit) {
		r.displaced.Store(true)
		r.stop(s.moveGrace())
	}
}
