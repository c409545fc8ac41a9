package hotlist

import (
	"cmp"
	stdheap "container/heap"
	"strings"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/queues"
)

// share is the partitions of a ring whose names have the same prefix. It exists while one of them is not idle.
type share struct {
	readyList
	name  string
	cost  float64 // of one message: the inverse of its weight
	turn  float64 // the virtual time at which it is served next
	order uint64  // when it last became ready or was served, which decides between equal turns
	slots int32   // those that are not idle
	ready int32   // those in its list
	index int32   // its position in the heap, or none

	hold    *shareHold // nil unless it is at one of its limits
	freedAt int64      // when one of its leases last ended
}

// member is what the shares know of one slot.
type member struct {
	*share           // nil for an idle slot
	end        int64 // the last offset of its latest claim
	refundable int   // the messages of that claim but the first
}

// shares serves the shares of a ring in weighted turns. The package comment describes the method. slotSet.mu protects it.
type shares struct {
	queues.Fairness
	byName  map[string]*share
	bySlot  vector[member]
	waiting shareHeap // those with ready slots
	now     float64   // the turn with which the last checkout began
	order   uint64
}

func (f *shares) of(i int32) *share { return f.bySlot.at(i).share }

func (f *shares) first() int32 {
	if len(f.waiting) == 0 {
		return none
	}
	return f.waiting[0].head
}

// join adds a slot to the share of its partition, unless it has one.
func (f *shares) join(i int32, partition string) {
	if f.bySlot.extend(i + 1); f.of(i) != nil {
		return
	}
	name, _, found := strings.Cut(partition, f.Separator)
	if !found {
		name = ""
	}
	s := f.byName[name]
	if s == nil {
		s = &share{readyList: emptyList, name: name, cost: 1 / float64(cmp.Or(f.Weights[name], 1)), index: none}
		// Its first turn costs as much as any other. Otherwise a stream of new shares would keep the time from advancing.
		s.turn = f.now + s.cost
		f.byName[name] = s
	}
	s.slots++
	f.bySlot.at(i).share = s
}

// part removes a slot that has become idle from its share.
func (f *shares) part(i int32) {
	s := f.of(i)
	*f.bySlot.at(i) = member{}
	if s.slots--; s.slots == 0 {
		delete(f.byName, s.name)
	}
	if len(f.byName) == 0 && cap(f.waiting) > collectMin {
		f.byName, f.waiting = map[string]*share{}, nil // release the memory of a burst
	}
}

// update keeps a share in the heap while it can be served. It saves up no turns in between.
func (f *shares) update(s *share) {
	switch servable := s.ready > 0 && s.hold == nil; {
	case servable && s.index == none:
		f.order++
		s.turn, s.order = max(s.turn, f.now), f.order
		stdheap.Push(&f.waiting, s)
	case !servable && s.index != none:
		stdheap.Remove(&f.waiting, int(s.index))
	}
}

// serve counts a candidate as one message, because only the claim knows how many there are. Only the first of a
// checkout sets the time, because the claim may not reach the others.
func (f *shares) serve(i int32, first bool) {
	s := f.of(i)
	f.order++
	if s.order = f.order; first {
		f.now = s.turn
	}
	f.charge(i, 1)
}

// claimed corrects the turn of a checkout by the result of its claim, which is nil if it has none.
func (f *shares) claimed(i int32, r *Result) {
	if r == nil || r.Count == 0 {
		f.charge(i, -1)
		return
	}
	m := f.bySlot.at(i)
	m.end, m.refundable = r.BatchEnd, r.Count-1
	f.charge(i, m.refundable)
}

// refund takes back the charge for the messages of a slot's latest claim that come after an offset.
func (f *shares) refund(i int32, offset int64) {
	if i < f.bySlot.n && f.of(i) != nil {
		m := f.bySlot.at(i)
		f.charge(i, -int(min(max(m.end-offset, 0), int64(m.refundable))))
		m.refundable = 0
	}
}

// Refund reports that a group's lease has ended at an offset. The messages after it will be claimed again, and a share
// that was charged for them every time would get far less than its weight.
func (l *List) Refund(partition uuid.UUID, group string, offset int64) {
	l.locate(partition, func(q *queue, number int32) {
		q.mu.RLock()
		defer q.mu.RUnlock()
		r := q.findLocked(group)
		if r == nil || q.table.id(number) != partition {
			return
		}
		r.set.mu.Lock()
		defer r.set.mu.Unlock()
		if r.set.shares != nil {
			r.set.shares.refund(number, offset)
		}
	})
}

// charge moves the next turn of a slot's share by a number of messages, which may be negative.
func (f *shares) charge(i int32, messages int) {
	s := f.of(i)
	if s.turn += float64(messages) * s.cost; s.index != none {
		stdheap.Fix(&f.waiting, int(s.index))
	}
}

// shareHeap has the share with the earliest turn first.
type shareHeap []*share

func (h *shareHeap) Len() int { return len(*h) }

func (h *shareHeap) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	return a.turn < b.turn || a.turn == b.turn && a.order < b.order
}

func (h *shareHeap) Swap(i, j int) {
	q := *h
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = int32(i), int32(j)
}

func (h *shareHeap) Push(v any) {
	s, _ := v.(*share)
	s.index, *h = int32(len(*h)), append(*h, s)
}

func (h *shareHeap) Pop() any {
	last := len(*h) - 1
	s := (*h)[last]
	s.index, (*h)[last], *h = none, nil, (*h)[:last]
	return s
}

// activate is called before a slot leaves the idle state. The caller also holds queue.mu.
func (s *slotSet) activate(i int32) {
	if s.shares != nil {
		s.shares.join(i, s.ring.queue.table.name(i))
	}
}

// setFairness divides the slots into shares anew. The ready ones keep their order within each share. The caller also holds
// queue.mu.
func (s *slotSet) setFairness(f queues.Fairness) {
	s.releaseShares()
	var waiting []int32
	for i := s.first(); i != none; i = s.first() {
		s.leave(i)
		waiting = append(waiting, i)
	}
	if s.shares = nil; f.Separator != "" {
		s.shares = &shares{Fairness: f, byName: map[string]*share{}}
	}
	for i := range s.slots.n {
		if s.slots.at(i).state != idle {
			s.activate(i)
		}
	}
	for _, i := range waiting {
		s.link(i, s.listOf(i).tail, none, s.slots.at(i).at)
	}
}
