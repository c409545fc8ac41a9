package deliver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wakeup"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	// claimTimeout limits the retries of an aborted claim.
	claimTimeout = 2 * time.Second
	// maxGivenUp limits how often one attempt claims again behind given-up messages.
	maxGivenUp = 8
	// lockPauseMin and lockPauseMax limit the pause before a search that met a lock is repeated.
	lockPauseMin = time.Millisecond
	lockPauseMax = 32 * time.Millisecond
	// lockTimeout is how long a pop keeps trying.
	lockTimeout = 5 * time.Second
)

// popState is the state of one request. One goroutine at a time owns it.
type popState struct {
	*Service
	req          Request
	worker       string
	deadline     time.Time // zero unless the request waits
	firstAttempt time.Time // database time of the first attempt of a single-partition pop
	firstEnded   time.Time // local time at which that attempt returned
	waited       bool      // the first attempt is over, so a queue that is missing now was deleted

	span  trace.Span // of the request
	group *group     // nil unless the hot list serves the request
	place

	searched   bool          // the attempt searched the database
	miss       store.PopMiss // why that search was empty
	mustSearch bool          // the attempt does not trust an empty ring

	memory memory
	chosen autopilot
	peer   *peerClaim // set if the request is that of another broker

	conflation store.Conflation
	limit      store.PopLimit  // as the last claim found it
	givenUp    []store.GivenUp // met by the claims of this attempt

	held       []cachedFrames // cached segments that the database need not send
	result     *Result        // set once messages were claimed
	count      int            // messages in it
	partitions int            // partitions in it
	// delivered is added to the queue's counters when the request ends.
	delivered collector.Counts
}

func (s *Service) newPopState(ctx context.Context, req Request, worker string) popState {
	return popState{
		Service: s, req: req, worker: worker, span: trace.SpanFromContext(ctx),
		memory: memory{response: s.Replies.Budget().Reservation(), segments: s.Decoding.Reservation()},
	}
}

// mode is the kind of an attempt.
type mode int

const (
	first mode = iota // the first attempt of a new request, which claims
	claim             // claim at once
	probe             // claim only if the cheap probe finds pending messages
	skip              // do nothing, because the wake-up was for a write to something that is held
)

// attempt claims the available messages. It claims again:
//
//   - with more memory, if the claim was too large;
//   - behind given-up messages, once it has stored their dead letters;
//   - after a pause, if the result depends on another transaction. Searches skip locks and never wait for them, which
//     keeps them out of deadlocks. The waiting is done here, without a slot or a connection.
func (p *popState) attempt(ctx context.Context, how mode) error {
	p.miss, p.searched, p.mustSearch = store.PopMiss{}, false, false
	for began, filed, pauses := time.Now(), 0, 0; ; {
		err := p.claimOnce(ctx, how)
		again := p.oversize(err)
		p.releaseMemory()
		if err == nil && len(p.givenUp) > 0 {
			again, err = p.settleGivenUp(ctx)
			filed++
			again = again && filed < maxGivenUp
		}
		switch {
		case again:
			continue
		case err != nil, p.result != nil, !p.mustRepeat():
			return err
		case time.Since(began) >= lockTimeout:
			return p.outOfTime()
		case !lifecycle.Sleep(ctx, lifecycle.Backoff(pauses, lockPauseMin, longestLockPause(time.Since(began)))):
			return ctx.Err()
		}
		filed, pauses = 0, pauses+1
		p.miss, p.searched, p.mustSearch = store.PopMiss{}, false, true
	}
}

// longestLockPause exceeds lockPauseMax once a lock has lasted long, because an application then holds it.
func longestLockPause(waited time.Duration) time.Duration {
	return max(lockPauseMax, min(waited/4, (lockTimeout-waited)/2))
}

// claimOnce reserves memory, then a slot, then a connection, and claims. A request that the hot list
// serves takes the turns of its group instead.
func (p *popState) claimOnce(ctx context.Context, how mode) error {
	if p.group != nil {
		return p.claimInGroup(ctx, how)
	}
	if p.Maintenance() {
		return nil
	}
	if err := p.admitClaim(ctx); err != nil {
		return err
	}
	defer p.leaveSlot()
	if how == probe {
		if pending, err := p.pending(ctx); err != nil || !pending {
			return err
		}
	}
	return p.take(ctx, p.search)
}

// admissionLimit is how long a waiting request queues for a slot or a round: not much longer than it would have
// waited for messages.
func (p *popState) admissionLimit() time.Duration { return max(time.Until(p.deadline), time.Second) }

// admit takes a slot.
func (p *popState) admit(ctx context.Context) (release func(), err error) {
	queue := string(p.req.Tenant[:]) + p.req.Queue
	if p.deadline.IsZero() {
		return p.Admission.AcquirePop(ctx, queue)
	}
	limited, cancel := context.WithTimeout(ctx, p.admissionLimit())
	defer cancel()
	release, err = p.Admission.AcquirePop(limited, queue)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		err = ErrOverloaded
	}
	return release, err
}

// take claims messages with one database call (or commits them, under autoAck) and decodes them.
func (p *popState) take(ctx context.Context, call func(ctx context.Context, args store.Pop) (store.PopResult, error)) error {
	args := p.args()
	var r store.PopResult
	err := dbcall.Retry(ctx, time.Now().Add(claimTimeout), func(ctx context.Context) error {
		// Nothing may be leased to a request whose client has already gone.
		if err := ctx.Err(); err != nil {
			return err
		}
		if p.peer != nil {
			ctx = context.WithoutCancel(ctx) // an interrupted claim could leave a lease that is not handed back
		}
		var err error
		began := time.Now()
		r, err = call(ctx, args)
		p.Calls.Fired(ctx, dbcall.Pop, messagesOf(r.Claimed), time.Since(began))
		return err
	})
	p.metrics.claimed(p.req.Route, len(r.Claimed), err)
	if err != nil {
		return err
	}
	p.givenUp, p.limit, p.conflation = append(p.givenUp, r.GivenUp...), r.Limit, r.Conflation
	p.cachePolicy()
	if len(r.Claimed) > 0 {
		p.Admission.Commit()
	}
	return p.deliver(ctx, r.Claimed)
}

func messagesOf(claimed []store.Popped) (n int) {
	for i := range claimed {
		n += claimed[i].Messages()
	}
	return n
}

// deliver decodes and counts the claimed messages.
func (p *popState) deliver(ctx context.Context, claimed []store.Popped) error {
	if p.peer != nil {
		return p.keepForPeer(ctx, claimed)
	}
	if err := p.decodeWithinBudget(ctx, claimed); err != nil {
		return err
	}
	p.tally(claimed)
	// A push wakes one pop that waits outside a group's line, but unordered messages are for all of them.
	if i := slices.IndexFunc(claimed, func(c store.Popped) bool { return wire.Unordered(c.Partition) }); i >= 0 && p.group == nil {
		p.Hub.FreePinned(p.req.Tenant, claimed[i].Queue, claimed[i].Partition, p.req.Query.Group)
	}
	if !p.req.Query.AutoAck {
		p.remember(claimed)
		p.measure(claimed)
	}
	return nil
}

func (p *popState) args() store.Pop {
	q := &p.req.Query
	response, stored := p.bounds()
	budget := max(min(p.budget(), int(response)/2/p.overhead()), 1)
	args := store.Pop{
		Tenant: p.req.Tenant, Group: q.Group, Budget: budget, LeaseSeconds: q.LeaseSeconds,
		Worker: p.worker, WorkerName: q.WorkerName, Concurrent: q.Concurrent, AutoAck: q.AutoAck, MaxPartitions: p.partitionLimit(), RangeSize: q.UnorderedBatch,
		SubMode: q.SubMode, SubFrom: q.SubFrom, MaxBytes: max(response-int64(budget*p.overhead()), 1), MaxStoredBytes: stored,
	}
	if p.named() {
		args.Conflation = &p.conflation
	}
	return args
}

// search claims from partitions that the database finds.
func (p *popState) search(ctx context.Context, args store.Pop) (r store.PopResult, err error) {
	p.searched, args.Waited = true, p.waited
	switch p.req.Route {
	case Specific:
		args.Known = p.known(p.req.Partition, wire.OtherLog(p.req.Partition))
		args.SubFrom, args.SubFromAge = p.startsFrom()
		r, err = p.Store.PopSpecific(ctx, p.req.Queue, p.req.Partition, args)
		if p.firstAttempt.IsZero() && (!r.Miss.Unregistered || !p.deadline.IsZero()) { // a pop with a time creates no partition
			p.firstAttempt, p.firstEnded = r.Began, time.Now()
		}
	case Discover:
		r, err = p.Store.PopDiscover(ctx, p.req.Query.Namespace, p.req.Query.Task, args)
	default:
		r, err = p.Store.PopWildcard(ctx, p.req.Queue, args)
	}
	if p.miss = r.Miss; r.Seeding {
		p.seedSoon()
	}
	return r, err
}

// startsFrom returns where the group starts in the requested partition if it has no cursor there.
// "now" means the time of the first attempt, because a partition that is created while the pop
// waits holds exactly the messages that it waits for.
func (p *popState) startsFrom() (from string, age time.Duration) {
	if q := &p.req.Query; !p.firstAttempt.IsZero() && (q.SubFrom == "now" || q.SubFrom == "" && q.SubMode == wire.ModeNew) {
		return p.firstAttempt.UTC().Format(time.RFC3339Nano), time.Since(p.firstEnded)
	}
	return p.req.Query.SubFrom, 0
}

// overhead estimates the bytes that this response adds to each payload.
func (p *popState) overhead() int {
	return messageOverhead + len(p.req.Query.Group) + len(p.req.Partition)
}

// budget returns the batch size, reduced so that the overhead of its messages fills at most half a
// response. The database may fill the rest with payloads.
func (p *popState) budget() int {
	return min(p.batch(), maxReply/2/p.overhead())
}

// pending is the cheap probe. It can return true wrongly, but never false.
func (p *popState) pending(ctx context.Context) (bool, error) {
	q := &p.req.Query
	if p.req.Route == Specific {
		return p.Store.PartitionHasPending(ctx, p.req.Tenant, p.req.Queue, p.req.Partition, q.Group)
	}
	return p.Store.DiscoverHasPending(ctx, p.req.Tenant, q.Namespace, q.Task, q.Group)
}

// remember caches the names of the partitions, so that an ack, which carries only the id, can wake
// their waiters.
func (p *popState) remember(claimed []store.Popped) {
	for i := range claimed {
		p.Partitions.Put(claimed[i].Log(), queues.Partition{
			Tenant: p.req.Tenant, Queue: strings.Clone(p.req.Queue), Partition: claimed[i].Partition,
		})
	}
}

// explain wraps a cause in one of the package's errors. A cancelled request keeps the error of its
// context.
func (p *popState) explain(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, context.Canceled):
		return context.Canceled
	case store.AutoAckConflates(err):
		return wire.ErrConflationAutoAck
	case errors.Is(err, ErrOverloaded), errors.Is(err, ErrFailed):
		return err
	case errors.Is(err, pgdb.ErrPool):
		return fmt.Errorf("%w: %w", ErrPool, err)
	default:
		return fmt.Errorf("%w: %w", ErrFailed, err)
	}
}

// locked reports whether the last search was empty because of another transaction.
func (p *popState) locked() bool { return p.miss.Contended || p.miss.Unregistered }

// outOfTime rejects a pop that does not wait, since an empty response would claim that the queue is drained.
func (p *popState) outOfTime() error {
	if p.deadline.IsZero() {
		return ErrOverloaded
	}
	return nil
}

// mustRepeat reports whether an empty attempt has to be repeated. A parked pop is woken for its
// messages anyway, so it repeats only a failed registration, which decides where its group starts.
// After its first attempt that is left to the re-check, because the queue may have been deleted.
func (p *popState) mustRepeat() bool {
	switch {
	case p.Maintenance():
		return false
	case !p.deadline.IsZero():
		return p.miss.Unregistered && !p.waited && time.Now().Before(p.deadline)
	default:
		return p.locked()
	}
}

// seedResume is how often a broker checks for seeding that another broker left unfinished.
const seedResume = time.Minute

// seedSoon starts creating a new group's remaining cursors in the background. For a million
// partitions that takes longer than a client waits (invariant seeding-in-sql).
func (s *Service) seedSoon() {
	wakeup.Send(s.unseeded)
}

// runCursors creates the cursors that the database lists as pending, until ctx ends.
func (s *Service) runCursors(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.unseeded:
		case <-time.After(seedResume):
		}
		if err := s.seedCursors(ctx); err != nil && ctx.Err() == nil {
			s.Logger.WarnContext(ctx, "could not seed the cursors of new groups and will try again", logging.Err(err))
		}
	}
}

func (s *Service) seedCursors(ctx context.Context) error {
	for {
		release, err := s.Admission.Acquire(ctx, limits.ClassMaint)
		if err != nil {
			return err
		}
		more, err := s.Store.SeedNext(ctx)
		release()
		if err != nil || !more {
			return err
		}
	}
}
