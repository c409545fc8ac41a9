package memqueue

import "github.com/google/uuid"

// AdmitDeclaration checks that a queue exists or that there is room for it.
func (s *Store) AdmitDeclaration(key Key, allowed Allowance) error {
	s.lock()
	defer s.mu.Unlock()
	if s.find(key) != nil {
		return nil
	}
	return s.admitQueue(key, allowed, 0, forContent)
}

// Declare sets the options of a queue and exempts it from collection. Every broker holds every
// declared queue, so that a new owner needs no database. Only the owner's copy has messages.
func (s *Store) Declare(key Key, options Options) error {
	s.lock()
	defer s.mu.Unlock()
	q := s.find(key)
	if q == nil {
		if err := s.admitQueue(key, Allowance{}, 0, forReaders); err != nil {
			return err
		}
		q = s.create(key)
	}
	q.declare(options, s.generation)
	return nil
}

func (q *queue) declare(options Options, generation int64) {
	if !q.declared {
		q.usage.declared++
	}
	q.declared, q.options, q.generation = true, options, generation
	q.trim()
	q.schedule()
}

// Declared reports whether a queue is declared.
func (s *Store) Declared(key Key) bool {
	s.lock()
	defer s.mu.Unlock()
	q := s.queues.get(key)
	return q != nil && q.declared
}

// BeginReload starts a pass that declares every stored queue again. Calling finish deletes the
// declared queues that the pass has left out.
func (s *Store) BeginReload() (finish func()) {
	s.lock()
	defer s.mu.Unlock()
	s.generation++
	generation, declared := s.generation, false
	for _, u := range s.tenants.from(Key{}.Tenant) {
		declared = declared || u.declared > 0
	}
	if !declared {
		return func() {}
	}
	return func() {
		s.each(func(q *queue) {
			if q.declared && q.generation < generation {
				s.remove(q)
			}
		})
	}
}

// Reset removes all messages and leases of a queue, and returns its depth before that. Groups and
// waiting pops stay.
func (s *Store) Reset(key Key) (dropped int) {
	s.lock()
	defer s.mu.Unlock()
	q := s.find(key)
	if q == nil {
		return 0
	}
	dropped = q.live.length
	for m := range q.messages.from(allPartitions, 0) {
		q.discard(m)
	}
	for _, g := range q.groups.from("") {
		g.skipped = 0
	}
	q.schedule()
	return dropped
}

// Delete removes a queue. It reports whether it existed, and names the groups that have a waiting pop.
func (s *Store) Delete(key Key) (existed bool, polling []string) {
	s.lock()
	defer s.mu.Unlock()
	q := s.find(key)
	if q == nil {
		return false, nil
	}
	for name, g := range q.groups.from("") {
		if g.waits() {
			polling = append(polling, name)
		}
	}
	s.remove(q)
	return true, polling
}

// DeleteTenants removes all queues of some tenants.
func (s *Store) DeleteTenants(tenants map[uuid.UUID]bool) {
	s.each(func(q *queue) {
		if tenants[q.key.Tenant] {
			s.remove(q)
		}
	})
}

// Disown empties the queues that this broker has ceased to own, and returns their number. Their
// waiting pops get ErrMoved.
func (s *Store) Disown() (wiped int) {
	s.each(func(q *queue) {
		if s.cfg.Owns(q.key) || q.declared && q.partitions.Empty() && q.groups.Empty() {
			return
		}
		s.remove(q)
		s.disownedAt = s.seq
		s.counts.Wipes++
		wiped++
		if q.declared {
			s.create(q.key).declare(q.options, q.generation)
		}
	})
	s.lock()
	defer s.mu.Unlock()
	for key := range s.awaited.from(Key{}) {
		s.wakeAwaiting(key)
	}
	return wiped
}
