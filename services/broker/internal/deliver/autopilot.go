package deliver

import (
	"cmp"
	"context"
	"time"

	"github.com/queenmq/queen/pkg/wire"
)

// autopilot holds what the broker chose for a request. A limit is 0 if the request's own applies.
type autopilot struct {
	batch, partitions int
	// lease is the length of the lease if the batch was chosen to fit it.
	lease time.Duration
	// lingers means that the queue has a minPopWaitTime, and so prefers full batches to sharing.
	lingers bool
}

// autopiloted reports whether the broker chooses a limit of the request. Clients expect that only
// from a queue-wide pop of a named group that does not conflate.
func (p *poll) autopiloted() bool {
	q := &p.req.Query
	return q.Autopilot && (!q.BatchGiven || !q.PartitionsGiven) && !!p.cfg.Autopilot.On() &&
		p.group != nil && p.named() && !p.conflation.Asked && !p.conflation.Any
}

// chooseBatch chooses the omitted limits before an attempt. The pop may take as many partitions as
// messages, until chooseShare lowers that. The caller holds no slot.
func (p *poll) chooseBatch(ctx context.Context) {
	q := &p.req.Query
	if p.chosen = (autopilot{}); !p.autopiloted() || p.inMaintenance() {
		return
	}
	switch {
	case q.BatchGiven:
	case q.AutoAck:
		p.chosen.batch = p.cfg.Autopilot.Batch
	default:
		seconds := q.LeaseSeconds
		if seconds == 0 {
			seconds = max(p.queueOptions(ctx).LeaseTime, 0)
		}
		p.chosen.lease = cmp.Or(time.Duration(seconds)*time.Second, queueLease)
		p.chosen.batch = p.group.fittingBatch(p.chosen.lease)
	}
	if !q.PartitionsGiven {
		p.chosen.partitions = min(p.batch(), wire.MaxPopPartitions)
	}
}

// chooseShare divides the ready partitions evenly among the group's pops. Without ready partitions
// the database searches, and is assumed to find enough for one batch.
func (p *poll) chooseShare() {
	if p.chosen.lease > 0 { // the group's speed may have changed while the pop was parked
		p.chosen.batch = p.group.fittingBatch(p.chosen.lease)
	}
	if p.chosen.partitions == 0 || p.chosen.lingers {
		return
	}
	pops := int(p.group.users.Load())
	most := min(p.batch(), wire.MaxPopPartitions)
	// A pop that is claiming still counts, so its candidates count too.
	unclaimed := p.HotList.Unclaimed(p.req.Tenant, p.req.Queue, p.req.Query.Group)
	p.chosen.partitions = min((cmp.Or(unclaimed, most)+pops-1)/pops, most)
}

// batch returns the limit on the messages of the response.
func (p *poll) batch() int { return cmp.Or(p.chosen.batch, p.req.Query.Batch) }

// partitionLimit returns the limit on the partitions of the response if the group does not conflate.
func (p *poll) partitionLimit() int {
	return min(cmp.Or(p.chosen.partitions, p.req.Query.Partitions, wire.MaxPopPartitions), wire.MaxPopPartitions)
}

// choice returns the limits to report, or nothing if the broker chose none. The claim may have shown
// that the group conflates.
func (p *poll) choice() wire.PopAutopilot {
	if p.chosen.batch+p.chosen.partitions == 0 || !p.autopiloted() {
		return wire.PopAutopilot{}
	}
	return wire.PopAutopilot{Partitions: p.partitionLimit(), Batch: p.batch()}
}
