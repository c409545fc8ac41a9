package streams

import (
	"cmp"
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/collector"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// cycle is the state of one request. One goroutine owns it.
type cycle struct {
	*Service
	request store.Cycle
	sinks   *sinks
	until   time.Time // deadline for retries
}

// Cycle commits one cycle. A rejection by the database is reported in the response, unless it has an
// error of its own. Once the request is admitted, a client that disconnects does not interrupt it.
func (s *Service) Cycle(ctx context.Context, tenant uuid.UUID, producerSub string, req CycleRequest) (resp CycleResponse, err error) {
	defer func() { s.metrics.cycle(&resp, err) }()
	c := &cycle{Service: s, request: storeCycle(tenant, &req), until: time.Now().Add(deadline)}
	if c.sinks, err = c.newSinks(producerSub, req.Sinks); err != nil {
		return resp, err
	}
	if req.Ack != nil && req.Ack.TransactionID != "" {
		c.request.Ack.Old = s.Acks.Late.Known(c.lease())
	}
	out, err := c.commit(ctx)
	for err == nil && (out.Code == StreamDuplicate || !out.Purged.Empty()) {
		if time.Until(c.until) <= 0 { // other writers keep storing ids of this cycle
			return resp, limits.ErrOverloaded
		}
		if !out.Purged.Empty() {
			wanted := []settle.PurgedIDs{{Lease: c.lease(), Offsets: out.Purged}}
			s.Acks.Late.Read(s.Admission.Admitting(ctx, limits.ClassStream), c.until, wanted, func(_ int, ids *store.OldIDs, failure error) {
				c.request.Ack.Old, err = ids, failure
			})
			if err != nil {
				return resp, s.failure(err)
			}
		}
		c.sinks.record(out.Pushes, false)
		out, err = c.commit(ctx)
	}
	if err == nil {
		err = s.rejection(out.Code)
	}
	if err != nil {
		return resp, err
	}
	if out.Code == "" {
		c.complete(&out)
	}
	resp = c.response(&out)
	return resp, c.keepFailed(ctx, &req, &resp)
}

// keepFailed stores a dead letter if a later ack has passed the message of a cycle that reports a failure, or whose writes
// were rolled back for its ack. No delivery follows for that message.
func (c *cycle) keepFailed(ctx context.Context, req *CycleRequest, resp *CycleResponse) error {
	a := req.Ack
	if a == nil || a.TransactionID == "" || a.OK && (resp.Code != StreamAckRejected || len(req.StateOps)+len(req.Sinks) == 0) {
		return nil
	}
	stored, err := c.Acks.KeepFailed(ctx, c.request.Tenant, []wire.AckItem{{
		PartitionID: req.PartitionID.String(), Group: req.Group, LeaseID: a.LeaseID, TransactionID: a.TransactionID,
		Offset: a.Offset, HasOffset: a.HasOffset, Status: wire.AckFailed,
	}})
	switch {
	case stored && resp.Success:
		resp.Ack.DLQ = true
	case stored:
		resp.Code, resp.AckCode, resp.Error = StreamAckRejected, wire.CodeLeaseLost, settle.TextOvertaken
	}
	return c.failure(err)
}

func (c *cycle) lease() settle.Lease {
	return settle.Lease{CursorKey: store.CursorKey{PartitionID: c.request.PartitionID, Group: c.request.Group}, Worker: c.request.Worker}
}

func storeCycle(tenant uuid.UUID, req *CycleRequest) store.Cycle {
	c := store.Cycle{
		Tenant: tenant, QueryID: req.QueryID, PartitionID: req.PartitionID, Group: req.Group, ReleaseLease: req.ReleaseLease,
		StateOps: make([]store.StateOp, len(req.StateOps)),
	}
	for i, op := range req.StateOps {
		c.StateOps[i] = store.StateOp(op)
	}
	if a := req.Ack; a != nil {
		c.Worker, c.Ack = a.LeaseID, &store.CycleAck{OK: a.OK, Count: a.Count, Digests: req.digests}
		if a.TransactionID != "" {
			hash := segment.Hash(a.TransactionID)
			c.Ack.Hash = hash[:]
		}
		if a.HasOffset {
			c.Ack.Offset = &a.Offset
		}
	}
	return c
}

// commit packs the sink messages that are not known to be duplicates, and submits the cycle. It retries
// errors after which nothing was written.
func (c *cycle) commit(ctx context.Context) (out store.CycleResult, err error) {
	preparing := c.Admission.Admitting(ctx, limits.ClassStream)
	batch, err := c.sinks.newBatch(preparing)
	if err != nil {
		return out, c.failure(err)
	}
	if err := batch.Admit(preparing, c.request.PartitionID); err != nil {
		return out, err
	}
	if err := batch.Pack(preparing, false); err != nil {
		return out, err
	}
	if err := batch.SetWatermarks(ctx); err != nil {
		return out, err
	}
	var last, unpackable, notAdmitted error
	submit := func(ctx context.Context) (err error) {
		if sqlcall.MustEncrypt(last) {
			if unpackable = batch.Pack(ctx, true); unpackable != nil {
				return nil //nolint:nilerr // ends the retries; the error is returned below
			}
		}
		if c.request.Sinks, err = batch.Submit(ctx); err != nil {
			return err
		}
		out, last = c.Store.StreamCycle(batch.Context(ctx), c.request)
		return last
	}
	err = dbcall.WhileLocked(ctx, c.until, func(cursorWait time.Duration) error {
		var release func()
		if release, notAdmitted = c.Admission.Acquire(ctx, limits.ClassStream); notAdmitted != nil {
			return notAdmitted
		}
		defer release()
		c.request.CursorWait = cursorWait
		if c.request.Worker != "" {
			c.Registry.Forget(c.request.PartitionID, c.request.Group, c.request.Worker)
		}
		return dbcall.Retry(context.WithoutCancel(ctx), c.until, submit)
	})
	if err := cmp.Or(notAdmitted, unpackable); err != nil {
		return out, err
	}
	if err == nil && out.Code == "" {
		c.Admission.Commit()
	}
	return out, c.failure(err)
}

// complete counts a committed cycle, and announces its messages and the end of its lease.
func (c *cycle) complete(out *store.CycleResult) {
	r, batch := &c.request, c.sinks.batch
	batch.Remember(out.Pushes)
	var tally collector.Tally
	batch.Count(&tally)
	if out.Ack != nil {
		acked := collector.Counts{AckSuccess: int64(out.Ack.Count)}
		if !r.Ack.OK { // as for a plain ack, only the first message fails, and the others come again
			acked.AckSuccess = 1
		}
		tally.Add(collector.Queue(r.Tenant, out.Queue), &acked)
		if out.Ack.Released {
			c.Registry.Released(r.PartitionID, r.Group, r.Worker)
			c.Announcer.Released(r.Tenant, r.PartitionID, r.Group, r.Worker, out.Queue, out.Partition, r.Ack.OK && !out.Ack.Partial)
		}
	}
	c.Counters.AddTally(&tally, &collector.Counts{Transactions: 1})
	batch.Announce(c.Announcer.Wake)
}

func (c *cycle) response(out *store.CycleResult) CycleResponse {
	resp := CycleResponse{
		Success: out.Code == "", QueryID: c.request.QueryID, PartitionID: c.request.PartitionID,
		StateOps: out.StateOps, Pushes: []SinkResult{}, Error: out.Error, Code: out.Code, AckCode: out.AckCode,
	}
	if out.Queue != "" {
		resp.Queue = &out.Queue
	}
	if resp.Success {
		c.sinks.record(out.Pushes, true)
		resp.Pushes = c.sinks.results()
	}
	if out.Ack != nil {
		resp.Ack = &CycleAckResult{Success: true, Count: out.Ack.Count, Released: out.Ack.Released}
	}
	return resp
}

// createdAtLayout is the format of a segment's time in all responses.
const createdAtLayout = "2006-01-02T15:04:05.000000Z"

// sinks tracks the sink items of a cycle across its submissions.
type sinks struct {
	cycle        *cycle
	producerSub  string
	destinations []*destination // in order of first appearance

	batch     *produce.TxPushes // of the current submission
	submitted []*destination    // aligned with the segments of batch
}

// destination holds the items for one partition.
type destination struct {
	result  SinkResult
	items   []*SinkItem
	frames  []*SinkItem        // the items in the current segment
	offsets map[string]int64   // by transaction id, where a message is known to be stored
	written map[*SinkItem]bool // the items with a transaction id that this cycle stored
}

// newSinks gives the items their message ids and groups them by partition.
func (c *cycle) newSinks(producerSub string, items []SinkItem) (*sinks, error) {
	ids := make([]uuid.UUID, len(items))
	if err := c.IDs.Fill(ids); err != nil {
		return nil, err
	}
	s := &sinks{cycle: c, producerSub: producerSub}
	byName := make(map[[2]string]*destination)
	for i := range items {
		item := &items[i]
		item.MessageID = cmp.Or(item.MessageID, ids[i])
		name := [2]string{item.Push.Queue, item.Push.Partition}
		d := byName[name]
		if d == nil {
			d = &destination{
				result:  SinkResult{Queue: name[0], Partition: wire.UserName(name[1]), Ordered: wire.OrderedMember(name[1]), Status: wire.StatusDuplicate},
				offsets: make(map[string]int64), written: make(map[*SinkItem]bool),
			}
			byName[name], s.destinations = d, append(s.destinations, d)
		}
		d.items = append(d.items, item)
	}
	return s, nil
}

// newBatch collects the items that are not known to be stored.
func (s *sinks) newBatch(ctx context.Context) (*produce.TxPushes, error) {
	deps := produce.TxDeps{Packer: s.cycle.Packer, Settings: s.cycle.Settings, Dedup: s.cycle.Dedup, Backlog: s.cycle.Backlog}
	s.batch, s.submitted = produce.NewTxPushes(deps, s.cycle.request.Tenant, s.cycle.until), nil
	for _, d := range s.destinations {
		d.frames = d.frames[:0]
		for _, item := range d.items {
			if _, stored := d.offsets[item.Push.TransactionID]; stored {
				continue
			}
			m, err := s.batch.Add(ctx, &item.TxOp, item.MessageID, s.producerSub)
			if err != nil {
				return nil, err
			}
			if !m.Repeated {
				d.frames = append(d.frames, item)
			}
		}
		if len(d.frames) > 0 {
			s.submitted = append(s.submitted, d)
		}
	}
	return s.batch, nil
}

// record notes the duplicates that a submission found and, if it committed, the messages that it stored.
// Items without a transaction id need no entry, because they cannot repeat.
func (s *sinks) record(results []store.PushVerdict, committed bool) {
	for i := range results {
		d, v := s.submitted[i], &results[i]
		for _, dup := range v.Dups {
			if id := d.frames[dup.Index].Push.TransactionID; id != "" {
				d.offsets[id] = dup.Offset
			}
		}
		if !committed || v.Status != store.PushQueued {
			continue
		}
		d.result.Status, d.result.BaseOffset, d.result.CreatedAt = wire.StatusQueued, &v.BaseOffset, v.CreatedAt.UTC().Format(createdAtLayout)
		for k, item := range d.frames {
			if id := item.Push.TransactionID; id != "" {
				d.offsets[id], d.written[item] = v.BaseOffset+int64(k), true
			}
		}
	}
}

// results reports the partitions of a committed cycle, with every item that was not stored again.
func (s *sinks) results() []SinkResult {
	results := make([]SinkResult, len(s.destinations))
	for n, d := range s.destinations {
		results[n] = d.result
		for i, item := range d.items {
			if offset, stored := d.offsets[item.Push.TransactionID]; stored && !d.written[item] {
				results[n].Dups = append(results[n].Dups, SinkDup{Index: i, Offset: offset})
			}
		}
	}
	return results
}
