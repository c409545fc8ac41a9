package ack

import (
	"context"
	"errors"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/fusion/ackfusion"
)

// wholeBatch is the report of an ack that completed its batch.
var wholeBatch = store.AckReport{AckOutcome: store.AckOutcome{OK: true, Released: true}}

// sort tells the groups that are exactly a batch which this broker has delivered,
// or look like one of another broker, all of it completed, from the rest.
func (s *Service) sort(groups []*group) (whole, rest []*group) {
	shared := cursorsOf(groups)
	for _, g := range groups {
		ok := g.lease != "" && !shared[store.CursorKey{PartitionID: g.partition, Group: g.group}] && g.completed()
		if ok {
			g.batch, ok = s.Registry.Take(g.partition, g.group, g.lease, g.hashes, g.offsets)
			g.foreign = !ok && s.foreign(g)
		}
		if ok || g.foreign {
			whole = append(whole, g)
		} else {
			rest = append(rest, g)
		}
	}
	return whole, rest
}

// foreign says that a group is likely to be a whole batch that another broker has
// delivered; the database decides. A single message is as likely to be a part of one.
func (s *Service) foreign(g *group) bool {
	return len(g.hashes) > 1 && s.Registry.Foreign(g.lease) && !s.piecemeal.Contains(g.lease) &&
		(g.offsets == nil || store.Consecutive(g.offsets))
}

// row is the cursor move of a whole batch.
func (g *group) row() store.AckRow {
	row := store.AckRow{PartitionID: g.partition, Group: g.group, Worker: g.lease, End: g.batch.End, Count: len(g.hashes)}
	if g.foreign {
		row.Hashes = g.hashes
		if g.offsets != nil {
			row.End = g.offsets[len(g.offsets)-1]
		}
	}
	return row
}

// cursorsOf finds the cursors on which more than one group acts; nil for none,
// which is the rule.
func cursorsOf(groups []*group) map[store.CursorKey]bool {
	if len(groups) < 2 {
		return nil
	}
	shared := make(map[store.CursorKey]bool, len(groups))
	for _, g := range groups {
		k := store.CursorKey{PartitionID: g.partition, Group: g.group}
		_, seen := shared[k]
		shared[k] = seen
	}
	return shared
}

// commit moves the cursors of whole batches to their ends. It returns the groups
// that have to go by their hashes. An error means that nothing was changed.
func (s *Service) commit(ctx context.Context, tenant uuid.UUID, results []wire.AckResult, whole []*group) (again []*group, err error) {
	if len(whole) == 0 {
		return nil, nil
	}
	batches := make([]store.AckRow, len(whole))
	for i, g := range whole {
		batches[i] = g.row()
	}
	verdicts, err := s.Batches.Ack(ctx, batches)
	if err != nil {
		s.putBack(whole...)
		return nil, err
	}
	overloaded := 0
	for i, g := range whole {
		switch v := verdicts[i]; v.State {
		case ackfusion.Committed:
			g.accept(results, &wholeBatch)
			s.released(tenant, g, true)
		case ackfusion.Rejected:
			s.piecemeal.Add(g.lease, struct{}{})
			again = append(again, g)
		case ackfusion.Unknown:
			if g.foreign { // without its end the cursor cannot tell what became of it
				s.fail(ctx, results, g, v.Err)
				continue
			}
			g.unsure = true
			again = append(again, g)
		default:
			s.fail(ctx, results, g, v.Err)
			if errors.Is(v.Err, ErrOverloaded) {
				overloaded++
			}
		}
	}
	if overloaded == len(whole) {
		return nil, ErrOverloaded
	}
	return again, nil
}

// fail refuses a group of which nothing was committed. The batch is remembered for
// the next try.
func (s *Service) fail(ctx context.Context, results []wire.AckResult, g *group, err error) {
	s.putBack(g)
	if !errors.Is(err, ErrOverloaded) {
		s.logFailure(ctx, "acknowledge", g, err)
	}
	g.abort(results, err)
}

func (s *Service) putBack(groups ...*group) {
	for _, g := range groups {
		if !g.foreign {
			s.Registry.PutBack(g.batch)
		}
	}
}
