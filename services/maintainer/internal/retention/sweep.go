package retention

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

// partitionPhase describes a phase that iterates over the partitions of queues.
type partitionPhase struct {
	name   string
	leader *leader
	due    func(q QueuePlan) bool
	scan   func(q QueuePlan) scan
	page   func(ctx context.Context, q QueuePlan, s keyRange) (Page, error)
	step   func(ctx context.Context, q QueuePlan, partition uuid.UUID, rows int) (Step, error)
	// shared runs one step on many partitions.
	shared func(ctx context.Context, q QueuePlan, partitions []uuid.UUID, rows int) (SharedStep, error)
	// record adds the result of a step to the totals of the phase and the queue.
	record func(p *Phase, q *Queue, s Step)

	// byWindow lets queues with the same sidecar window share steps.
	byWindow bool

	stepSize stepSize
	// last is the queue at which the phase ran out of time, or uuid.Nil if it finished. The next
	// pass starts after it.
	last uuid.UUID
	// retryList holds partitions that were locked or failed. They are retried after all other
	// partitions of their queue.
	retryList retryList
	// throttle yields to other sessions. It is nil for a phase that never yields.
	throttle throttle
	// behind is the result of fellBehind for the last run.
	behind bool
}

// sweep is one run of a partitionPhase. It serves queues round-robin, so that one queue's backlog
// does not delay the others.
type sweep struct {
	*partitionPhase
	budget         budget
	out            *Phase
	byQueue        queueTotals
	failed         error         // the first error that did not end the run
	quietErr       error         // the latest error of a step that queues shared
	errorRun       int           // consecutive errors that may affect the whole database
	shortWait      bool          // ShortLockWait is in effect
	unconsumedTime time.Duration // spent on partitions from which nothing could be deleted
}

// queueState is the progress of one queue in a sweep.
type queueState struct {
	plan    QueuePlan
	scan    scan
	skip    map[uuid.UUID]struct{} // partitions of the current page from which nothing could be deleted
	retries []uuid.UUID            // partitions of the retry list that are due
	width   int                    // partitions to offer to the next shared step
	window  *window                // nil if the queue shares no steps with others, or has been read for them
	done    bool                   // those steps have finished the queue
}

// run processes the queues until all are done or the time is up. The first error that affects only
// one partition or queue is kept in failed; any other error ends the run.
func (s *sweep) run(ctx context.Context, queues []QueuePlan) error {
	defer s.restoreLockWait(ctx)
	waiting := s.orderQueues(queues)
	s.out.Queues = int64(len(waiting))
	if s.byWindow {
		groupByWindow(waiting)
	}
	if err := s.takeTurns(ctx, waiting); err != nil || s.quietErr == nil || s.out.Failed > 0 {
		return err
	}
	return s.countError(ctx, s.quietErr)
}

// takeTurns gives each queue a time slice at a time. The first turn of a queue begins with the steps that it
// shares with the next queues of its window.
func (s *sweep) takeTurns(ctx context.Context, waiting []*queueState) (err error) {
	for len(waiting) > 0 {
		v := waiting[0]
		waiting, s.last = waiting[1:], v.plan.Queue
		if v.window != nil {
			if err := s.sweepQuiet(ctx, v.window); err != nil {
				return err
			}
			waiting = slices.DeleteFunc(waiting, func(other *queueState) bool { return other.done })
		}
		more := false
		if !v.done {
			if more, err = s.sweepQueue(ctx, v, len(waiting) > 0); err != nil {
				return err
			}
		}
		if more {
			waiting = append(waiting, v)
		}
		if len(waiting) > 0 && s.budget.over(s.busy()) {
			s.out.Unfinished = true
			s.deferSkipped(waiting)
			return nil
		}
	}
	s.last = uuid.Nil
	return nil
}

// busy reports whether the run has deleted something or tried to.
func (s *sweep) busy() bool { return s.out.deleted() || s.out.TimedOut > 0 || s.out.Failed > 0 }

// fellBehind reports whether the run ran out of time while it was deleting. A run that spent most of
// its time on unconsumed partitions does not count, because working without pauses would not free them.
func (s *sweep) fellBehind() bool {
	return s.out.Unfinished && s.out.deleted() && s.unconsumedTime < time.Since(s.budget.began)/2
}

// orderQueues returns the due queues in id order, starting after s.last and wrapping around.
func (s *sweep) orderQueues(queues []QueuePlan) []*queueState {
	var out []*queueState
	due := map[uuid.UUID]struct{}{}
	for _, q := range queues {
		if s.due(q) {
			due[q.Queue] = struct{}{}
			out = append(out, &queueState{
				plan: q, scan: s.scan(q), skip: map[uuid.UUID]struct{}{}, retries: s.retryList.due(q.Queue, time.Now()), width: sharedPartitions,
			})
		}
	}
	s.retryList.keep(func(queue uuid.UUID) bool {
		_, ok := due[queue]
		return ok
	})
	slices.SortFunc(out, func(a, b *queueState) int { return bytes.Compare(a.plan.Queue[:], b.plan.Queue[:]) })
	first := slices.IndexFunc(out, func(v *queueState) bool { return bytes.Compare(v.plan.Queue[:], s.last[:]) > 0 })
	if first > 0 {
		out = append(out[first:], out[:first]...)
	}
	return out
}

// sweepQueue processes one queue page by page for one time slice, and reports whether work remains.
func (s *sweep) sweepQueue(ctx context.Context, v *queueState, others bool) (more bool, err error) {
	until := time.Now().Add(QueueSlice)
	sliceOver := func() bool { return others && !time.Now().Before(until) }
	for {
		part, ok := v.scan.next()
		if !ok {
			return s.retry(ctx, v, sliceOver)
		}
		page, ok, err := s.readPage(ctx, v, part)
		if !ok {
			return false, err
		}
		unconsumed, whole, err := s.sweepPage(ctx, v, page.Due, sliceOver)
		if err != nil || !whole {
			return true, err
		}
		v.scan.seen(page, page.Examined-len(page.Due)+unconsumed)
		clear(v.skip)
		if sliceOver() || s.budget.over(s.busy()) {
			_, more = v.scan.next()
			return more || len(v.retries) > 0, nil
		}
	}
}

// readPage reads a page of a queue. If that fails, it counts the error and returns an empty page and false,
// and the queue waits for the next pass. It returns the error only if the run must end.
func (s *sweep) readPage(ctx context.Context, v *queueState, part keyRange) (_ Page, ok bool, _ error) {
	s.byQueue.of(v.plan)
	began := time.Now()
	page, err := s.page(ctx, v.plan, part)
	if isTimeout(err) && ctx.Err() == nil {
		s.out.TimedOut++
		return Page{}, false, nil
	}
	if err != nil {
		return Page{}, false, s.countError(ctx, fmt.Errorf("read partitions of queue %q: %w", v.plan.Name, err))
	}
	s.unconsumedTime += share(time.Since(began), page.Examined-len(page.Due), page.Examined)
	return page, true, nil
}

// retry processes the queue's due entries of the retry list. It runs last, so that they cannot
// delay the queue's other partitions.
func (s *sweep) retry(ctx context.Context, v *queueState, sliceOver func() bool) (more bool, err error) {
	stop := func() bool { return sliceOver() || s.budget.over(true) }
	for len(v.retries) > 0 {
		partition := v.retries[0]
		v.retries = v.retries[1:]
		_, unfinished, err := s.partition(ctx, v, partition, stop)
		if err != nil {
			return true, err
		}
		if unfinished {
			v.retries = append([]uuid.UUID{partition}, v.retries...)
		}
		if stop() {
			break
		}
	}
	return len(v.retries) > 0, nil
}

// sweepPage processes the due partitions of a page, a shared step at a time. unconsumed counts those from
// which nothing could be deleted, and whole is false if time ran out. It always processes at least one
// partition, which guarantees progress.
func (s *sweep) sweepPage(ctx context.Context, v *queueState, due []uuid.UUID, sliceOver func() bool) (unconsumed int, whole bool, err error) {
	stop := func() bool { return sliceOver() || s.budget.over(true) }
	todo := slices.DeleteFunc(slices.Clone(due), func(partition uuid.UUID) bool {
		_, tried := v.skip[partition]
		return tried || s.retryList.has(v.plan.Queue, partition)
	})
	unconsumed, skipped := len(due)-len(todo), len(v.skip)
	for len(todo) > 0 {
		n := min(len(todo), v.width, s.stepSize.partitions())
		later, whole, err := s.together(ctx, v, todo[:n], stop)
		todo = slices.Concat(later, todo[n:])
		if err != nil || !whole || len(todo) > 0 && stop() {
			return 0, false, err
		}
	}
	return unconsumed + len(v.skip) - skipped, true, nil
}

// oneByOne gives each partition steps of its own. whole is false if time ran out.
func (s *sweep) oneByOne(ctx context.Context, v *queueState, partitions []uuid.UUID, stop func() bool) (whole bool, err error) {
	for i, partition := range partitions {
		deleted, more, err := s.partition(ctx, v, partition, stop)
		if err != nil {
			return false, err
		}
		if !deleted {
			v.skip[partition] = struct{}{}
		}
		if more || i+1 < len(partitions) && stop() {
			return false, nil
		}
	}
	return true, nil
}

// partition runs steps on one partition until nothing is left to delete or the time is up. more is
// true in the latter case.
func (s *sweep) partition(ctx context.Context, v *queueState, partition uuid.UUID, stop func() bool) (deleted, more bool, err error) {
	s.out.Partitions++
	for {
		began := time.Now()
		stepCtx, end := traceStep(ctx, s.name+" lane step", queueKey.String(v.plan.Name), partitionKey.String(partition.String()))
		step, err := s.step(stepCtx, v.plan, partition, s.stepSize.rows)
		end(step.Deleted, err)
		if err != nil {
			return deleted, false, s.rejected(ctx, v, partition, err)
		}
		took := time.Since(began)
		if step.Deleted > 0 {
			deleted = true
		} else {
			s.unconsumedTime += took
		}
		s.stepped(ctx, v, step, took)
		// A step that deletes nothing should report Done. Checking both rules out an endless loop.
		if step.Done || step.Deleted == 0 {
			s.retryList.drop(v.plan.Queue, partition)
			return deleted, false, nil
		}
		if stop() {
			return deleted, true, nil
		}
	}
}

// stepped records a step of one queue that succeeded.
func (s *sweep) stepped(ctx context.Context, v *queueState, step Step, took time.Duration) {
	s.record(s.out, s.byQueue.of(v.plan), step)
	if step.Deleted > 0 {
		v.scan.touched()
	}
	s.afterStep(ctx, step.Deleted, took)
}

// afterStep follows a step that succeeded. It adapts the size of the next one, and yields if rows were deleted.
func (s *sweep) afterStep(ctx context.Context, deleted int64, took time.Duration) {
	s.errorRun = 0
	s.stepSize.took(took)
	if deleted > 0 && s.throttle != nil {
		s.throttle(ctx, took)
	}
}

// share returns the part of d that n of all partitions took.
func share(d time.Duration, n, all int) time.Duration {
	return d * time.Duration(n) / time.Duration(max(all, 1))
}

// rejected handles the error of a step. If other partitions may still succeed, it counts the error
// and puts the partition on the retry list. Otherwise it returns the error.
func (s *sweep) rejected(ctx context.Context, v *queueState, partition uuid.UUID, err error) error {
	err = fmt.Errorf("partition %s of queue %q: %w", partition, v.plan.Name, err)
	if isTimeout(err) && ctx.Err() == nil {
		s.timedOut(ctx, err)
	} else if err := s.countError(ctx, err); err != nil {
		return err
	}
	s.retryList.put(v.plan.Queue, partition, time.Now())
	return nil
}

// timedOut counts a step's timeout, and makes the following steps smaller or their lock waits shorter.
func (s *sweep) timedOut(ctx context.Context, err error) {
	s.out.TimedOut++
	if timedOut(err) {
		s.stepSize.timedOut()
	} else {
		s.shortenLockWait(ctx)
	}
}

// countError counts an error of one partition or queue. It returns the error if the run must end:
// when the session is lost, or after so many consecutive database-wide errors that trying each
// remaining partition is pointless.
func (s *sweep) countError(ctx context.Context, err error) error {
	if ctx.Err() != nil || s.leader.lost() {
		return err
	}
	if sqlcall.Classify(err) != sqlcall.Permanent {
		if s.errorRun++; s.errorRun >= partitionErrors {
			return err
		}
	}
	s.out.Failed++
	if s.failed == nil {
		s.failed = err
	}
	return nil
}

// shortenLockWait lowers the lock timeout of the following steps, so that many locked partitions do
// not use up the phase's time. If that fails, the timeout stays unchanged.
func (s *sweep) shortenLockWait(ctx context.Context) {
	if !s.shortWait {
		s.shortWait = s.leader.session.SetLockWait(ctx, ShortLockWait) == nil
	}
}

// restoreLockWait undoes shortenLockWait. Taking the lock in the next pass also resets the
// timeout.
func (s *sweep) restoreLockWait(ctx context.Context) {
	if s.shortWait && ctx.Err() == nil && !s.leader.lost() {
		s.shortWait = s.leader.session.SetLockWait(ctx, StepLockWait) != nil
	}
}

// deferSkipped moves the skipped partitions of unfinished pages to the retry list, because the next
// run reads those pages again from their start.
func (s *sweep) deferSkipped(waiting []*queueState) {
	for _, v := range waiting {
		for partition := range v.skip {
			s.retryList.put(v.plan.Queue, partition, time.Now())
		}
	}
}
