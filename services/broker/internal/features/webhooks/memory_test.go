package webhooks

import (
	"strconv"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

// fill takes messages of one size until there is no room, as a webhook does whose endpoint hangs.
func (s *share) fill(size int64) int64 {
	for s.tryGrow(s.bytes+size, s.bytes == 0) {
	}
	return s.bytes
}

func TestHangingWebhooksLeaveMemoryToClientsAndToEachOther(t *testing.T) {
	t.Parallel()
	responses, tenant := limits.NewBudget(208<<20), uuid.New()
	m := newMemory(responses)
	shares := []*share{m.openShare(tenant)}
	require.GreaterOrEqual(t, shares[0].fill(requestBytes), int64(maxConcurrency*requestBytes), "the default budget allows the highest concurrency")
	require.Less(t, responses.Used(), responses.Size()*3/10)
	for i := range 1000 {
		s := m.openShare(tenant)
		if held := s.fill(requestBytes); i < 100 {
			require.Positive(t, held)
		}
		shares = append(shares, s)
	}
	require.Less(t, responses.Used(), responses.Size()/2)
	for _, s := range shares {
		s.close()
	}
	require.Zero(t, responses.Used())
	require.Empty(t, m.tenants)
}

func TestTenantsWithHangingWebhooksLeaveMemoryToOtherTenants(t *testing.T) {
	t.Parallel()
	for _, size := range []int64{requestBytes, 1 << 20} {
		responses := limits.NewBudget(208 << 20)
		m := newMemory(responses)
		for range 15 {
			tenant, before := uuid.New(), responses.Used()
			for range 1000 {
				m.openShare(tenant).fill(size)
			}
			require.Greater(t, responses.Used(), before)
		}
		require.LessOrEqual(t, responses.Used(), responses.Size()/2)
	}
}

func TestTenantTakesAtMostHalfBesideAnother(t *testing.T) {
	t.Parallel()
	m, noisy := newMemory(limits.NewBudget(208<<20)), uuid.New()
	quiet := m.openShare(uuid.New())
	for range 1000 {
		m.openShare(noisy).fill(1 << 20)
	}
	require.LessOrEqual(t, m.used, m.forMessages/2+1<<20)
	require.Greater(t, quiet.fill(1<<20), int64(10<<20))
}

func TestMessagesBeyondTheMemoryOfWebhooksAreSentOneAtATime(t *testing.T) {
	t.Parallel()
	m, tenant := newMemory(limits.NewBudget(64<<20)), uuid.New()
	first := m.openShare(tenant)
	require.EqualValues(t, 40<<20, first.fill(40<<20))
	require.Zero(t, m.openShare(tenant).fill(40<<20))
	require.Positive(t, m.openShare(tenant).fill(requestBytes))
	first.close()
	require.Positive(t, m.openShare(tenant).fill(40<<20))
}

func TestOldestRunnersOfTheLargestTenantMakeRoom(t *testing.T) {
	t.Parallel()
	small, large := uuid.New(), uuid.New()
	var all []resident
	for i, tenant := range []uuid.UUID{small, small, large, large, large, large, large} {
		key := Key{Tenant: tenant, Group: strconv.Itoa(i)}
		all = append(all, resident{runner: &runner{key: key, started: time.Unix(int64(i), 0)}, bytes: runnerBytes})
	}
	for limit, want := range map[int64][]string{7 * runnerBytes: nil, 7*runnerBytes - 1: {"2"}, 4 * runnerBytes: {"2", "3", "4"}, 3 * runnerBytes: {"0", "2", "3", "4"}} {
		var stopped []string
		for _, r := range beyondLimit(all, limit) {
			stopped = append(stopped, r.key.Group)
		}
		require.ElementsMatch(t, want, stopped)
	}
}
