package store

import (
	"context"
	"errors"

	"github.com/google/uuid"
)

// ErrSeveralMessages means that a lease cannot be isolated, because it has more than one message.
var ErrSeveralMessages = errors.New("the lease has several messages in this partition")

// CursorLease names a lease on one of its cursors.
type CursorLease struct {
	CursorKey
	Worker string
}

// LeaseStates returns "held", "paused" or "ended" for each lease (log_lease_states_v1).
func (s *Store) LeaseStates(ctx context.Context, tenant uuid.UUID, leases []CursorLease) (states []string, err error) {
	workers, cursors := make([]string, len(leases)), make([]CursorKey, len(leases))
	for i, l := range leases {
		workers[i], cursors[i] = l.Worker, l.CursorKey
	}
	pids, groups := cursorColumns(cursors)
	err = s.of(tenant).scanOne(ctx, "check leases", `SELECT queen.log_lease_states_v1($1, $2, $3, $4)`, []any{tenant, workers, pids, groups}, &states)
	return states, err
}

// IsolateLease makes an expiry of a held lease count against its message, and returns the state of the
// lease (log_isolate_lease_v1). It returns ErrLocked instead of waiting for the cursor.
func (s *Store) IsolateLease(ctx context.Context, tenant uuid.UUID, l CursorLease) (state string, err error) {
	err = s.of(tenant).scanOne(ctx, "isolate lease", `SELECT queen.log_isolate_lease_v1($1, $2, $3, $4)`,
		[]any{tenant, l.Worker, l.PartitionID, l.Group}, &state)
	switch state {
	case "locked":
		return "", ErrLocked
	case "batch":
		return "", ErrSeveralMessages
	}
	return state, err
}
