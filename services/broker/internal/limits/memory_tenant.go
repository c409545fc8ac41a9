package limits

import (
	"context"
	"sync/atomic"

	"github.com/google/uuid"
	"golang.org/x/sync/semaphore"
)

const (
	// turnsPerRead is how many Medium responses of one kind a tenant renders at once.
	turnsPerRead = 4
	// A tenant's share is 1/tenantShares of the budget for responses, so that its stalled clients leave
	// room for pops and for other tenants.
	tenantShares = 2
)

// tenantShare exists while its tenant has requests that use it.
type tenantShare struct {
	budget    *Budget
	shortages atomic.Int64 // long waits for memory, and responses that were cut off
	users     int
	turns     map[string]*semaphore.Weighted // by the kind of read
}

func (l *Memory) join(tenant uuid.UUID) *tenantShare {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.shares[tenant]
	if s == nil {
		s = &tenantShare{turns: map[string]*semaphore.Weighted{}}
		if l.responses != nil {
			s.budget = NewBudget(l.responses.Size() / tenantShares)
		}
		l.shares[tenant] = s
	}
	s.users++
	return s
}

func (l *Memory) leave(tenant uuid.UUID, s *tenantShare) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.users--; s.users == 0 {
		delete(l.shares, tenant)
	}
}

// takeTurn queues a request behind those of its own tenant and kind. Other tenants then find few
// requests ahead of them, and nothing is rendered in vain while the first one waits for memory.
func (l *Memory) takeTurn(ctx context.Context, s *tenantShare, kind string, size ResponseSize) (end func(), err error) {
	l.mu.Lock()
	turns := s.turns[kind]
	if turns == nil {
		turns = semaphore.NewWeighted(turnsPerRead)
		s.turns[kind] = turns
	}
	l.mu.Unlock()
	n := int64(1)
	if size == Bulky {
		n = turnsPerRead
	}
	if err := turns.Acquire(ctx, n); err != nil {
		return nil, err
	}
	return func() { turns.Release(n) }, nil
}
