package settle

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// LeaseStates returns the state of each lease. It always asks the database, because any broker may have
// ended a lease or paused its group.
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
	return states, err
}

// Isolate makes an expiry of a held lease count against its message, and returns the state of the lease.
func (s *Service) Isolate(ctx context.Context, tenant uuid.UUID, lease store.CursorLease) (state string, err error) {
	deadline := time.Now().Add(s.deadline)
	err = dbcall.WhileLocked(ctx, deadline, func(ctx context.Context) error {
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
