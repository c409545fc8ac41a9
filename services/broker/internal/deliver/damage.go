package deliver

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
)

// DamagedError reports a stored segment that cannot be read. No group can get past it.
type DamagedError struct {
	wire.PopDamage
	cause error
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("partition %q (%s) cannot be read at offset %d: %v; restore the segment, or seek the group past it",
		e.Partition, e.PartitionID, e.Offset, e.cause)
}

// Unwrap makes it an ErrFailed.
func (e *DamagedError) Unwrap() []error { return []error{ErrFailed, e.cause} }

// keepUndelivered prevents the loss of a damaged partition's messages. A lease already does that,
// and until it expires it also keeps the partition from failing every pop. An autoAck claim has
// already moved the cursor, so it is turned into such a lease.
func (p *poll) keepUndelivered(ctx context.Context, c *store.Popped) {
	if !p.req.Query.AutoAck {
		return
	}
	first := batchStart(c)
	undone, err := p.Store.UndoAutoAck(context.WithoutCancel(ctx), c.PartitionID, p.req.Query.Group, p.worker, first, batchEnd(c))
	if !undone {
		p.Logger.ErrorContext(ctx, "an autoAck pop skipped the batch of a damaged segment; seek the group back to read it",
			slog.String(logging.KeyPartitionID, c.PartitionID.String()), slog.String(logging.KeyGroup, p.req.Query.Group),
			slog.Int64(logging.KeyOffset, first), logging.Err(err))
	}
}
