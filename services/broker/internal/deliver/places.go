package deliver

// CountAsParked counts a waiting fetch, or a waiting pop of an ephemeral queue, as n pops against
// QUEEN_MAX_PARKED_POPS. It returns false if they do not fit. One request can always wait alone. Waiting
// does not include such requests, because they need no poll.
func (s *Service) CountAsParked(n int) bool {
	if taken := s.extra.Add(int64(n)) + s.parked.Load(); taken > int64(max(s.cfg.Flow.MaxParked, n)) {
		s.UncountAsParked(n)
		return false
	}
	return true
}

// UncountAsParked undoes a successful CountAsParked.
func (s *Service) UncountAsParked(n int) { s.extra.Add(-int64(n)) }
