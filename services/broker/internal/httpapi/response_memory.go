package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"
	"golang.org/x/sync/semaphore"

	"github.com/queenmq/queen/services/broker/internal/limits/budget"
)

// responseKind says what bounds the memory of a route's responses before they are charged.
type responseKind int

const (
	// ordinary responses are small, follow from the body, or are loaded in a management slot.
	ordinary responseKind = iota
	// precharged responses are charged by the engine that renders them, or are constants.
	precharged
	// medium responses take a few megabytes. A tenant renders turnsPerRoute of a route at once. They
	// take no rendering slot, because they must not wait for slow management calls.
	medium
	// bulky responses take tens of megabytes. A tenant renders one of a route at a time, in one of
	// the broker's rendering slots.
	bulky
)

func (r Route) responseKind() responseKind {
	switch r.Path {
	case popPath, popPath + "/queue/:queue", popPath + "/queue/:queue/partition/*", fetchPath, ephemeralPopPath,
		"/streams/v1/state/get", "/openapi.yaml":
		return precharged
	case "/metrics/prometheus", "/api/v1/timers/:queue/*", "/api/v1/timers/:queue", "/api/v1/schedules/:queue/*",
		ephemeralPath + "/queues", ephemeralPath + "/queues/:queue/depth":
		return medium
	case "/api/v1/messages", "/api/v1/messages/:partitionId/:transactionId", "/api/v1/partitions/messages", "/api/v1/partitions/messages/:offset",
		"/api/v1/dlq", "/api/v1/traces/by-name/:traceName", "/api/v1/traces/:partitionId/:transactionId":
		if r.Method == http.MethodGet {
			return bulky
		}
	case "/api/v1/partitions/changed",
		"/api/v1/dlq/:id/replay", "/api/v1/messages/:partitionId/:transactionId/retry": // they load a whole dead letter
		return bulky
	}
	return ordinary
}

const (
	turnsPerRoute = 4
	turnTimeout   = time.Minute
	// shortageWait is the wait for memory or a rendering slot that counts as a shortage.
	shortageWait = time.Second
	// bytesPerSlot is the size of the budget for responses that allows one rendering slot.
	bytesPerSlot = 96 << 20
	// A tenant's share is 1/tenantShares of the budget, so that its stalled clients leave room for
	// pops and for other tenants.
	tenantShares = 2
)

// responseMemory holds the limits that all exchanges share.
type responseMemory struct {
	total     *budget.Budget // also used by pops; nil for no limit
	rendering *semaphore.Weighted
	timeout   time.Duration

	mu     sync.Mutex // protects shares, and their users and turns
	shares map[uuid.UUID]*tenantShare
}

// tenantShare exists while its tenant has requests that use it.
type tenantShare struct {
	budget    *budget.Budget
	shortages atomic.Int64 // long waits for memory, and responses that were cut off
	users     int
	turns     map[string]*semaphore.Weighted // by route
}

func newResponseMemory(cfg Config, total *budget.Budget) *responseMemory {
	return &responseMemory{
		total: total, rendering: semaphore.NewWeighted(max(total.Size()/bytesPerSlot, 1)),
		timeout: cmp.Or(cfg.ResponseWait, managementTimeout), shares: map[uuid.UUID]*tenantShare{},
	}
}

func (m *responseMemory) join(tenant uuid.UUID) *tenantShare {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.shares[tenant]
	if s == nil {
		s = &tenantShare{turns: map[string]*semaphore.Weighted{}}
		if m.total != nil {
			s.budget = budget.New(m.total.Size() / tenantShares)
		}
		m.shares[tenant] = s
	}
	s.users++
	return s
}

func (m *responseMemory) leave(tenant uuid.UUID, s *tenantShare) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.users--; s.users == 0 {
		delete(m.shares, tenant)
	}
}

// takeTurn queues a request behind those of its own tenant and route. Other tenants then find few
// requests ahead of them, and nothing is rendered in vain while the first one waits for memory.
func (m *responseMemory) takeTurn(ctx context.Context, s *tenantShare, route string, kind responseKind) (end func(), err error) {
	m.mu.Lock()
	turns := s.turns[route]
	if turns == nil {
		turns = semaphore.NewWeighted(turnsPerRoute)
		s.turns[route] = turns
	}
	m.mu.Unlock()
	n := int64(1)
	if kind == bulky {
		n = turnsPerRoute
	}
	if err := turns.Acquire(ctx, n); err != nil {
		return nil, err
	}
	return func() { turns.Release(n) }, nil
}

// reserveForKeys sets memory aside for the values that operations on keys can return. A write counts
// too, because it returns the stored value if its condition is false.
func (a *API) reserveForKeys(c echo.Context, operations json.RawMessage) error {
	if operations == nil {
		return nil
	}
	// The engine has not checked the operations yet, so they are not decoded here. Counting characters
	// can only overestimate: each operation is an object, and commas separate the keys of one.
	has := func(text string) bool { return bytes.Contains(operations, []byte(text)) }
	values := bytes.Count(operations, []byte("{"))
	if has(`"keys"`) {
		values += bytes.Count(operations, []byte(","))
	}
	size := min(int64(values)*a.cfg.MaxKVValueBytes, a.cfg.MaxKVReadBytes)
	if has(`"getPrefix"`) || has(`\u005`) || has(`\u006`) || has(`\u007`) { // escapes could spell either name
		size = a.cfg.MaxKVReadBytes
	}
	return exchangeOf(c).reserve(size)
}
