package streams

import (
	"cmp"
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/collector"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/settle"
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
func (s *Service) Cycle(ctx context.Context, tenant uuid.UUID, producerSub string, req CycleRequest) (resp wire.CycleResponse, err error) {
	defer func() { s.metrics.cycle(&resp, err) }()
	c := &cycle{Service: s, request: storeCycle(tenant, &req), until: time.Now().Add(deadline)}
	if c.sinks, err = c.newSinks(producerSub, req.Sinks); err != nil {
		return resp, err
	}
	if req.Ack != nil && req.Ack.TransactionID != "" {
		c.request.Ack.Old = s.Acks.Late.Known(c.lease())
	}
	out, err := c.commit(ctx)
	for err == nil && (out.Code == store.StreamDuplicate || !out.Purged.Empty()) {
		if time.Until(c.until) <= 0 { // other writers keep storing ids of this cycle
			return resp, limits.ErrOverloaded
		}
		if !out.Purged.Empty() {
			s.Acks.Late.Read(ctx, c.until, []settle.PurgedIDs{{Lease: c.lease(), Offsets: out.Purged}}, func(_ int, ids *store.OldIDs, failure error) {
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
	return c.response(&out), nil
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
		c.Worker, c.Ack = a.LeaseID, &store.CycleAck{OK: a.OK, Count: a.Count, Hash: req.ackIdentity}
	}
	return c
}

// commit packs the sink messages that are not known to be duplicates, and submits the cycle. It retries
// errors after which nothing was written.
func (c *cycle) commit(ctx context.Context) (out store.CycleResult, err error) {
	batch, err := c.sinks.newBatch(ctx)
	if err != nil {
		return out, c.failure(err)
	}
	if err := batch.Admit(ctx, c.request.PartitionID); err != nil {
		return out, err
	}
	if err := batch.Pack(ctx, false); err != nil {
		return out, err
	}
	if err := batch.SetWatermarks(ctx); err != nil {
		return out, err
	}
	var last, unpackable, notAdmitted error
	submit := func(ctx context.Context) (err error) {
		if store.MustEncrypt(last) {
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
	err = dbcall.WhileLocked(ctx, c.until, func(ctx context.Context) error {
		var release func()
		if release, notAdmitted = c.Admission.Acquire(ctx, limits.ClassPush); notAdmitted != nil {
			return notAdmitted
		}
		defer release()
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
		if !r.Ack.OK {
			acked.AckFailed = int64(r.Ack.Count)
		}
		tally.Add(collector.Queue(r.Tenant, out.Queue), &acked)
		if out.Ack.Released {
			c.Registry.Released(r.PartitionID, r.Group, r.Worker)
			c.Announcer.Released(r.Tenant, r.PartitionID, r.Group, r.Worker, out.Queue, out.Partition, r.Ack.OK)
		}
	}
	c.Counters.AddTally(&tally, &collector.Counts{Transactions: 1})
	batch.Announce(c.Announcer.Wake)
}

func (c *cycle) response(out *store.CycleResult) wire.CycleResponse {
	resp := wire.CycleResponse{
		Success: out.Code == "", QueryID: c.request.QueryID, PartitionID: c.request.PartitionID,
		StateOps: out.StateOps, Pushes: []wire.SinkResult{}, Error: out.Error, Code: out.Code,
	}
	if out.Queue != "" {
		resp.Queue = &out.Queue
	}
	if resp.Success {
		c.sinks.record(out.Pushes, true)
		resp.Pushes = c.sinks.results()
	}
	if out.Ack != nil {
		resp.Ack = &wire.CycleAckResult{Success: true, Count: out.Ack.Count, Released: out.Ack.Released}
	}
	return resp
}
