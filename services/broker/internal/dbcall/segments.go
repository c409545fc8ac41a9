package dbcall

import (
	"context"
	"time"

	"github.com/queenmq/queen/pkg/store"
)

// SegmentStore is the part of the store that ReadSegments needs.
type SegmentStore interface {
	SpanSegments(ctx context.Context, spans []store.PartitionSpan) ([][]store.Segment, error)
}

// ReadSegments calls use once for each span, in order, with its segments or the error of reading them.
// It reads many spans in one call, and retries until the deadline. A permanent error fails only the
// span that caused it.
func ReadSegments(ctx context.Context, deadline time.Time, s SegmentStore, spans []store.PartitionSpan, use func(i int, segments []store.Segment, err error)) {
	for next := 0; next < len(spans); {
		var found [][]store.Segment
		var err error
		for n := len(spans) - next; n > 0; n /= 2 {
			err = RetryRead(ctx, deadline, func(ctx context.Context) (err error) {
				found, err = s.SpanSegments(ctx, spans[next:next+n])
				return err
			})
			if err == nil {
				break
			}
			if found = make([][]store.Segment, n); store.Classify(err) != store.Permanent {
				break
			}
		}
		for _, segments := range found {
			use(next, segments, err)
			next++
		}
	}
}
