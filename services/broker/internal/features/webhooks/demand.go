package webhooks

import (
	"math"
	"sync"
	"time"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

const (
	// prefetchFor is how much work is popped ahead, so that requests do not wait for pops and share their cost.
	prefetchFor = 100 * time.Millisecond
	// maxPopSize limits the messages of one pop.
	maxPopSize = 1000
)

// demand estimates how many messages a webhook can send soon, from its recent requests and pops.
type demand struct {
	latency   time.Duration // a moving average; 0 before the first response
	recent    float64       // about the successes within prefetchFor before recentAt
	recentAt  time.Time
	sendable  int     // the messages of the last pop that could be sent in time
	popped    float64 // recent messages
	unskipped float64 // those among them that passed the filter
	bytes     int64   // the average size of the latter in the last pop
}

// responded records a request. Only successes lead to prefetching, since failures soon slow the webhook down.
func (d *demand) responded(now time.Time, elapsed time.Duration, success bool) {
	if d.latency == 0 {
		d.latency = elapsed
	}
	d.latency += (elapsed - d.latency) / 8
	if success {
		d.recent, d.recentAt = d.prefetch(now)+1, now
	}
}

// prefetch returns how many messages should wait for a place. It soon falls to 0 if the endpoint hangs.
func (d *demand) prefetch(now time.Time) float64 {
	return d.recent * math.Exp(-float64(now.Sub(d.recentAt))/float64(prefetchFor))
}

// depth returns how many messages of one partition can be sent in a third of sendWithin.
func (d *demand) depth() int {
	if d.latency == 0 {
		return 1
	}
	return int(min(max(sendWithin/3/d.latency, 1), maxPopSize))
}

// record takes note of the batches of a pop.
func (d *demand) record(batches []*batch) {
	var popped, unskipped, bytes int64
	d.sendable = 0
	for _, b := range batches {
		n := 0
		for i := range b.messages {
			if m := &b.messages[i]; !m.filtered {
				n, bytes = n+1, bytes+m.size()
			}
		}
		d.sendable += min(n, d.depth())
		popped, unskipped = popped+int64(len(b.messages)), unskipped+int64(n)
	}
	d.popped, d.unskipped = d.popped*0.75+float64(popped), d.unskipped*0.75+float64(unskipped)
	if unskipped > 0 {
		d.bytes = bytes / unskipped
	}
}

// popSize returns the size of a pop and how many of the wanted requests it covers. A claim fills its batch from the
// first partition if it can, so the size exceeds what one partition can send only as far as recent pops
// have spread over several.
func (d *demand) popSize(wanted int) (size, requests int) {
	requests = min(wanted, max(d.depth(), 2*d.sendable))
	return min(int(float64(requests)*((d.popped+1)/(d.unskipped+1))), maxPopSize), requests
}

const (
	// requestBytes is about what a request takes besides its body: three goroutines and a TLS connection.
	requestBytes = 40 << 10
	// messageBytes is about what a message takes besides its payload and headers, including its ack.
	messageBytes = 512
	// smallShare is enough for small messages at the default concurrency.
	smallShare = 1 << 20
)

// memory is the half of the budget for responses that webhooks may take. An endpoint can keep a message for
// minutes, so the other half is left to clients.
type memory struct {
	budget *limits.Budget

	mu      sync.Mutex         // protects charged
	charged limits.Reservation // in the budget for responses
}

func newMemory(responses *limits.Budget) *memory {
	return &memory{budget: limits.NewBudget(responses.Size() / 2), charged: responses.IdleReservation()}
}

// share is the memory of one webhook.
type share struct {
	of      *memory
	hold    limits.Reservation
	charged int64
}

func (m *memory) share() share { return share{of: m, hold: m.budget.Reservation()} }

// room returns by how much the share may grow. A webhook leaves as much free as it holds, so those whose
// endpoints hang do not take everything. A fifth of the budget is kept for small shares and first messages.
func (s *share) room() int64 {
	size, held := s.of.budget.Size(), s.hold.Bytes()
	spare := size - s.of.budget.Used() - held
	return max((spare-size/5)/2, min(spare/2, smallShare-held))
}

// tryGrow raises the share to n bytes if there is room. A webhook's only message needs just to fit the budget.
func (s *share) tryGrow(n int64) bool {
	return (s.hold.Bytes() == 0 || n-s.hold.Bytes() <= s.room()) && s.hold.TryGrow(n)
}

// set changes the share to n bytes, and charges it to the budget for responses.
func (s *share) set(n int64) {
	if n == s.charged && n == s.hold.Bytes() {
		return
	}
	s.hold.Set(n)
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	s.of.charged.Set(s.of.charged.Bytes() + n - s.charged)
	s.charged = n
}
