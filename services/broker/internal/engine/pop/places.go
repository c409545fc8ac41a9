package pop

// TakePlaces counts a waiting fetch, or a waiting pop of an ephemeral queue, as n pops against
// Config.MaxParked. It returns false if they do not fit. One request can always wait alone. Waiting
// does not include such requests, because they need no poll.
func (s *Service) TakePlaces(n int) bool {
	if taken := s.places.Add(int64(n)) + s.parked.Load(); taken > int64(max(s.cfg.MaxParked, n)) {
		s.ReturnPlaces(n)
		return false
	}
	return true
}

// ReturnPlaces undoes a successful TakePlaces.
func (s *Service) ReturnPlaces(n int) { s.places.Add(-int64(n)) }
