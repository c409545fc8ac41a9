package webhooks

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/wire"
)

const (
	popWait = 30 * time.Second
	maxPops = 8
	// popPause follows a pop that failed, that maintenance ended at once, or whose messages found no memory.
	popPause = 500 * time.Millisecond
	// modeRegistered keeps a pop from creating the queue or the group again after their deletion.
	modeRegistered = "registered"

	noMemory = "a message waits for memory, which the requests of other webhooks hold; QUEEN_MAX_INFLIGHT_BYTES raises the limit"
)

// pops is the state of a runner's pops. One of them waits for messages. While there is a backlog, further
// ones run beside it, because a pop of long partitions returns only one of them.
type pops struct {
	expire    context.CancelFunc // of the one that waits; nil without it
	running   int
	requests  int  // for which the running ones pop
	backlog   bool // the last one was full
	noMemory  bool // the last one was handed back for lack of it
	notBefore time.Time
	pausedAt  time.Time // one that began earlier may have claimed before the pause
}

// endWait has the waiting pop return.
func (p *pops) endWait() {
	if p.expire != nil {
		p.expire()
	}
}

func (r *runner) popIfNeeded(ctx context.Context, now time.Time) {
	for p := &r.pops; (p.running == 0 || p.backlog && p.running < maxPops) && len(r.acks.items) < maxWaitingAcks; {
		if from := later(p.notBefore, r.throttle.next().Add(-r.demand.ahead())); from.After(now) {
			r.wakeBy(from)
			return
		}
		requests := r.requestsWanted(now)
		if requests <= 0 {
			return
		}
		r.startPop(ctx, now, requests)
	}
}

func (r *runner) startPop(ctx context.Context, now time.Time, wanted int) {
	p := &r.pops
	size, requests := r.demand.popSize(wanted)
	wait, expire := context.WithCancel(ctx)
	waits := p.expire == nil
	if waits {
		p.expire = expire
	} else {
		expire() // a pop without wait would have the database search whenever it is empty
	}
	p.running, p.requests = p.running+1, p.requests+requests
	r.async(func() func() {
		defer expire()
		popped, err := r.pop(ctx, wait, size)
		at, expired := time.Now(), wait.Err() != nil
		return func() {
			defer popped.Release()
			p.running, p.requests, p.backlog = p.running-1, p.requests-requests, len(popped.Messages()) == size
			if waits {
				p.expire = nil
			}
			r.reportPop(ctx, popped, err)
			if !r.accept(ctx, popped, at, now.After(p.pausedAt)) && (!expired || p.backlog) {
				p.notBefore = now.Add(popPause)
			}
		}
	})
}

// requestsWanted returns for how many requests the runner should pop now. It waits until half of its
// messages are gone, so that pops stay large.
func (r *runner) requestsWanted(now time.Time) int {
	target := min(r.endpoint.Concurrency-r.inFlight+int(r.demand.prefetch(now)), r.throttle.allows(now, r.demand.ahead()))
	coming := r.waiting + r.pops.requests
	if coming > target/2 {
		return 0
	}
	room, tenantHasRoom := r.memory.room()
	if r.pops.noMemory = r.pops.noMemory && !tenantHasRoom; r.pops.noMemory {
		r.wakeBy(now.Add(popPause))
		return 0
	}
	fitting := int((room - requestBytes) / max(r.demand.bytes, messageBytes))
	if len(r.batches) == 0 {
		fitting = max(fitting, 1)
	}
	return min(target-coming, fitting-r.pops.requests)
}

// pop claims up to size messages, and waits for them until the context wait ends. It sets Concurrent because
// no message is to blame for the crash of a broker, so no expiry must count towards maxDeliveries.
func (r *runner) pop(ctx, wait context.Context, size int) (*deliver.Result, error) {
	call := r.Gate.Begin(r.caller)
	defer call.End(ctx)
	call.Parsed = true
	popped, parked, err := r.Consumer.BeginPop(ctx, call, deliver.Request{Queue: r.key.Queue, ExtraWeight: deliver.Uncounted, Query: wire.PopQuery{
		Group: r.key.Group, SubMode: modeRegistered, Batch: size, BatchGiven: true, Partitions: size, PartitionsGiven: true,
		LeaseSeconds: messageLeaseSeconds, Wait: true, Timeout: popWait, Concurrent: true, UnorderedBatch: 1, WorkerName: "webhook",
	}})
	if parked == nil {
		return popped, err
	}
	defer context.AfterFunc(wait, parked.Expire)()
	return parked.Wait(ctx)
}

// reportPop records the errors of a pop. An outage and a suspension are not errors of the webhook.
func (r *runner) reportPop(ctx context.Context, popped *deliver.Result, err error) {
	if err != nil && ctx.Err() == nil && !dbcall.Unavailable(err) && !sqlcall.Suspended(err) {
		r.reportError(ctx, errorEntry{Error: "cannot pop: " + dbcall.ErrorText(err)})
	}
	if popped != nil && len(popped.Damaged) > 0 {
		d := popped.Damaged[0]
		r.reportError(ctx, errorEntry{Error: fmt.Sprintf("cannot pop: partition %q is damaged at offset %d", wire.UserName(d.Partition), d.Offset)})
	}
}

// accept takes over the messages of a pop, and reports whether it kept any. Without send, it hands all back.
func (r *runner) accept(ctx context.Context, popped *deliver.Result, at time.Time, send bool) (kept bool) {
	if len(popped.Messages()) == 0 {
		return false
	}
	r.demand.limited = popped.RateLimited
	batches := batchesOf(popped, r.endpoint, at.Add(r.demand.within()))
	r.demand.record(batches)
	r.leases[popped.LeaseID] = &messageLease{batches: len(batches), renewAt: at.Add(renewEvery)}
	for _, b := range batches {
		if old := r.batches[b.partitionID]; old != nil {
			// A seek, a skip or an expiry has ended the earlier lease. The partition returns when its request is over.
			r.abort(old)
		} else if send {
			r.load(ctx, b)
			r.batches[b.partitionID] = b
		}
		kept = kept || b.end > 0
		b.truncate(b.end)
		r.advance(b)
	}
	r.memory.set(r.memoryFor(0))
	return kept
}

// load copies as many messages of a batch as there is memory for. Otherwise one slow request would hold
// the whole result of the pop.
func (r *runner) load(ctx context.Context, b *batch) {
	for ; b.end < len(b.messages); b.end++ {
		m := &b.messages[b.end]
		if !r.memory.tryGrow(r.memoryFor(1)+m.size(), r.bytes == 0) {
			if r.bytes == 0 {
				r.pops.noMemory = true
				r.reportError(ctx, errorEntry{Error: noMemory})
			}
			return
		}
		m.headers, m.payload = bytes.Clone(m.headers), bytes.Clone(m.payload)
		r.bytes += m.size()
	}
}
