package streams

import (
	"cmp"
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/produce"
)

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
	result  wire.SinkResult
	items   []*wire.SinkItem
	frames  []*wire.SinkItem        // the items in the current segment
	offsets map[string]int64        // by transaction id, where a message is known to be stored
	written map[*wire.SinkItem]bool // the items with a transaction id that this cycle stored
}

// newSinks gives the items their message ids and groups them by partition.
func (c *cycle) newSinks(producerSub string, items []wire.SinkItem) (*sinks, error) {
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
				result:  wire.SinkResult{Queue: name[0], Partition: name[1], Status: wire.StatusDuplicate},
				offsets: make(map[string]int64), written: make(map[*wire.SinkItem]bool),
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
func (s *sinks) results() []wire.SinkResult {
	results := make([]wire.SinkResult, len(s.destinations))
	for n, d := range s.destinations {
		results[n] = d.result
		for i, item := range d.items {
			if offset, stored := d.offsets[item.Push.TransactionID]; stored && !d.written[item] {
				results[n].Dups = append(results[n].Dups, wire.SinkDup{Index: i, Offset: offset})
			}
		}
	}
	return results
}
