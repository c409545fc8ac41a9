package webhooks

import (
	"sync"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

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
	return &memory{budget: limits.NewBudget(responses.Size() / 2), charged: responses.IdleHold()}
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
