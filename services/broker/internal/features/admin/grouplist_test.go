package admin_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/admin"
)

// slowStore returns one group, whose backlog is the number of calls so far.
type slowStore struct {
	takes time.Duration
	calls int64
}

func (s *slowStore) GroupSummaries(context.Context, uuid.UUID, string) ([]admin.GroupSummary, error) {
	time.Sleep(s.takes)
	s.calls++
	return []admin.GroupSummary{{Name: "g", Queue: "q", State: "pending", Pending: s.calls}}, nil
}

func TestAListIsReusedForATimeThatGrowsWithItsCost(t *testing.T) {
	t.Parallel()
	for takes, reused := range map[time.Duration]time.Duration{100 * time.Millisecond: 2 * time.Second, time.Second: 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			list, tenant := admin.NewGroupList(&slowStore{takes: takes}), uuid.New()
			page := func(tenant uuid.UUID, queue string) admin.GroupPage {
				p, err := list.Page(t.Context(), tenant, admin.GroupQuery{Queue: queue, Limit: 1})
				require.NoError(t, err)
				return p
			}
			began := time.Now()
			require.EqualValues(t, 1, page(tenant, "").Groups[0].Pending)
			require.EqualValues(t, 2, page(tenant, "q").Groups[0].Pending, "one queue is live")
			require.EqualValues(t, 3, page(uuid.New(), "").Groups[0].Pending, "tenants share nothing")

			time.Sleep(reused - time.Since(began) - time.Millisecond)
			old := page(tenant, "")
			require.EqualValues(t, 1, old.Groups[0].Pending)
			require.EqualValues(t, reused.Seconds()-1, old.StatsAge)
			time.Sleep(time.Millisecond)
			require.EqualValues(t, 4, page(tenant, "").Groups[0].Pending)
		})
	}
}
