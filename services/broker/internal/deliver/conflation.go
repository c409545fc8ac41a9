package deliver

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// conflictLogEvery is the least time between two log lines about conflicts.
const conflictLogEvery = time.Minute

// conflicts limits those log lines.
type conflicts struct {
	mu sync.Mutex // protects Quiet
	logging.Quiet
}

// named reports whether the request has a consumer group. Queue mode never conflates.
func (p *popState) named() bool { return p.req.Query.Group != store.QueueModeGroup }

// assumePolicy sets the policy that holds until a claim reports the stored one. An empty ring leads
// to no claim, so the database is asked if the request does not confirm the policy that the group remembers.
//
// That policy only chooses candidates and the response to an empty ring. What is delivered never depends on it,
// because every claim reads the stored one. Deleting a group drops its ring on every broker, so the next pop
// makes such a claim.
func (p *popState) assumePolicy(ctx context.Context) error {
	q, c := &p.req.Query, &p.conflation
	if !p.named() {
		return nil
	}
	*c = store.Conflation{Asked: q.Conflation == wire.ConflationOn, MaxPartitions: q.ConflatedPartitions()}
	if p.group == nil {
		c.Any, c.All = c.Asked, c.Asked
		return nil
	}
	c.All = p.group.conflates.Load()
	if c.Any = c.All; c.Asked == c.All || p.waited || p.anyReady() || p.Maintenance() {
		return nil
	}
	if link, _ := p.route(); link != nil {
		return nil // the preferred broker has the ring
	}
	release, err := p.admit(ctx)
	if err != nil {
		return err
	}
	defer release()
	conflates, err := p.Store.ResolveConflation(ctx, p.req.Tenant, p.req.Queue, q.Group, q.AutoAck, c.Asked)
	if err != nil {
		return err
	}
	c.Any, c.All = conflates, conflates
	p.cachePolicy()
	return nil
}

// cachePolicy remembers the policy that the database has reported.
func (p *popState) cachePolicy() {
	if p.group != nil {
		p.group.conflates.Store(p.conflation.All)
	}
}

// maxPartitions returns the limit on the partitions of the response.
func (p *popState) maxPartitions() int {
	if p.conflation.All {
		return p.conflation.MaxPartitions
	}
	return p.partitionLimit()
}

// conflict reports whether the request asks for a policy other than the stored one.
func (p *popState) conflict() bool {
	switch p.req.Query.Conflation {
	case wire.ConflationOn:
		return !p.conflation.All
	case wire.ConflationOff:
		return p.conflation.Any
	default:
		return false
	}
}

// conclude finishes a request that succeeded. An empty one gets a result if there is something to
// report about conflation.
func (p *popState) conclude(ctx context.Context) {
	if !p.conflation.Any && !p.conflation.Asked {
		return
	}
	switch {
	case p.result != nil:
	case p.Maintenance():
		if p.conflation.Asked {
			p.result = &Result{Paused: true}
		}
		return
	case p.conflation.All || p.conflict():
		p.result = &Result{PopHeader: p.header()}
		p.result.LeaseID = ""
	}
	if p.conflict() {
		p.reportConflict(ctx)
	}
}

func (p *popState) reportConflict(ctx context.Context) {
	p.metrics.conflicts.Add(1)
	p.conflicts.mu.Lock()
	suppressed, ok := p.conflicts.Speak()
	p.conflicts.mu.Unlock()
	if ok {
		p.Logger.WarnContext(ctx, "a pop's conflation parameter conflicts with the stored policy of its group; to change the policy, delete the group from this queue, which also resets its position",
			slog.String(logging.KeyTenant, p.req.Tenant.String()), slog.String(logging.KeyQueue, p.req.Queue), slog.String(logging.KeyGroup, p.req.Query.Group),
			slog.Bool(logging.KeyRequested, p.conflation.Asked), slog.Int(logging.KeyNotLogged, suppressed))
	}
}

// fileGivenUp stores the dead letters of the messages that the claims of an attempt found given up,
// and reports whether a partition has moved on. A message that is not stored stays marked, and the
// next claim of its partition reports it again.
func (p *popState) fileGivenUp(ctx context.Context) (moved bool, err error) {
	givenUp := p.givenUp
	p.givenUp = nil
	release, err := p.admit(ctx)
	if err != nil {
		return false, err
	}
	defer release()
	done := make(map[uuid.UUID]bool, len(givenUp)) // several claims may have met one partition
	var messages []settle.Poison
	distinct := givenUp[:0:0]
	for _, g := range givenUp {
		if !done[g.PartitionID] {
			done[g.PartitionID] = true
			distinct, messages = append(distinct, g), append(messages, settle.Poison{
				PartitionID: g.PartitionID, Group: p.req.Query.Group, Offset: g.Offset, Reason: g.Error, Cause: store.CauseGivenUp,
			})
		}
	}
	p.DeadLetters.FileAll(ctx, time.Now().Add(claimTimeout), messages, func(i int, rejection settle.Rejection, failure error) {
		switch {
		case failure != nil:
			err = failure
			return
		case rejection == settle.Rejected: // the segment is damaged, which the filer has logged
			return
		case rejection.None():
			p.Counters.DeadLettered()
		}
		moved = true
		p.HotList.MarkGroup(p.req.Tenant, distinct[i].Queue, distinct[i].Partition, p.req.Query.Group)
	})
	return moved, err
}

// settleGivenUp ends an attempt that met given-up messages. again means that the request is still
// empty and may now find the messages behind them. Messages that are already leased are delivered
// even if a dead letter could not be stored.
func (p *popState) settleGivenUp(ctx context.Context) (again bool, err error) {
	moved, err := p.fileGivenUp(ctx)
	if p.result == nil {
		return moved && err == nil, err
	}
	if err != nil && ctx.Err() == nil {
		p.Logger.WarnContext(ctx, "could not store the dead letter of a message that was given up; the next pop tries again",
			slog.String(logging.KeyGroup, p.req.Query.Group), logging.Err(err))
	}
	return false, nil
}
