package hotlist

import (
	"cmp"
	stdheap "container/heap"
	"strings"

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
	index int32   // its position in the heap, or none
}

// shares serves the shares of a ring in weighted turns. The package comment describes the method. slotSet.mu protects it.
type shares struct {
	queues.Fairness
	byName  map[string]*share
	bySlot  vector[*share] // nil for an idle slot
	waiting shareHeap      // those with ready slots
	now     float64        // the turn that was served last
	order   uint64
}

func (f *shares) of(i int32) *share { return *f.bySlot.at(i) }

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
		s.turn = f.time() + s.cost
		f.byName[name] = s
	}
	s.slots++
	*f.bySlot.at(i) = s
}

// part removes a slot that has become idle from its share.
func (f *shares) part(i int32) {
	s := f.of(i)
	*f.bySlot.at(i) = nil
	if s.slots--; s.slots == 0 {
		delete(f.byName, s.name)
	}
	if len(f.byName) == 0 && cap(f.waiting) > collectMin {
		f.byName, f.waiting = map[string]*share{}, nil // release the memory of a burst
	}
}

// time returns the virtual time. Turns that a claim has not used are given back, so a waiting share can be before the last one.
func (f *shares) time() float64 {
	if len(f.waiting) == 0 {
		return f.now
	}
	return min(f.now, f.waiting[0].turn)
}

// enqueue adds a share that has got a ready slot. It has saved up no turns in the meantime.
func (f *shares) enqueue(s *share) {
	f.order++
	s.turn, s.order = max(s.turn, f.time()), f.order
	stdheap.Push(&f.waiting, s)
}

func (f *shares) dequeue(s *share) { stdheap.Remove(&f.waiting, int(s.index)) }

// serve counts a checkout as one message, because only the claim knows how many there are.
func (f *shares) serve(i int32) {
	s := f.of(i)
	f.order++
	f.now, s.order = s.turn, f.order
	f.charge(i, 1)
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
