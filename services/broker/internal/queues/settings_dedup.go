package queues

import (
	"context"

	"github.com/google/uuid"
)

// Deduplicates reports whether a queue has a dedup window. A queue that does not exist yet will have
// the default one, and a nil Settings assumes it too.
//
// It always reads the database. SQL does not compare the messages of one segment, so a stale value
// would drop messages or store duplicates after the window was changed on another broker.
func (c *Settings) Deduplicates(ctx context.Context, tenant uuid.UUID, queue string) (bool, error) {
	if c == nil {
		return true, nil
	}
	q, err := c.Read(ctx, tenant, queue)
	return !q.Exists || q.DedupWindow > 0, err
}
