package e2e_test

import (
	"context"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestGroupsShowWhetherAConsumerIsPolling(t *testing.T) {
	t.Parallel()
	b := harness.Start(t)
	viewer := b.Sibling(t)
	const q = "shop.orders"
	consumers := func() map[string]string {
		page := readAs[struct {
			Groups []struct{ Name, Consumers string }
		}](t, viewer, "/api/v1/resources/consumer-groups?queue="+q)
		byGroup := map[string]string{}
		for _, g := range page.Groups {
			byGroup[g.Name] = g.Consumers
		}
		return byGroup
	}
	await := func(want map[string]string) {
		t.Helper()
		harness.Eventually(t, 30*time.Second, mustJSON(t, want), func() bool { return maps.Equal(want, consumers()) })
	}
	b.PushEach(t, q, "p", 1)
	for _, group := range []string{"empty", "partition", "namespace", "task", "waiting", "elsewhere"} {
		postOK(t, b, "/api/v1/consumer-groups/"+group+"/queues/"+q+"/seek", `{"toEnd":true}`)
	}
	b.Pop(t, q, "consumerGroup=empty").RequireEmpty(t)
	b.PopPartition(t, q, "p", "consumerGroup=partition").RequireEmpty(t)
	b.Discover(t, "consumerGroup=namespace&namespace=shop").RequireEmpty(t)
	b.Discover(t, "consumerGroup=task&task=orders").RequireEmpty(t)
	b.Discover(t, "consumerGroup=elsewhere&namespace=shop&task=other").RequireEmpty(t)
	require.Len(t, b.Pop(t, q, "leaseSeconds=300").Messages, 1)
	ctx, disconnect := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer disconnect()
	waiting.Go(func() { _, _ = b.TryPop(ctx, harness.PopPath(q, "consumerGroup=waiting&wait=true&timeout=60000")) })
	const plain = "__QUEUE_MODE__"
	await(map[string]string{
		"empty": "polling", "partition": "polling", "namespace": "polling", "task": "polling", "waiting": "polling", plain: "polling", "elsewhere": "none",
	})

	b.DB.Exec(t, `UPDATE queen.consumer_polls SET polled_at = polled_at - INTERVAL '16 seconds'`)
	await(map[string]string{
		"empty": "none", "partition": "none", "namespace": "none", "task": "none", "waiting": "polling", plain: "busy", "elsewhere": "none",
	})
	postOK(t, b, "/api/v1/consumer-groups/"+plain+"/queues/"+q+"/pause", "")
	require.Equal(t, "busy", consumers()[plain])
	b.DB.ExpireLeases(t, q)
	require.Equal(t, "none", consumers()[plain])

	b.DB.Exec(t, `UPDATE queen.consumer_polls SET polled_at = now() - INTERVAL '1 day' * CASE consumer_group WHEN 'empty' THEN 8 ELSE 6 END`)
	harness.StartMaintainer(t, b.DB)
	harness.Eventually(t, 30*time.Second, "the purge of one poll", func() bool {
		return harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.consumer_polls`) == 6
	})
}
