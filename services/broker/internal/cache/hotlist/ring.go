package hotlist

import (
	"hash/maphash"
	"sync/atomic"
	"time"
)

// ring is what one group has before it in one queue.
type ring struct {
	queue *queue
	group string
	batch uint32 // marks that end a window
	subs  []sub
	walk  walk
	born  int64

	ready   atomic.Int64  // slots that are ready
	news    atomic.Int64  // messages announced
	turn    atomic.Uint32 // shard the next check-out begins with
	asked   atomic.Int64  // last check-out
	rival   atomic.Int64  // when another broker was last heard to claim
	hungry  atomic.Int64  // last check-out that found nothing
	locked  atomic.Int64  // until when a partition whose row was locked may be on the wheel
	watched atomic.Int64  // last look of the watch
	moved   atomic.Int64  // the last move of cursors that it has seen, in microseconds of the database
	unnamed atomic.Bool   // a doubted partition has lost its number
	armed   atomic.Bool   // in the list of rings with something on the wheel
	used    atomic.Bool   // second chance of the idle sweep
	dropped atomic.Bool   // forgotten: nothing done to it counts
}

func newRing(q *queue, group string) *ring {
	r := &ring{queue: q, group: group, born: q.list.now(), batch: uint32(q.list.cfg.WindowBatch), subs: make([]sub, q.list.cfg.Shards)}
	for i := range r.subs {
		r.subs[i].ring, r.subs[i].shard, r.subs[i].head, r.subs[i].tail = r, int32(i), none, none
	}
	var h maphash.Hash
	h.SetSeed(q.list.seed)
	_, _ = h.Write(q.tenant[:])
	_, _ = h.WriteString(q.queue + "\x1f" + group)
	r.walk.phase = int64(h.Sum64() % uint64(max(q.list.cfg.Reseed/5, phaseSpread)))
	r.used.Store(true)
	r.hungry.Store(q.list.now()) // somebody asks, or there would be no ring
	r.watched.Store(q.list.now())
	return r
}

// sub returns the shard of a partition and its place there.
func (r *ring) sub(partition int32) (*sub, int32) {
	n := int32(len(r.subs))
	return &r.subs[partition%n], partition / n
}

// partition is the reverse of ring.sub.
func (s *sub) partition(i int32) int32 { return i*int32(len(s.ring.subs)) + s.shard }

// mark marks a partition and reports whether that made it ready.
func (r *ring) mark(partition int32, m mark) bool {
	if m.kind == news {
		r.news.Add(int64(m.count))
	}
	s, i := r.sub(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.slot(i).state
	s.mark(i, m)
	return was != ready && s.slots.at(i).state == ready
}

// promote is sub.promote under the lock; it reports whether the partition became ready.
func (r *ring) promote(partition int32, now int64, o *deferral, heard bool) bool {
	s, i := r.sub(partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	was := s.slot(i).state
	s.promote(i, now, o)
	if heard && was != idle && s.slots.at(i).state == idle {
		s.doubt(i)
	}
	return was != ready && s.slots.at(i).state == ready
}

// attended says whether anybody has popped lately.
func (r *ring) attended(now int64) bool {
	at := r.asked.Load()
	return at != 0 && now-at <= int64(max(r.queue.list.cfg.Reseed, r.queue.list.cfg.Attention))
}

// awaited says whether a pop that found nothing is taken to be still waiting.
func (r *ring) awaited(now int64) bool {
	at := r.hungry.Load()
	return at != 0 && now-at <= int64(r.queue.list.cfg.Attention)
}

// age is the wait of the oldest ready partition.
func (r *ring) age(now int64) time.Duration {
	oldest := now
	for i := range r.subs {
		s := &r.subs[i]
		s.mu.Lock()
		if s.head != none {
			oldest = min(oldest, s.slots.at(s.head).at)
		}
		s.mu.Unlock()
	}
	return time.Duration(now - oldest)
}

// counts adds up the slots by state.
func (r *ring) counts() (n [states]int) {
	for i := range r.subs {
		s := &r.subs[i]
		s.mu.Lock()
		for st := ready; st < states; st++ {
			n[st] += s.count[st]
		}
		s.mu.Unlock()
	}
	return n
}

// busy says whether any slot is not idle.
func (r *ring) busy() bool {
	n := r.counts()
	return n[ready]+n[wheel]+n[inflight] > 0
}

// turnWheel makes ready what is due and returns when the wheel is due next
// (never: it is empty), noting up to wakeMax partitions.
func (r *ring) turnWheel(now int64, partitions []int32) (next int64, due []int32) {
	next = never
	for shard := range r.subs {
		s := &r.subs[shard]
		s.mu.Lock()
		s.drain(now, func(i int32) {
			if len(partitions) < wakeMax {
				partitions = append(partitions, s.partition(i))
			}
		})
		if len(s.heap) > 0 {
			next = min(next, s.heap[0].due)
		}
		s.mu.Unlock()
	}
	return next, partitions
}
