package deliver

import "context"

// LimitSegmentCache sets the size of the segment cache in bytes.
func (s *Service) LimitSegmentCache(bytes int64) { s.segments = newSegments(bytes) }

// Pop serves one request, and waits for it if it is parked.
func (s *Service) Pop(ctx context.Context, req Request) (*Result, error) {
	result, parked, err := s.Begin(ctx, req)
	if parked != nil {
		return parked.Wait(ctx)
	}
	return result, err
}
