package settle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/signal"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// Error texts for items that had no effect.
const (
	textStale = "already committed: the cursor moved past this message before this ack"
	textLost  = "unresolvable: transaction not in the ack window (hash purged or never pushed); if leased, the message redelivers"
	// These two are formatted with the item's offset.
	textMismatched = "invalid offset: the message at %d has another transactionId"
	textOutside    = "invalid offset: %d is not in the leased batch"
)

type groupKey struct {
	partition    uuid.UUID
	lease, group string
}

// group is the items of a request that share a partition, a lease and a consumer group. They are
// acknowledged in one database call.
type group struct {
	groupKey
	items    []int // positions in the request
	hashes   [][16]byte
	statuses []store.AckStatus
	offsets  []int64            // nil if no item has an offset
	failures []store.AckFailure // see AppendFailure
	// skipped is the number of offsets that a conflated lease passed without their delivery.
	skipped int64
	// unleased holds the items without a lease id that join merged into this group.
	unleased *group
	// batch is set if the registry recognized the group as a full batch.
	batch Taken
	// foreign is set instead if the database has to check that the group is a full batch.
	foreign bool
	// unsure is set if the database's response was lost, so the batch may have been committed.
	unsure bool
	// err is the error that failed the group or its dead letter.
	err error
}

// split groups the items in order of first appearance, and rejects those with an invalid partition
// id. The items of a group are usually adjacent, so the group is looked up once per run of items,
// and all groups share one set of backing arrays.
func split(items []wire.AckItem, results []wire.AckResult) []*group {
	var groups []*group
	byKey := make(map[groupKey]*group)
	backing := group{
		items: make([]int, 0, len(items)), hashes: make([][16]byte, 0, len(items)), statuses: make([]store.AckStatus, 0, len(items)),
	}
	var g *group // the group of the previous item
	for i := range items {
		it := &items[i]
		if g == nil || !together(it, &items[i-1]) {
			g.close()
			id, err := queues.ParsePartitionID(it.PartitionID)
			if err != nil {
				g, results[i].Code, results[i].Error = nil, wire.CodeInvalidPartitionID, err.Error()
				continue
			}
			key := groupKey{id, it.LeaseID, it.Group}
			if g = byKey[key]; g == nil {
				g = &group{groupKey: key, items: backing.items[i:i], hashes: backing.hashes[i:i], statuses: backing.statuses[i:i]}
				byKey[key] = g
				groups = append(groups, g)
			}
		}
		g.add(i, it)
	}
	return groups
}

// join moves items without a lease id into the first group that has one for the same cursor. A
// separate call would not see that group's failed items, and could move the cursor past them.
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
	g.failures = AppendFailure(g.failures, len(g.items), it)
	g.items = append(g.items, i)
	g.hashes = append(g.hashes, segment.Hash(it.TransactionID))
	g.statuses = append(g.statuses, store.AckStatus(it.Status))
}

// together reports whether two items belong to the same group.
func together(a, b *wire.AckItem) bool {
	return a.PartitionID == b.PartitionID && a.LeaseID == b.LeaseID && a.Group == b.Group
}

// close clips the group's slices, because the next group uses the memory that follows them. If the
// group gets more items later, append reallocates.
func (g *group) close() {
	if g != nil {
		g.items, g.hashes, g.statuses = slices.Clip(g.items), slices.Clip(g.hashes), slices.Clip(g.statuses)
	}
}

// completed reports whether every item has the status completed.
func (g *group) completed() bool {
	for _, s := range g.statuses {
		if s != store.AckCompleted {
			return false
		}
	}
	return true
}

// locked reports whether the group's last attempt found its cursor locked.
func (g *group) locked() bool { return errors.Is(g.err, sqlcall.ErrLocked) }

func (g *group) sharesCursor(other *group) bool {
	return g.partition == other.partition && g.group == other.group
}

func (g *group) cursor() store.CursorKey {
	return store.CursorKey{PartitionID: g.partition, Group: g.group}
}

func (g *group) lateLease() Lease { return Lease{CursorKey: g.cursor(), Worker: g.lease} }

// giveUp fails a group, and logs the error if it is the database's.
func (s *Service) giveUp(ctx context.Context, r *request, g *group, err error) {
	if g.abort(r.results, err); !g.locked() && !errors.Is(err, ErrOverloaded) {
		s.logFailure(ctx, "acknowledge", g, err)
	}
}

// abort fails every item of the group with err.
func (g *group) abort(results []wire.AckResult, err error) {
	g.err = err
	g.reject(results, wire.CodeUnavailable, dbcall.ErrorText(err), dbcall.DetailAfter(g.unsure, err))
}

// reject gives every item of the group the same error.
func (g *group) reject(results []wire.AckResult, code wire.AckCode, text, detail string) {
	for _, i := range g.items {
		r := &results[i]
		r.Success, r.Code, r.Error, r.Detail = false, code, text, detail
	}
}

// accept fills in the results of a committed group, including errors for items that had no effect.
func (g *group) accept(results []wire.AckResult, out *store.AckReport) {
	for n, i := range g.items {
		r := &results[i]
		effect := out.Effects.Of(n)
		r.Code, r.Error, r.Detail, r.AckConsequence = "", "", "", Consequence(&out.AckOutcome, effect)
		switch effect {
		case store.EffectApplied, store.EffectHead:
		case store.EffectUnapplied:
			r.Unapplied = true
		case store.EffectNoop:
			r.Noop = true
		case store.EffectStale:
			r.Code, r.Error = wire.CodeAlreadyCommitted, textStale
		case store.EffectMismatched:
			r.Code, r.Error = wire.CodeInvalidOffset, fmt.Sprintf(textMismatched, g.offsets[n])
		case store.EffectOutside:
			r.Code, r.Error = wire.CodeInvalidOffset, fmt.Sprintf(textOutside, g.offsets[n])
		default:
			r.Code, r.Error = wire.CodeUnknownMessage, textLost
		}
		r.Success, r.LeaseReleased = r.Error == "", out.Released
	}
}

// finish reports the outcome of an accepted group to the registry and the announcer. full is as for
// Announce.
func (s *Service) finish(tenant uuid.UUID, g *group, out *store.AckOutcome, full bool) {
	if out.Released {
		g.skipped = out.Skipped
		s.Registry.Released(g.partition, g.group, g.lease)
	}
	Announce(s.Announcer, tenant, g.cursor(), g.lease, out, full)
}

func (s *Service) logFailure(ctx context.Context, step string, g *group, err error) {
	if sqlcall.Suspended(err) {
		return
	}
	s.Counters.DatabaseFailed()
	s.failures.Do(func() {
		partition, _ := s.Partitions.Get(g.partition)
		s.Logger.ErrorContext(ctx, "ack failed", slog.String(logging.KeyStep, step), slog.String(logging.KeyQueue, partition.Queue),
			slog.String(logging.KeyPartition, partition.Partition), slog.String(logging.KeyPartitionID, g.partition.String()),
			slog.String(logging.KeyGroup, g.group), logging.Err(err))
	})
}

// This file converts between the store's and the client's view of an ack. Transactions use it too.

// Announcer is notified when a lease or a wait ends.
type Announcer interface {
	Released(tenant, partition uuid.UUID, group, lease, queue, name string, full bool)
	Held(tenant, partition uuid.UUID, group, queue, name string, wait time.Duration)
	Stopped(partition uuid.UUID, group string, offset int64)
}

// Announce reports what an ack did to its partition, if it ended a lease or a wait. full is true if
// every item was completed.
func Announce(a Announcer, tenant uuid.UUID, at store.CursorKey, lease string, out *store.AckOutcome, full bool) {
	if out.Released && !full {
		a.Stopped(at.PartitionID, at.Group, out.Offset)
	}
	switch {
	case out.Halted:
		a.Held(tenant, at.PartitionID, at.Group, out.Queue, out.Partition, signal.NoEnd)
	case out.Delay > 0:
		a.Held(tenant, at.PartitionID, at.Group, out.Queue, out.Partition, out.Delay)
	case out.Released || out.WaitEnded:
		a.Released(tenant, at.PartitionID, at.Group, lease, "", "", full && out.Released && !out.DLQ && !out.Dropped)
	}
}

// AppendFailure adds the failure of the item at position n to those of the items before it. The
// list stays nil until an item that is not completed has an error text or a delay.
func AppendFailure(failures []store.AckFailure, n int, it *wire.AckItem) []store.AckFailure {
	var f store.AckFailure
	if it.Status != wire.AckCompleted {
		f = store.AckFailure{Error: it.Error, Delay: time.Duration(it.DelayMs) * time.Millisecond, HasDelay: it.HasDelay}
	}
	if failures == nil && f == (store.AckFailure{}) {
		return nil
	}
	return append(append(failures, make([]store.AckFailure, n-len(failures))...), f)
}

// Consequence returns what the result of an item with the given effect says about its partition.
func Consequence(out *store.AckOutcome, effect store.AckEffect) (c wire.AckConsequence) {
	if effect == store.EffectHead {
		c.Halted, c.DelayMs = out.Halted, out.Delay.Milliseconds()
	}
	if effect == store.EffectHead || effect == store.EffectApplied {
		c.Conflated, c.Skipped = out.Conflated, out.Skipped
	}
	return c
}
