package webhooks

import (
	"cmp"
	"slices"
	"sync"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

const (
	// requestBytes is about what a request takes besides its body: three goroutines and a TLS connection.
	requestBytes = 40 << 10
	// messageBytes is about what a message takes besides its payload and headers, and the same for its ack.
	messageBytes = 512
	// smallShare is enough for small messages at the default concurrency.
	smallShare = 1 << 20
	// runnerBytes is what an idle runner was measured to take with its waiting pop, half of it in stacks.
	runnerBytes = 24 << 10
	// decodedBytes is the most that a byte of a definition takes after decoding, as in a filter of short values.
	decodedBytes = 5
)

// memory is the part of the budget for responses that webhooks take. An endpoint can keep a message for
// minutes, so each use has a limit. It is safe for concurrent use.
type memory struct {
	// These limit the messages with their requests and acks, and the runners themselves.
	forMessages, forRunners int64
	maxIdleConnections      int

	mu       sync.Mutex // protects the fields below, and those of the tenants and shares
	used     int64      // of forMessages
	tenants  map[uuid.UUID]*tenantShare
	overhead int64
	charged  limits.Reservation // in the budget for responses
}

func newMemory(responses *limits.Budget) *memory {
	size := responses.Size()
	return &memory{
		forMessages: size / 2, forRunners: size / 4, maxIdleConnections: int(min(size/8/requestBytes, maxConcurrency)),
		tenants: map[uuid.UUID]*tenantShare{}, charged: responses.IdleReservation(),
	}
}

// setOverhead charges n bytes for everything but the shares.
func (m *memory) setOverhead(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.charged.Set(m.charged.Bytes() + n - m.overhead)
	m.overhead = n
}

// tenantShare is the sum of a tenant's shares.
type tenantShare struct {
	id     uuid.UUID
	shares int
	used   int64
}

// share is the memory for the messages of one webhook.
type share struct {
	of     *memory
	tenant *tenantShare
	bytes  int64
}

func (m *memory) openShare(tenant uuid.UUID) *share {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := cmp.Or(m.tenants[tenant], &tenantShare{id: tenant})
	t.shares++
	m.tenants[tenant] = t
	return &share{of: m, tenant: t}
}

func (s *share) close() {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	s.resize(0)
	if s.tenant.shares--; s.tenant.shares == 0 {
		delete(s.of.tenants, s.tenant.id)
	}
}

// roomWithin returns by how much one of the holders of size bytes may grow. It leaves as much free as it holds, so
// holders whose endpoints hang do not take everything. The last fifth is kept for small holders, and the last
// twentieth for first messages.
func roomWithin(size, used, held int64) int64 {
	free := size - used
	return min((free-held)/2, max(free-size/5, min(free-size/20, smallShare-held)))
}

// belowLimit reports whether the tenant may take another message, of any size. The caller holds the lock.
func (s *share) belowLimit() bool { return s.tenantRoom() > 0 || s.tenant.used < requestBytes }

// tenantRoom returns by how much all shares of the tenant may grow together. The caller holds the lock.
func (s *share) tenantRoom() int64 {
	m := s.of
	if len(m.tenants) == 1 { // the last fifth serves another tenant until this one has made room
		return m.forMessages*4/5 - m.used
	}
	return roomWithin(m.forMessages, m.used, s.tenant.used)
}

// ownRoom divides what the tenant may have among its webhooks. The caller holds the lock.
func (s *share) ownRoom() int64 {
	return roomWithin(s.tenant.used+s.tenantRoom(), s.tenant.used, s.counted(s.bytes))
}

// room returns by how much the share may grow, and whether its tenant is below its limit.
func (s *share) room() (own int64, tenantHasRoom bool) {
	s.of.mu.Lock()
	defer s.of.mu.Unlock()
	return s.ownRoom(), s.belowLimit()
}

// tryGrow raises the share to n bytes if there is room. A webhook's only message may take its tenant beyond the
// limit, because a large one would otherwise never be sent.
func (s *share) tryGrow(n int64, onlyMessage bool) bool {
	m := s.of
	m.mu.Lock()
	defer m.mu.Unlock()
	fits := n-s.bytes <= s.ownRoom() || onlyMessage && s.belowLimit() && s.counted(n) <= (m.forMessages-m.used)*4/5
	if fits && n > s.bytes {
		s.resize(n)
	}
	return fits
}

// set changes the share to n bytes. Only the goroutine that grows the share may call it.
func (s *share) set(n int64) {
	if n != s.bytes {
		s.of.mu.Lock()
		defer s.of.mu.Unlock()
		s.resize(n)
	}
}

func (s *share) resize(n int64) {
	m, more := s.of, s.counted(n)-s.counted(s.bytes)
	m.used, s.tenant.used = m.used+more, s.tenant.used+more
	m.charged.Set(m.charged.Bytes() + n - s.bytes)
	s.bytes = n
}

// counted returns what a share of n bytes takes of forMessages. A message of any size can thus be sent, one at a
// time, and leaves room for small ones. The budget for responses is charged in full.
func (s *share) counted(n int64) int64 { return min(n, s.of.forMessages/2) }

// resident is a runner and the memory that it takes without messages.
type resident struct {
	*runner
	bytes int64
	place int64 // the bytes of its tenant's runners that started no earlier
}

// beyondLimit returns the runners that must stop for the others to fit into limit: of the tenants that take
// the most, those that have run longest.
func beyondLimit(all []resident, limit int64) []resident {
	var total int64
	for _, r := range all {
		total += r.bytes
	}
	if total <= limit {
		return nil
	}
	slices.SortFunc(all, func(a, b resident) int { return b.started.Compare(a.started) })
	taken := map[uuid.UUID]int64{}
	for i, r := range all {
		taken[r.key.Tenant] += r.bytes
		all[i].place = taken[r.key.Tenant]
	}
	slices.SortStableFunc(all, func(a, b resident) int { return cmp.Compare(a.place/runnerBytes, b.place/runnerBytes) })
	kept := len(all)
	for ; total > limit; total -= all[kept].bytes {
		kept--
	}
	return all[kept:]
}
