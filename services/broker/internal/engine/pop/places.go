package pop

// TakePlace counts a waiting pop of an ephemeral queue against Config.MaxParked. It returns false if
// the limit is reached. Waiting does not include such pops, because they need no poll.
func (s *Service) TakePlace() bool {
	if s.ephemeral.Add(1)+s.parked.Load() > int64(s.cfg.MaxParked) {
		s.ephemeral.Add(-1)
		return false
	}
	return true
}

// ReturnPlace undoes a successful TakePlace.
func (s *Service) ReturnPlace() { s.ephemeral.Add(-1) }
