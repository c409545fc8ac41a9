package deliver

// LimitSegmentCache sets the size of the segment cache in bytes.
func (s *Service) LimitSegmentCache(bytes int64) { s.segments = newSegments(bytes) }
