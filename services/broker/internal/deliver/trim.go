package deliver

import (
	"context"

	"github.com/queenmq/queen/pkg/segment"
	"github.com/queenmq/queen/pkg/store"
)

// trimAll prepares the segments of a peer's claim for sending, and returns the size of their blobs. It trims
// no more once that exceeds the peer's limit.
func (p *poll) trimAll(ctx context.Context, claimed []store.Popped) (size int64, err error) {
	seen, err := p.awaitSegments(ctx, claimed)
	if err != nil {
		return 0, err
	}
	p.noteSizes(seen)
	for i := range claimed {
		for j := range claimed[i].Segments {
			s := &claimed[i].Segments[j]
			if size <= p.peer.MaxStoredBytes {
				if err := p.trim(ctx, &claimed[i], s); err != nil {
					return 0, err
				}
			}
			size += int64(len(s.Blob))
		}
	}
	return size, nil
}

// trim replaces a segment that is worth caching by one that has only the claimed messages. Otherwise each
// small pop would read, send and decode the whole segment.
func (p *poll) trim(ctx context.Context, c *store.Popped, s *store.PoppedSegment) error {
	cached, err := p.cached(ctx, c, s)
	if cached == nil {
		return err
	}
	frames := make([]segment.Frame, 0, s.Take)
	err = cached.Unpack(s.Start, s.Take, func(_ int, f segment.Frame) error {
		err := f.Open(p.Keys, new([]byte)) // Pack takes no envelopes, and the link is encrypted
		frames = append(frames, f)
		return err
	})
	if err != nil {
		return err
	}
	blob, _, err := p.Packer.Pack(frames) //nolint:forbidigo // this segment is only sent, and never stored
	if err != nil {
		return err
	}
	*s = store.PoppedSegment{Base: s.Base + int64(s.Start), Take: s.Take, Count: s.Take, CreatedAt: s.CreatedAt, Blob: blob}
	return nil
}
