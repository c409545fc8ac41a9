package streams

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

const (
	// firstReadBytes is how much state a read expects. A larger one takes a second call.
	firstReadBytes = 128 << 10
	// readCopies is the memory that a read takes for each byte of state: the driver's buffer and the
	// response, both with the JSON around the rows.
	readCopies = 4
)

// State reads state rows and passes the response to send. Its memory stays reserved until send returns.
func (s *Service) State(ctx context.Context, tenant uuid.UUID, req wire.StateRead, send func(response []byte) error) error {
	memory := s.Pops.Replies.Budget().Reservation()
	defer memory.Release()
	response, err := s.read(ctx, tenant, req, &memory)
	s.metrics.read(err)
	if err != nil {
		return err
	}
	memory.Set(int64(len(response)))
	return send(response)
}

// read reserves memory before each call. The database returns no more than that, and otherwise reports
// how much is needed.
func (s *Service) read(ctx context.Context, tenant uuid.UUID, req wire.StateRead, memory *limits.Reservation) ([]byte, error) {
	read := store.StateRead{
		QueryID: req.QueryID, PartitionID: req.PartitionID, Keys: req.Keys, KeyPrefix: req.KeyPrefix, RipeAt: req.RipeAt,
		MaxBytes: firstReadBytes, RequirePartition: s.Config.Security.Tenancy(),
	}
	waiting, cancel := context.WithDeadlineCause(ctx, time.Now().Add(deadline), limits.ErrOverloaded)
	defer cancel()
	for {
		if err := memory.Grow(waiting, readCopies*read.MaxBytes); err != nil {
			return nil, err
		}
		var rows store.StateRows
		err := s.call(ctx, limits.ClassPop, func(ctx context.Context) (err error) {
			rows, err = s.Store.StreamState(ctx, tenant, read)
			return err
		})
		if err != nil {
			return nil, err
		}
		if rows.Code != store.StreamStateTooLarge || rows.Bytes > wire.MaxStateBytes {
			return rows.JSON, s.rejection(rows.Code)
		}
		// Waiting reads hold nothing, so they cannot block each other.
		memory.Release()
		read.MaxBytes = min(rows.Bytes+rows.Bytes/4, wire.MaxStateBytes) // the state may grow meanwhile
	}
}
