package settle

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// This file keeps tenants from acknowledging each other's messages and renewing each other's leases.
// The procedures for both take no tenant, so the partitions of a request are checked before anything
// else sees them.

// OwnersDefault is the default of Config.Owners. That many entries take about 20 MB.
const OwnersDefault = 131072

// textNoCursor is the database's error for a partition that does not exist.
const textNoCursor = "consumer not found"

// Start switches the ownership check on if tenancy is off but was used on this database before. The
// ids of other tenants would otherwise be usable by every client.
func (s *Service) Start(ctx context.Context) error {
	if s.checksOwners.Load() {
		return nil
	}
	var found bool
	err := dbcall.RetryRead(ctx, time.Now().Add(s.deadline), func(ctx context.Context) (err error) {
		found, err = s.Store.HasOtherTenants(ctx)
		return err
	})
	if found {
		s.Logger.WarnContext(ctx, "tenancy is off, but the database has queues of other tenants, which this broker does not serve")
	}
	s.checksOwners.Store(found || err != nil) // checking is always safe
	return nil
}

// notOwned returns those of the partitions that are missing or belong to another tenant. It makes at
// most one database call. Only ownership is cached, so unknown ids cannot displace entries, and a
// foreign id takes as long as a missing one.
func (s *Service) notOwned(ctx context.Context, tenant uuid.UUID, n int, partition func(i int) uuid.UUID) (map[uuid.UUID]bool, error) {
	var unknown []uuid.UUID
	var result map[uuid.UUID]bool
	for i := range n {
		id := partition(i)
		if owner, ok := s.owners.Get(id); ok && owner == tenant || result[id] {
			continue
		}
		if result == nil {
			result = make(map[uuid.UUID]bool)
		}
		unknown, result[id] = append(unknown, id), true
	}
	if len(unknown) == 0 {
		return result, nil
	}
	release, err := s.Admission.Acquire(ctx, limits.ClassAck)
	if err != nil {
		return nil, err
	}
	defer release()
	var owned []uuid.UUID
	err = dbcall.RetryRead(ctx, time.Now().Add(s.deadline), func(ctx context.Context) (err error) {
		owned, err = s.Store.OwnedPartitions(ctx, tenant, unknown)
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, id := range owned {
		s.owners.Add(id, tenant)
		delete(result, id)
	}
	return result, nil
}

// ownGroups returns the groups whose partitions belong to the tenant, and rejects the others as the
// database rejects a missing partition. After an error, groups is unchanged.
func (s *Service) ownGroups(ctx context.Context, tenant uuid.UUID, results []wire.AckResult, groups []*group) ([]*group, error) {
	if s.Connected != nil && !s.Connected() && len(groups) > 0 {
		return groups, pgdb.ErrPool // Start has not decided yet
	}
	if !s.checksOwners.Load() {
		return groups, nil
	}
	others, err := s.notOwned(ctx, tenant, len(groups), func(i int) uuid.UUID { return groups[i].partition })
	return slices.DeleteFunc(groups, func(g *group) bool {
		if others[g.partition] {
			g.reject(results, wire.CodeConsumerNotFound, textNoCursor, "")
		}
		return others[g.partition]
	}), err
}

// ownCursors returns the cursors whose partitions belong to the tenant. It does not change at, which
// concurrent renewals of one lease share.
func (s *Service) ownCursors(ctx context.Context, tenant uuid.UUID, at []store.CursorKey) ([]store.CursorKey, error) {
	if !s.checksOwners.Load() {
		return at, nil
	}
	others, err := s.notOwned(ctx, tenant, len(at), func(i int) uuid.UUID { return at[i].PartitionID })
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(at), func(k store.CursorKey) bool { return others[k.PartitionID] }), nil
}
