package retention_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// Each partition is removed and created again many times, with whatever the brokers remember of it.
func TestPartitionsThatAreRemovedUnderTrafficLoseNothing(t *testing.T) {
	t.Parallel()
	const partitions = 40
	rounds := longtest.Pick(5, 40)
	b := harness.StartSetup(t, harness.Setup{Brokers: 2})
	b.Configure(t, "orders", `{"partitionIdleSeconds":1,"dedupWindowSeconds":1,"leaseTime":1}`)
	const pop = "consumerGroup=g&subscriptionMode=new&partitions=20&batch=20&wait=true&timeout=200"
	b.Pop(t, "orders", pop).RequireEmpty(t)

	var done atomic.Bool
	var removed atomic.Int64
	var background, pushes sync.WaitGroup
	defer background.Wait()
	defer done.Store(true)
	background.Go(func() {
		for ; !done.Load(); time.Sleep(5 * time.Millisecond) {
			for _, id := range harness.Value[[]string](t, b.DB, `SELECT ARRAY(SELECT id::text FROM queen.log_partitions WHERE log_start <= last_offset)`) {
				b.DB.Exec(t, `SELECT queen.log_retention_step_v1($1, NULL, now(), 100)`, id)
			}
			removed.Add(harness.Value[int64](t, b.DB, `SELECT (queen.log_partition_cleanup_step_v1('-infinity') ->> 'deleted')::BIGINT`))
		}
	})
	defer pushes.Wait()
	for p := range partitions {
		pushes.Go(func() {
			for round := range rounds {
				b.PushQueued(t, harness.Item{Queue: "orders", Partition: fmt.Sprint("p", p), Payload: fmt.Sprint(p, "/", round)})
				time.Sleep(time.Second + time.Duration(p)*40*time.Millisecond)
			}
		})
	}
	got := map[string]bool{}
	harness.Eventually(t, time.Duration(rounds)*3*time.Second+time.Minute, "every message arrives", func() bool {
		popped := b.Pop(t, "orders", pop)
		for _, payload := range popped.Payloads() {
			got[payload] = true
		}
		if acks := popped.Acks("completed"); len(acks) > 0 {
			b.Ack(t, "g", acks...) // on a slow machine, the lease can end first
		}
		return len(got) == partitions*rounds
	})
	assert.Eventually(t, func() bool { return removed.Load() > 0 }, time.Minute, 10*time.Millisecond)
	t.Log(removed.Load(), "partitions were removed")
}
