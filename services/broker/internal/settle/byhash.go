package settle

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// attempt is one try to acknowledge a group by hash.
type attempt struct {
	*request
	g   *group
	old *store.OldIDs
	out store.AckReport
	// done is called exactly once, after which the attempt belongs to its request again. Without an
	// error, the group's results are filled in and out says whether the database accepted it.
	done func(error)
}

func (s *Service) newAttempt(r *request, g *group) *attempt {
	s.Registry.Forget(g.partition, g.group, g.lease)
	g.err = nil
	return &attempt{request: r, g: g, old: s.Late.Known(g.lateLease())}
}

// runGroup acknowledges one group in a transaction of its own.
func (s *Service) runGroup(ctx context.Context, r *request, g *group) {
	a := s.newAttempt(r, g)
	err := r.calls.Do(ctx, r.deadline, func(ctx context.Context) (err error) {
		a.done = func(result error) { err = result }
		s.apply(ctx, r.deadline, r.cursorWait, []*attempt{a})
		return err
	})
	if err == nil && !a.out.OK && g.unsure {
		err = s.checkCommitted(ctx, a)
	}
	switch {
	case err != nil:
		s.giveUp(ctx, r, g, err)
	case !a.out.OK && g.unleased != nil: // an invalid lease does not affect items that named none
		s.runGroup(ctx, r, g.unleased)
		g.err, g.skipped = g.unleased.err, g.unleased.skipped
	}
}

// apply runs attempts on different cursors in one transaction, and then stores their dead letters
// together. The caller holds an admission slot.
func (s *Service) apply(ctx context.Context, deadline time.Time, cursorWait time.Duration, batch []*attempt) {
	reports, err := s.submit(ctx, cursorWait, batch)
	switch {
	case err == nil:
		s.Admission.Commit()
	case dbcall.Halved(batch, err, func(half []*attempt) { s.apply(ctx, deadline, cursorWait, half) }):
		return
	default:
		for _, a := range batch {
			a.done(err)
		}
		return
	}
	var dead, late []*attempt
	for i, a := range batch {
		switch a.out = reports[i]; {
		case a.out.LeftOut != nil:
			a.done(a.out.LeftOut)
		case !a.out.Purged.Empty():
			late = append(late, a)
		case !a.out.OK:
			a.g.reject(a.results, a.out.Code, a.out.Error, a.out.Detail)
			a.done(nil)
		case a.out.DLQ:
			dead = append(dead, a)
		default:
			a.g.accept(a.results, &a.out)
			s.conclude(a)
			a.done(nil)
		}
	}
	s.storeDeadLetters(ctx, deadline, dead)
	// The database asks for old ids a second time only if a purge or a new lease intervenes.
	if late = s.readOldIDs(ctx, deadline, late); len(late) > 0 {
		s.apply(ctx, deadline, cursorWait, late)
	}
}

// MarkSecret keeps the errors of a partition that is known to encrypt from being sent to the database in the clear.
func MarkSecret(ctx context.Context, settings *queues.Settings, partitions *queues.Partitions, id uuid.UUID, failures []store.AckFailure) {
	if len(failures) > 0 && settings.PartitionEncrypts(ctx, partitions, id) {
		for i := range failures {
			failures[i].Secret = true
		}
	}
}

// submit calls the database. A single group waits briefly for its cursor; several skip locked ones.
func (s *Service) submit(ctx context.Context, cursorWait time.Duration, batch []*attempt) ([]store.AckReport, error) {
	acks := make([]store.AckItems, len(batch))
	for i, a := range batch {
		g := a.g
		MarkSecret(ctx, s.Settings, s.Partitions, g.cursor().PartitionID, g.failures)
		acks[i] = store.AckItems{
			CursorKey: g.cursor(), Worker: g.lease, Hashes: g.hashes, Statuses: g.statuses, Offsets: g.offsets, Failures: g.failures, Old: a.old,
		}
	}
	if len(acks) > 1 {
		return s.Store.AckShared(ctx, acks, cursorWait)
	}
	out, err := s.Store.AckItems(ctx, acks[0], cursorWait)
	return []store.AckReport{out}, err
}

// readOldIDs gives attempts the ids that the database requested. It returns those that can be sent
// again, and ends the others.
func (s *Service) readOldIDs(ctx context.Context, deadline time.Time, late []*attempt) (again []*attempt) {
	wanted := make([]PurgedIDs, len(late))
	for i, a := range late {
		wanted[i] = PurgedIDs{a.g.lateLease(), a.out.Purged}
	}
	s.Late.Read(ctx, deadline, wanted, func(i int, ids *store.OldIDs, err error) {
		if err != nil {
			late[i].done(err)
			return
		}
		late[i].old, again = ids, append(again, late[i])
	})
	return again
}

// storeDeadLetters stores the dead letters that accepted acks produced, and ends their attempts. On
// success the lease ends. Otherwise the item that caused the dead letter fails.
func (s *Service) storeDeadLetters(ctx context.Context, deadline time.Time, dead []*attempt) {
	messages := make([]Poison, len(dead))
	for i, a := range dead {
		messages[i] = Poison{
			PartitionID: a.g.partition, Group: a.g.group, Worker: a.out.Worker, Offset: a.out.Offset,
			Reason: DeadLetterReason(len(a.g.items), a.out.Effects.Head(), func(n int) *wire.AckItem { return &a.items[a.g.items[n]] }),
		}
	}
	s.DeadLetters.FileAll(ctx, deadline, messages, func(i int, rejection Rejection, err error) {
		a := dead[i]
		a.out.Released = rejection.None() && err == nil
		a.g.accept(a.results, &a.out)
		head := &a.results[a.g.items[a.out.Effects.Head()]]
		if err != nil {
			s.logFailure(ctx, "dead-letter", a.g, err)
			a.g.err, rejection, head.Detail = err, Rejection{wire.CodeUnavailable, dbcall.ErrorText(err)}, dbcall.Detail(err)
		}
		if head.DLQ = a.out.Released; head.DLQ {
			s.Counters.DeadLettered()
		} else { // the cursor has not moved
			head.Success, head.Code, head.Error, head.AckConsequence = false, rejection.Code, rejection.Text, wire.AckConsequence{}
		}
		s.conclude(a)
		a.done(nil)
	})
}

// conclude updates the caches after an accepted attempt, and announces it.
func (s *Service) conclude(a *attempt) {
	if a.out.Released {
		s.Late.Forget(a.g.lateLease())
	}
	// After a lost response the partition may have been leased again, so it must be checked
	// instead of being marked as drained.
	s.finish(a.tenant, a.g, &a.out.AckOutcome, a.g.completed() && !a.g.unsure)
}

// checkCommitted accepts a group that was rejected only because an earlier attempt, whose response
// was lost, had already committed it (invariant lost-acks).
func (s *Service) checkCommitted(ctx context.Context, a *attempt) error {
	var end *int64
	if a.g.batch != (Taken{}) { // otherwise another broker has delivered the messages
		end = &a.g.batch.End
	}
	return dbcall.RetryRead(ctx, a.deadline, func(ctx context.Context) error {
		committed, err := s.Store.LeaseCompleted(ctx, a.g.cursor(), a.g.lease, end, a.g.hashes)
		if err == nil && committed {
			a.out = fullBatch
			a.g.accept(a.results, &a.out)
			s.conclude(a)
		}
		return err
	})
}
