package settle

import (
	"context"
	"errors"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/peers"
	"github.com/queenmq/queen/services/broker/internal/round"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// route returns the link to the broker that has claimed the messages, or nil and the reason to acknowledge
// them here.
func (s *Service) route(groups []*group, items int) (*peers.Link, peers.Reason) {
	lease := groups[0].lease
	link, reason := s.Forwarder.RouteLease(lease)
	switch {
	case link == nil:
	case items > peers.MaxMessages:
		return nil, peers.Large
	case s.declined.Contains(lease), slices.ContainsFunc(groups, func(g *group) bool { return g.lease != lease || !g.completed() }):
		return nil, peers.Ineligible
	}
	return link, reason
}

// forward offers a small request that completes messages of one lease to the broker that has claimed them.
// That broker commits the full batches among the groups, and forward returns the others.
func (s *Service) forward(ctx context.Context, tenant uuid.UUID, results []wire.AckResult, groups []*group) (rest []*group) {
	link, reason := s.route(groups, len(results))
	if link == nil {
		s.Forwarder.CountLocal(peers.AckCall, reason)
		return groups
	}
	call := &peers.Ack{Tenant: tenant, Lease: groups[0].lease, Batches: make([]peers.Batch, len(groups))}
	for i, g := range groups {
		call.Batches[i] = peers.Batch{PartitionID: g.partition, Group: g.group, Hashes: g.hashes, Offsets: g.offsets}
	}
	acked, err := link.Ack(ctx, call)
	for i, g := range groups {
		if err != nil || !acked[i].Committed {
			// The first attempt may still commit. That is harmless, because it needs the lease.
			g.unsure, rest = errors.Is(err, peers.ErrLost) || err == nil && acked[i].Failed, append(rest, g)
			continue
		}
		out := fullBatch
		out.Conflated, out.Skipped, g.skipped = acked[i].Conflated, acked[i].Skipped, acked[i].Skipped
		g.accept(results, &out)
		s.Registry.Forget(g.partition, g.group, g.lease)
		s.Registry.Released(g.partition, g.group, g.lease)
	}
	switch {
	case err != nil, anyUnsure(rest):
		s.Forwarder.CountLocal(peers.AckCall, peers.ReasonOf(err))
	case len(rest) > 0:
		s.declined.Add(call.Lease, struct{}{})
		s.Forwarder.CountLocal(peers.AckCall, peers.Ineligible)
	default:
		s.Forwarder.CountForwarded(peers.AckCall)
	}
	return rest
}

// ForPeer is peers.Engine.Ack. The peer has checked that the partitions are the tenant's, and counts
// the messages.
func (s *Service) ForPeer(ctx context.Context, call *peers.Ack) ([]peers.Acked, peers.Reason) {
	acked := make([]peers.Acked, len(call.Batches))
	var rows []store.AckRow
	var results []*peers.Acked
	for i, b := range call.Batches {
		if batch, ok := s.Registry.Take(b.PartitionID, b.Group, call.Lease, b.Hashes, b.Offsets); ok {
			rows = append(rows, store.AckRow{PartitionID: b.PartitionID, Group: b.Group, Worker: call.Lease, End: batch.End, Count: len(b.Hashes)})
			results = append(results, &acked[i])
		}
	}
	if len(rows) == 0 {
		return acked, ""
	}
	outcomes, err := s.Batches.Ack(ctx, rows)
	if err != nil {
		return nil, peers.Overloaded
	}
	for i, v := range outcomes {
		failed := v.Err != nil && !sqlcall.Suspended(v.Err) // the peer must not take a suspension for an unknown outcome
		*results[i] = peers.Acked{Committed: v.State == round.Committed, Failed: failed, Conflated: v.Conflated, Skipped: v.Skipped}
		if r := &rows[i]; v.State == round.Committed {
			s.Registry.Released(r.PartitionID, r.Group, r.Worker)
			s.Announcer.Released(call.Tenant, r.PartitionID, r.Group, r.Worker, "", "", true)
		}
	}
	return acked, ""
}
