package settle

import (
	"context"
	"errors"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// fullBatch is the report of an ack that completed its whole batch.
var fullBatch = store.AckReport{AckOutcome: store.AckOutcome{OK: true, Released: true}}

// classify separates full batches from the other groups. A full batch has only completed items, and
// either matches a batch that this broker delivered or looks like another broker's batch.
func (s *Service) classify(groups []*group) (full, rest []*group) {
	shared := cursorsOf(groups)
	for _, g := range groups {
		ok := g.lease != "" && !shared[g.cursor()] && g.completed()
		if ok {
			g.batch, ok = s.Registry.Take(g.partition, g.group, g.lease, g.hashes, g.offsets)
			g.foreign = !ok && s.foreign(g, len(groups) == 1)
		}
		if ok || g.foreign {
			full = append(full, g)
		} else {
			rest = append(rest, g)
		}
	}
	return full, rest
}

// foreign reports whether a group is probably a full batch that another broker delivered. The
// database makes the final check. A single message that is alone in its request does not qualify,
// because it is just as likely to be part of a larger batch.
func (s *Service) foreign(g *group, alone bool) bool {
	return (len(g.hashes) > 1 || !alone) && s.Registry.Foreign(g.lease) && !s.partial.Contains(g.lease) &&
		(g.offsets == nil || store.Consecutive(g.offsets))
}

// row returns the cursor update for a full batch.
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

// cursorsOf reports for each cursor whether more than one group uses it. It returns nil in the
// common case of a single group.
func cursorsOf(groups []*group) map[store.CursorKey]bool {
	if len(groups) < 2 {
		return nil
	}
	shared := make(map[store.CursorKey]bool, len(groups))
	for _, g := range groups {
		k := g.cursor()
		_, seen := shared[k]
		shared[k] = seen
	}
	return shared
}

// commit moves the cursors of full batches to their ends. It returns the groups that must be
// retried by hash. An error means that nothing was changed.
func (s *Service) commit(ctx context.Context, tenant uuid.UUID, results []wire.AckResult, full []*group) (again []*group, err error) {
	if len(full) == 0 {
		return nil, nil
	}
	batches := make([]store.AckRow, len(full))
	for i, g := range full {
		batches[i] = g.row()
	}
	outcomes, err := s.Batches.Ack(ctx, batches)
	if err != nil {
		s.putBack(full...)
		return nil, err
	}
	overloaded := 0
	for i, g := range full {
		switch v := outcomes[i]; v.State {
		case round.Committed:
			out := fullBatch
			out.Conflated, out.Skipped = v.Conflated, v.Skipped
			g.accept(results, &out)
			s.finish(tenant, g, &out.AckOutcome, true)
		case round.Rejected:
			s.partial.Add(g.lease, struct{}{})
			again = append(again, g)
		case round.Unknown:
			g.unsure = true
			again = append(again, g)
		default:
			s.fail(ctx, results, g, v.Err)
			if errors.Is(v.Err, ErrOverloaded) {
				overloaded++
			}
		}
	}
	if overloaded == len(full) {
		return nil, ErrOverloaded
	}
	return again, nil
}

// fail fails a full batch and returns it to the registry for the client's next attempt.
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
