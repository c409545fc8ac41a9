package ack

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/cache/leases"
	"github.com/queenmq/queen/services/broker/internal/cache/partitions"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/engine/deadletter"
	"github.com/queenmq/queen/services/broker/internal/engine/errtext"
)

// The wire texts for items that could not act.
const (
	textStale = "already committed: the cursor moved past this message before this ack"
	textLost  = "unresolvable: transaction not in the ack window (hash purged or never pushed); if leased, the message redelivers"
	// These two take the offset.
	textMismatched = "invalid offset: the message at %d has another transactionId"
	textOutside    = "invalid offset: %d is not in the leased batch"
)

type groupKey struct {
	partition    uuid.UUID
	lease, group string
}

// group is the part of a request that is one database call.
type group struct {
	groupKey
	items    []int // positions in the request
	hashes   [][16]byte
	statuses []store.AckStatus
	offsets  []int64 // nil if no item carries one
	// unleased are those of the items that name no lease, if the others do; see join.
	unleased *group
	// batch is set while the group is known to be a whole batch.
	batch leases.Taken
	// foreign is set in its place when the database has to find that out.
	foreign bool
	// unsure is set when the batch may have been committed, and the answer lost.
	unsure bool
	// err is why the group, or its dead letter, was not carried out.
	err error
}

// split sorts items into groups, in order of appearance, and answers those whose
// partition id is none. Items of a group mostly stand together: it is looked up once
// for all of them, and they lie in memory that is made once for all groups.
func split(items []wire.AckItem, results []wire.AckResult) []*group {
	var groups []*group
	byKey := make(map[groupKey]*group)
	room := group{
		items: make([]int, 0, len(items)), hashes: make([][16]byte, 0, len(items)), statuses: make([]store.AckStatus, 0, len(items)),
	}
	var g *group // of the item before
	for i := range items {
		it := &items[i]
		if g == nil || !together(it, &items[i-1]) {
			g.close()
			id, err := partitions.ParseID(it.PartitionID)
			if err != nil {
				g, results[i].Error = nil, err.Error()
				continue
			}
			key := groupKey{id, it.LeaseID, it.Group}
			if g = byKey[key]; g == nil {
				g = &group{groupKey: key, items: room.items[i:i], hashes: room.hashes[i:i], statuses: room.statuses[i:i]}
				byKey[key] = g
				groups = append(groups, g)
			}
		}
		g.add(i, it)
	}
	return groups
}

// join moves items that name no lease into the first group that names one for the same
// cursor. In a call of their own they would not see its failed items, and could move the
// cursor past them.
func join(groups []*group, items []wire.AckItem) []*group {
	if len(groups) < 2 || !slices.ContainsFunc(groups, func(g *group) bool { return g.lease == "" }) {
		return groups
	}
	leased := make(map[groupKey]*group)
	for _, g := range slices.Backward(groups) {
		if g.lease != "" {
			leased[groupKey{g.partition, "", g.group}] = g
		}
	}
	return slices.DeleteFunc(groups, func(g *group) bool {
		into := leased[g.groupKey]
		if into == nil {
			return false
		}
		positions := slices.Concat(into.items, g.items)
		slices.Sort(positions)
		*into = group{groupKey: into.groupKey, unleased: g}
		for _, i := range positions {
			into.add(i, &items[i])
		}
		return true
	})
}

// add appends the item at position i of the request.
func (g *group) add(i int, it *wire.AckItem) {
	offset := store.NoOffset
	if it.HasOffset {
		offset = it.Offset
	}
	g.offsets = store.AppendOffset(g.offsets, len(g.items), offset)
	g.items = append(g.items, i)
	g.hashes = append(g.hashes, segment.Hash(it.TransactionID))
	g.statuses = append(g.statuses, store.AckStatus(it.Status))
}

// together says that two items are of one group.
func together(a, b *wire.AckItem) bool {
	return a.PartitionID == b.PartitionID && a.LeaseID == b.LeaseID && a.Group == b.Group
}

// close leaves the memory behind the items of a group to the next one. A group that
// goes on later gets some of its own.
func (g *group) close() {
	if g != nil {
		g.items, g.hashes, g.statuses = slices.Clip(g.items), slices.Clip(g.hashes), slices.Clip(g.statuses)
	}
}

// completed says that nothing but success was reported.
func (g *group) completed() bool {
	for _, s := range g.statuses {
		if s != store.AckCompleted {
			return false
		}
	}
	return true
}

// runGroup makes the call of one group and fills in its results.
func (s *Service) runGroup(
	ctx context.Context, calls *dbcall.RetrySeries, deadline time.Time, tenant uuid.UUID, items []wire.AckItem, results []wire.AckResult, g *group,
) {
	s.Registry.Forget(g.partition, g.group, g.lease)
	out, err := s.submit(ctx, calls, deadline, g)
	if err == nil && !out.OK && g.unsure {
		out, err = s.settled(ctx, deadline, g, out)
	}
	if err != nil {
		s.logFailure(ctx, "acknowledge", g, err)
		g.abort(results, err)
		return
	}
	if !out.OK {
		g.reject(results, out.Error)
		if g.unleased != nil { // a lease that is not valid does not concern them
			s.runGroup(ctx, calls, deadline, tenant, items, results, g.unleased)
			g.err = g.unleased.err
		}
		return
	}
	s.Admission.Commit()
	g.accept(results, &out)
	if out.DLQ {
		s.handOff(ctx, deadline, items, results, g, &out)
	}
	if out.Released {
		s.Late.Forget(g.lateLease())
		// After a lost answer the partition may long be leased anew: it has to be looked at, not cleared.
		s.released(tenant, g, !out.DLQ && !out.Dropped && g.completed() && !g.unsure)
	}
}

// submit sends a group to the database, and again with the ids of old messages if it asks
// for them. It asks once more only if a purge or another lease came in between.
func (s *Service) submit(ctx context.Context, calls *dbcall.RetrySeries, deadline time.Time, g *group) (out store.AckReport, err error) {
	lease := g.lateLease()
	acks := store.AckItems{
		CursorKey: lease.CursorKey, Worker: g.lease, Hashes: g.hashes, Statuses: g.statuses, Offsets: g.offsets, Old: s.Late.Known(lease),
	}
	for {
		err = calls.Do(ctx, deadline, func(ctx context.Context) (err error) {
			out, err = s.Store.AckItems(ctx, acks)
			return err
		})
		if err != nil || out.Purged.Empty() {
			return out, err
		}
		if acks.Old, err = s.Late.Read(ctx, deadline, lease, out.Purged); err != nil {
			return out, err
		}
	}
}

func (g *group) lateLease() Lease {
	return Lease{CursorKey: store.CursorKey{PartitionID: g.partition, Group: g.group}, Worker: g.lease}
}

// settled looks whether a refusal only says that the batch was committed before
// its answer was lost. A cursor at the end of the batch proves that all of it is
// done.
func (s *Service) settled(ctx context.Context, deadline time.Time, g *group, rejection store.AckReport) (store.AckReport, error) {
	var committed int64
	var found bool
	err := dbcall.RetryRead(ctx, deadline, func(ctx context.Context) error {
		var err error
		committed, found, err = s.Store.Cursor(ctx, g.partition, g.group)
		return err
	})
	if err == nil && found && committed >= g.batch.End {
		return wholeBatch, nil
	}
	return rejection, err
}

// handOff completes a dead-letter request and adjusts the results: the lease
// ends with it, or the item that asked for it is rejected.
func (s *Service) handOff(ctx context.Context, deadline time.Time, items []wire.AckItem, results []wire.AckResult, g *group, out *store.AckReport) {
	head := out.Effects.Head()
	rejection, err := s.Letters.File(ctx, deadline, deadletter.Poison{
		PartitionID: g.partition, Group: g.group, Worker: out.Worker, Offset: out.Offset,
		Reason: deadletter.Reason(len(g.items), head, func(n int) *wire.AckItem { return &items[g.items[n]] }),
	})
	switch r := &results[g.items[head]]; {
	case err != nil:
		s.logFailure(ctx, "dead-letter", g, err)
		g.err, r.Success, r.Error, r.Detail = err, false, errtext.Of(err), errtext.Detail(err)
	case rejection != "":
		r.Success, r.Error = false, rejection
	default:
		s.Counters.DeadLettered()
		r.DLQ, out.Released = true, true
		for _, i := range g.items {
			results[i].LeaseReleased = true
		}
	}
}

// abort reports that the call of a group has failed.
func (g *group) abort(results []wire.AckResult, err error) {
	g.err = err
	g.reject(results, errtext.Of(err))
	detail := errtext.Detail(err)
	for _, i := range g.items {
		results[i].Detail = detail
	}
}

// reject gives every item of the group the same error.
func (g *group) reject(results []wire.AckResult, text string) {
	for _, i := range g.items {
		results[i].Success, results[i].Error = false, text
	}
}

// accept reports a group that was carried out, with the items that could not act.
func (g *group) accept(results []wire.AckResult, out *store.AckReport) {
	for n, i := range g.items {
		r := &results[i]
		r.Error = ""
		switch out.Effects.Of(n) {
		case store.EffectApplied, store.EffectHead:
		case store.EffectUnapplied:
			r.Unapplied = true
		case store.EffectNoop:
			r.Noop = true
		case store.EffectStale:
			r.Error = textStale
		case store.EffectMismatched:
			r.Error = fmt.Sprintf(textMismatched, g.offsets[n])
		case store.EffectOutside:
			r.Error = fmt.Sprintf(textOutside, g.offsets[n])
		default:
			r.Error = textLost
		}
		r.Success, r.LeaseReleased = r.Error == "", out.Released
	}
}

// released tells whom it concerns that a lease has ended; full says that its whole
// batch was settled.
func (s *Service) released(tenant uuid.UUID, g *group, full bool) {
	s.Registry.Released(g.partition, g.group, g.lease)
	s.Announcer.Released(tenant, g.partition, g.group, "", "", full)
}

func (s *Service) logFailure(ctx context.Context, step string, g *group, err error) {
	s.Counters.DatabaseFailed()
	s.failures.Do(func() {
		partition, _ := s.Partitions.Get(g.partition)
		s.Logger.ErrorContext(ctx, "ack failed", slog.String(logging.KeyStep, step), slog.String(logging.KeyQueue, partition.Queue),
			slog.String(logging.KeyPartition, partition.Partition), slog.String(logging.KeyPartitionID, g.partition.String()),
			slog.String(logging.KeyGroup, g.group), logging.Err(err))
	})
}
