package hotlist

// readyList is a FIFO list of ready slots, linked through their prev and next.
type readyList struct{ head, tail int32 }

var emptyList = readyList{none, none}

// first returns the slot that is served next, or none.
func (s *slotSet) first() int32 {
	if s.shares != nil {
		return s.shares.first()
	}
	return s.ready.head
}

// listOf returns the list in which a slot waits while it is ready.
func (s *slotSet) listOf(i int32) *readyList {
	if s.shares != nil {
		return &s.shares.of(i).readyList
	}
	return &s.ready
}

// append makes a slot ready at the tail of its list.
func (s *slotSet) append(i int32, now int64) {
	s.leave(i)
	s.link(i, s.listOf(i).tail, none, now)
}

// restore makes a slot ready at the head of its list.
func (s *slotSet) restore(i int32, since int64) {
	s.leave(i)
	s.link(i, none, s.listOf(i).head, since)
}

// link makes a slot ready between two others, each of which may be none.
func (s *slotSet) link(i, prev, next int32, since int64) {
	x, list := s.slots.at(i), s.listOf(i)
	s.enter(x, ready, since)
	x.prev, x.next = prev, next
	if prev == none {
		list.head = i
	} else {
		s.slots.at(prev).next = i
	}
	if next == none {
		list.tail = i
	} else {
		s.slots.at(next).prev = i
	}
	s.countReady(i, 1)
}

func (s *slotSet) unlink(i int32) {
	x, list := s.slots.at(i), s.listOf(i)
	if x.prev == none {
		list.head = x.next
	} else {
		s.slots.at(x.prev).next = x.next
	}
	if x.next == none {
		list.tail = x.prev
	} else {
		s.slots.at(x.next).prev = x.prev
	}
	s.countReady(i, -1)
}

// countReady records that a slot has entered or left its ready list. The slots of a held share do not count as ready.
func (s *slotSet) countReady(i, n int32) {
	if s.shares == nil {
		s.ring.ready.Add(int64(n))
		return
	}
	sh := s.shares.of(i)
	if sh.ready += n; sh.hold == nil {
		s.ring.ready.Add(int64(n))
		s.shares.update(sh)
	}
}
