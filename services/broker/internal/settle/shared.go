package settle

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// This file lets acks by hash share transactions, within a request and between requests, so that
// consumers whose messages all fail cause about as many commits as those that complete them.

// The limits of a shared transaction, which keeps its cursors locked until it ends.
const (
	sharedGroups = 256
	sharedItems  = 10_000 // or one larger group
)

type waiter = dbcall.Waiter[*attempt, struct{}]

// newSharer runs one transaction at a time, because more only split up acks that could share a commit.
func (s *Service) newSharer() *dbcall.Batcher[*attempt, struct{}] {
	return dbcall.NewBatcher(dbcall.Policy[*attempt, struct{}]{
		Concurrency: 1, StuckAfter: dbcall.CursorWait, Accept: fits, Flush: s.flush,
		Acquire: func() (func(), error) { return s.Admission.AcquireShared(context.Background(), limits.ClassAck) },
	})
}

// fits reports whether w can join a batch. A second ack of a cursor waits for the next batch, so that
// it follows the dead letter of the first.
func fits(batch []*waiter, w *waiter) bool {
	if len(batch) == sharedGroups {
		return false
	}
	items := len(w.In.g.items)
	return !slices.ContainsFunc(batch, func(other *waiter) bool {
		items += len(other.In.g.items)
		return items > sharedItems || w.In.g.sharesCursor(other.In.g)
	})
}

// flush runs one batch. It leaves retries to the requests, which have their own deadlines.
func (s *Service) flush(waiters []*waiter) {
	ctx, span := dbcall.StartSpan(context.Background(), "ack flush", waiters)
	defer span.End()
	batch, deadline := make([]*attempt, len(waiters)), time.Time{}
	for i, w := range waiters {
		batch[i] = w.In
		w.In.done = func(err error) { w.Finish(struct{}{}, err) }
		if w.In.deadline.After(deadline) {
			deadline = w.In.deadline
		}
	}
	s.apply(pgdb.Until(ctx, deadline), deadline, dbcall.CursorWait, batch)
}

// sharable separates the groups that can share transactions from those that go alone. Groups on the
// same cursor go alone, to keep their order. So does a single group whose cursor was locked, to wait
// for it, and a single completed one, so that healthy consumers do not queue behind failing ones.
func (s *Service) sharable(groups []*group) (together, alone []*group) {
	if len(groups) == 1 && (groups[0].locked() || groups[0].completed()) {
		return nil, groups
	}
	repeated := cursorsOf(groups)
	for _, g := range groups {
		if repeated[g.cursor()] {
			alone = append(alone, g)
		} else {
			together = append(together, g)
		}
	}
	return together, alone
}

// share acknowledges groups in shared transactions, and returns those that need one of their own. An
// error means that nothing was changed.
func (s *Service) share(ctx context.Context, r *request, groups []*group) (alone []*group, err error) {
	if len(groups) == 0 {
		return nil, nil
	}
	leave, err := s.Admission.Enter(ctx, limits.ClassAck)
	if err != nil {
		return nil, err
	}
	defer leave()
	ctx = context.WithoutCancel(ctx)
	// A large request enqueues one transaction's worth at a time, so that other requests get their turn.
	for start := 0; start < len(groups); start += sharedGroups {
		end := min(start+sharedGroups, len(groups))
		alone = append(alone, s.shareChunk(ctx, r, groups[start:end])...)
		if slices.ContainsFunc(groups[start:end], func(g *group) bool { return !errors.Is(g.err, ErrOverloaded) }) {
			continue
		}
		if start == 0 {
			return nil, ErrOverloaded
		}
		for _, g := range groups[end:] {
			g.abort(r.results, ErrOverloaded)
		}
		break
	}
	return alone, nil
}

// shareChunk enqueues groups together, and repeats those whose transaction was aborted.
func (s *Service) shareChunk(ctx context.Context, r *request, pending []*group) (alone []*group) {
	err := r.calls.Do(ctx, r.deadline, func(ctx context.Context) (aborted error) {
		waiters := make([]*waiter, len(pending))
		for i, g := range pending {
			waiters[i] = dbcall.NewWaiter[*attempt, struct{}](ctx, s.newAttempt(r, g))
		}
		s.sharer.Add(waiters...)
		pending = nil
		timeout := s.Admission.Timeout()
		for _, w := range waiters {
			_, err := s.sharer.Wait(ctx, w, timeout)
			switch g := w.In.g; {
			case errors.Is(err, store.ErrSlowAck), err == nil && !w.In.out.OK && (g.unsure || g.unleased != nil):
				alone = append(alone, g) // runGroup has further steps for these rejections
			case err == nil:
			case dbcall.Definite(err) && !errors.Is(err, sqlcall.ErrLocked):
				pending, aborted = append(pending, g), err
			default:
				s.giveUp(ctx, r, g, err)
			}
		}
		return aborted
	})
	for _, g := range pending {
		s.giveUp(ctx, r, g, err)
	}
	return alone
}
