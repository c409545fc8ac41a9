package settle

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// CursorCheck reports whether the cursors of a lease may be renewed. A nil one allows all.
type CursorCheck func(at []store.CursorKey) bool

// Extend renews every live lease of the tenant with the given id. The registry knows the cursors of
// leases that this broker has granted or renewed. Any other lease is searched for in the database once.
func (s *Service) Extend(ctx context.Context, tenant uuid.UUID, leaseID string, seconds int, check CursorCheck) (wire.ExtendResult, error) {
	res := wire.ExtendResult{LeaseID: leaseID}
	deadline := time.Now().Add(s.deadline)
	at, err := s.cursors(ctx, leaseID)
	if err == nil {
		at, err = s.ownCursors(ctx, tenant, at)
	}
	if err != nil || len(at) == 0 || check != nil && !check(at) {
		return res, err
	}
	began := time.Now()
	err = dbcall.WhileLocked(ctx, deadline, func(time.Duration) error {
		r, err := s.renew(ctx, deadline, leaseID, seconds, at)
		res.Renewed, res.ExpiresAt = r.Renewed, r.ExpiresAt
		if r.Locked > 0 && (r.Renewed == 0 || time.Since(began) < partialRenewalAfter) {
			return sqlcall.ErrLocked
		}
		return err
	})
	if res.Renewed > 0 {
		return res, nil
	}
	return res, err
}

// partialRenewalAfter is how long a renewal repeats for locked cursors once it has renewed others. It
// then responds without them, so that the client's next renewal of the others is not late.
const partialRenewalAfter = time.Second

// renew renews the cursors that are not locked.
func (s *Service) renew(ctx context.Context, deadline time.Time, leaseID string, seconds int, at []store.CursorKey) (r store.Renewal, err error) {
	release, err := s.Admission.Acquire(ctx, limits.ClassAck)
	if err != nil {
		return r, err
	}
	defer release()
	err = dbcall.Retry(ctx, deadline, func(ctx context.Context) (err error) {
		r, err = s.Store.RenewCursors(ctx, leaseID, seconds, at, false)
		return err
	})
	if err == nil && r.Renewed > 0 {
		s.Admission.Commit()
		s.Registry.Keep(leaseID, partitionsOf(at), time.Duration(min(seconds, maxKeep))*time.Second)
	}
	return r, err
}

// maxKeep limits how long the registry remembers a renewed lease, in seconds. After that, the next
// renewal searches for it again.
const maxKeep = 24 * 60 * 60

// cursors returns all cursors on which the lease may be live.
func (s *Service) cursors(ctx context.Context, leaseID string) ([]store.CursorKey, error) {
	known, ok := s.Registry.Partitions(leaseID)
	if !ok {
		return s.finder.Do(ctx, leaseID, s.Admission.Timeout())
	}
	at := make([]store.CursorKey, len(known))
	for i, l := range known {
		at[i] = store.CursorKey{PartitionID: l.Partition, Group: l.Group}
	}
	return at, nil
}

func partitionsOf(at []store.CursorKey) []LeasedPartition {
	out := make([]LeasedPartition, len(at))
	for i, k := range at {
		out[i] = LeasedPartition{Partition: k.PartitionID, Group: k.Group}
	}
	return out
}

// maxSearchPause bounds the pause after a search for leases.
const maxSearchPause = 5 * time.Second

// findLeases looks up the cursors of leases that the registry does not know. The search reads
// every cursor, so one search serves all waiting requests and is followed by a pause of twice
// its duration. Unknown leases thus never take more than a third of one connection.
func (s *Service) findLeases(batch []*dbcall.Waiter[string, []store.CursorKey]) {
	began := time.Now()
	workers := make([]string, len(batch))
	for i, w := range batch {
		workers[i] = w.In
	}
	slices.Sort(workers)
	ctx := context.Background()
	var found map[string][]store.CursorKey
	release, err := s.Admission.Acquire(ctx, limits.ClassAck)
	if err == nil {
		workers = slices.Compact(workers)
		err = dbcall.RetryRead(ctx, began.Add(s.deadline), func(ctx context.Context) (err error) {
			found, err = s.Store.FindLeases(ctx, workers)
			return err
		})
		release()
	}
	for _, w := range batch {
		w.Finish(found[w.In], err)
	}
	time.Sleep(min(2*time.Since(began), maxSearchPause))
}

// LeaseStates returns the state of each lease. It always asks the database, because any broker may have
// ended a lease or paused its group. A lease that has ended is announced, because queen.ack cannot do that.
func (s *Service) LeaseStates(ctx context.Context, tenant uuid.UUID, leases []store.CursorLease) (states []string, err error) {
	release, err := s.Admission.Acquire(ctx, limits.ClassAck)
	if err != nil {
		return nil, err
	}
	defer release()
	err = dbcall.RetryRead(ctx, time.Now().Add(s.deadline), func(ctx context.Context) (err error) {
		states, err = s.Store.LeaseStates(ctx, tenant, leases)
		return err
	})
	s.announceIn(store.LeaseEnded, tenant, leases, states)
	return states, err
}

// Shorten hands back the messages of each lease that come after its offset, and returns the states of the leases.
func (s *Service) Shorten(ctx context.Context, tenant uuid.UUID, leases []store.CursorLease, offsets []int64) (states []string, err error) {
	release, err := s.Admission.Acquire(ctx, limits.ClassAck)
	if err != nil {
		return nil, err
	}
	defer release()
	for _, l := range leases {
		s.Registry.Forget(l.PartitionID, l.Group, l.Worker)
	}
	err = dbcall.Retry(ctx, time.Now().Add(s.deadline), func(ctx context.Context) (err error) {
		states, err = s.Store.ShortenLeases(ctx, tenant, leases, offsets)
		return err
	})
	s.announceIn(store.LeaseShortened, tenant, leases, states)
	return states, err
}

// announceIn has pops check the partitions of the leases that are in a state.
func (s *Service) announceIn(state string, tenant uuid.UUID, leases []store.CursorLease, states []string) {
	for i := range states {
		if l := leases[i]; states[i] == state {
			s.Announcer.Released(tenant, l.PartitionID, l.Group, l.Worker, "", "", false)
		}
	}
}

// Isolate makes an expiry of a held lease count against its message, and returns the state of the lease.
func (s *Service) Isolate(ctx context.Context, tenant uuid.UUID, lease store.Isolation) (state string, err error) {
	deadline := time.Now().Add(s.deadline)
	err = dbcall.WhileLocked(ctx, deadline, func(time.Duration) error {
		release, err := s.Admission.Acquire(ctx, limits.ClassAck)
		if err != nil {
			return err
		}
		defer release()
		return dbcall.Retry(ctx, deadline, func(ctx context.Context) (err error) {
			state, err = s.Store.IsolateLease(ctx, tenant, lease)
			return err
		})
	})
	return state, err
}
