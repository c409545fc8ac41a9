package deliver

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// ErrNotStored means that a segment was deleted after its messages were claimed.
var ErrNotStored = errors.New("the segment is no longer stored")

// Slice is a run of messages in a large segment.
type Slice struct {
	PartitionID   uuid.UUID
	store.Segment       // without its blob
	Size          int64 // decoded
	Start, Take   int
}

// UnpackSlice is like segment.Reader.Unpack, for a consumer that claims its messages without a pop. It shares the pops'
// segment cache and their budget for decoding.
func (s *Service) UnpackSlice(ctx context.Context, sl Slice, fn func(index int, f segment.Frame) error) error {
	// Such consumers read several segments of a partition at once, so each has an entry. No group has an empty name.
	at := position{queue: sl.PartitionID.String(), partition: strconv.FormatInt(sl.Base, 10) + " " + sl.CreatedAt.Format(time.RFC3339Nano)}
	count := int(sl.End - sl.Base + 1)
	caches := s.segments != nil && sl.Take < count
	if caches {
		if a, _ := s.segments.at(at, 0); a.frames != nil && a.frames.Holds(sl.Start, sl.Take) {
			return a.frames.Unpack(sl.Start, sl.Take, fn)
		}
	}
	memory := s.Decoding.Reservation()
	defer memory.Release()
	if err := memory.Grow(ctx, 2*sl.Size); err != nil { // stored and decoded
		return err
	}
	blob, err := s.readBlob(ctx, sl)
	if err != nil {
		return err
	}
	if caches {
		limit, from := s.segments.limit/keptShare, sl.Start
		if sl.Size < limit { // concurrent consumers arrive in any order
			from = 0
		}
		if frames, err := s.Reader.Decode(blob, from, int(limit)); err == nil && frames.Holds(sl.Start, sl.Take) {
			s.segments.put(cachedFrames{position: at, count: count, next: from, frames: frames})
			return frames.Unpack(sl.Start, sl.Take, fn)
		}
	}
	return s.Reader.Unpack(blob, sl.Start, sl.Take, fn)
}

func (s *Service) readBlob(ctx context.Context, sl Slice) ([]byte, error) {
	release, err := s.Admission.Acquire(ctx, limits.ClassPop)
	if err != nil {
		return nil, err
	}
	defer release()
	stored, found, err := s.Store.SegmentAt(ctx, sl.PartitionID, sl.Base)
	if err == nil && (!found || stored.Base != sl.Base || !stored.CreatedAt.Equal(sl.CreatedAt)) {
		return nil, ErrNotStored
	}
	return stored.Blob, err
}
