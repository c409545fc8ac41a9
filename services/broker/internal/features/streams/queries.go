package streams

import (
	"context"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// Register creates, updates or resets a query. It returns a response along with ErrConflict and
// ErrDenied. A reset deletes the state in as many transactions as its size requires.
func (s *Service) Register(ctx context.Context, tenant uuid.UUID, q wire.StreamQuery) (wire.StreamRegistered, error) {
	var out store.StreamRegistered
	var reset bool
	for more := true; more; more = out.Pending {
		err := s.call(ctx, limits.ClassMaint, func(ctx context.Context) (err error) {
			out, err = s.Store.RegisterStreamQuery(ctx, tenant, store.StreamQuery(q))
			return err
		})
		if err != nil {
			return wire.StreamRegistered{}, err
		}
		// Another runner's registration may complete the reset that this one began. Only the first
		// call may begin one, or two runners with different hashes could reset each other forever.
		reset, q.Reset = reset || out.Reset || out.Pending, false
	}
	switch {
	case out.Denied:
		return wire.StreamRegistered{Denied: true, Error: out.Error}, ErrDenied
	case !out.Success:
		return wire.StreamRegistered{QueryID: out.QueryID, Name: q.Name, Error: out.Error}, ErrConflict
	}
	return wire.StreamRegistered{Success: true, QueryID: out.QueryID, Name: q.Name, ConfigHash: q.ConfigHash, Fresh: &out.Fresh, Reset: &reset}, nil
}

// Delete removes a query and its state, in as many transactions as its size requires. It reports
// whether the query existed.
func (s *Service) Delete(ctx context.Context, tenant uuid.UUID, name string) (existed bool, err error) {
	for pending := true; pending && err == nil; {
		err = s.call(ctx, limits.ClassMaint, func(ctx context.Context) error {
			deleted, more, err := s.Store.DeleteStreamQuery(ctx, tenant, name)
			existed, pending = existed || deleted || more, more
			return err
		})
	}
	return existed, err
}

// List returns the page of queries that follows the name after, with the size of their state.
func (s *Service) List(ctx context.Context, tenant uuid.UUID, after string, limit int) (store.RawJSON, error) {
	return s.Store.StreamQueries(ctx, tenant, after, limit)
}
