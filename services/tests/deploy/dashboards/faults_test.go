package dashboards_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// push stores messages, each in a partition of its own.
func (i *installation) push(t *testing.T, queue string, n int) {
	t.Helper()
	items := make([]harness.Item, n)
	for k := range items {
		items[k] = harness.Item{Queue: queue, Partition: fmt.Sprint(k), Payload: map[string]int{"n": k}}
	}
	i.PushQueued(t, items...)
}

// consume pops all messages of a queue and acks them with the given status.
func (i *installation) consume(t *testing.T, queue, status string) {
	t.Helper()
	for {
		got := i.Pop(t, queue, "consumerGroup=readers&batch=100&partitions=50")
		if len(got.Messages) == 0 {
			return
		}
		i.Ack(t, "readers", got.Acks(status)...)
	}
}

func TestSlowConsumerRaisesAnAlert(t *testing.T) {
	t.Parallel()
	i := install(t)
	i.push(t, "parcels", 10)
	i.consume(t, "parcels", "completed")
	i.awaitCalm(t)

	i.push(t, "parcels", 10)
	// Backdate the unconsumed messages instead of waiting for them to age.
	i.DB.Exec(t, `UPDATE queen.log_segments SET created_at = created_at - interval '90 seconds'`)
	i.DB.Exec(t, `UPDATE queen.log_partitions SET oldest_live_at = oldest_live_at - interval '90 seconds'`)
	i.awaitAlert(t, "QueenConsumerLag")
}

func TestPoisonMessageRaisesAnAlert(t *testing.T) {
	t.Parallel()
	i := install(t)
	i.Configure(t, "orders", `{"retryLimit":1,"dlqAfterMaxRetries":true}`)
	i.push(t, "orders", 5)
	i.consume(t, "orders", "completed")
	i.awaitCalm(t)

	i.push(t, "orders", 1)
	i.consume(t, "orders", "failed")
	i.awaitAlert(t, "QueenDeadLetters")
}

func TestAFullDiskRaisesAnAlert(t *testing.T) {
	t.Parallel()
	i := install(t, "QUEEN_PUSH_DEADLINE_MS=1000")
	i.awaitCalm(t)
	i.DB.Exec(t, `CREATE FUNCTION public.no_space() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE disk_full; END $$;
		CREATE TRIGGER no_space BEFORE INSERT ON queen.log_segments EXECUTE FUNCTION public.no_space()`)
	i.Push(t, harness.Item{Queue: "orders", Payload: 1})
	i.awaitAlert(t, "QueenDiskFull", "QueenWritesFail")
}

func TestRowLevelSecurityRaisesAnAlert(t *testing.T) {
	t.Parallel()
	i := install(t)
	i.awaitCalm(t)
	i.DB.Exec(t, `CREATE POLICY everything ON queen.kv USING (true); ALTER TABLE queen.kv ENABLE ROW LEVEL SECURITY`)
	i.awaitAlert(t, "QueenRowSecurity")
}

// A server that is out of disk, or is a standby, rejects writes and serves everything else.
func TestServerThatRejectsWritesRaisesAnAlert(t *testing.T) {
	t.Parallel()
	i := install(t)
	i.push(t, "orders", 1)
	i.consume(t, "orders", "completed")
	i.awaitCalm(t)

	i.DB.Exec(t, `ALTER TABLE queen.log_segments ADD CONSTRAINT full_disk CHECK (false) NOT VALID`)
	ctx, cancel := context.WithCancel(t.Context())
	var client sync.WaitGroup
	defer client.Wait()
	defer cancel()
	client.Go(func() {
		for ctx.Err() == nil {
			_, _ = i.TryPush(ctx, harness.Item{Queue: "orders", Payload: 1})
			time.Sleep(100 * time.Millisecond)
		}
	})
	i.awaitAlert(t, "QueenWritesFail")
}

func TestDisabledRetentionRaisesAnAlert(t *testing.T) {
	t.Parallel()
	i := install(t)
	i.Configure(t, "logs", `{"retentionEnabled":true,"retentionSeconds":3600}`)
	i.awaitCalm(t)

	i.Configure(t, "logs", `{"retentionSeconds":7200}`) // replaces every option
	i.awaitAlert(t, "QueenRetentionSwitchedOff")
}

// The maintainer is configured to run one cycle a day.
func TestRareRetentionCyclesRaiseAnAlert(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	i := install(t)
	i.awaitCalm(t)
	i.maintainer.Terminate(t)
	lazy := harness.StartMaintainer(t, i.DB, "STATS_INTERVAL_MS=1000", "RETENTION_INTERVAL=86400000")
	i.watch(target{"queen-maintainer", "lazy", lazy.URL + "/metrics"})
	harness.Eventually(t, soon, "nothing is absent any more", func() bool {
		return len(i.eval(`queen_stats_age_seconds{instance="lazy"}`)) > 0 && len(i.eval(`queen_retention_since_success_seconds{instance="lazy"}`)) > 0
	})
	i.awaitAlert(t, "QueenRetentionMissing")
}

// While an unrelated session holds the leader lock, every replica assumes that another one is
// working.
func TestBlockedRetentionRaisesAnAlert(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	i := install(t)
	i.awaitCalm(t)
	conn, err := i.DB.Pool.Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()
	_, err = conn.Exec(t.Context(), `SELECT pg_advisory_lock(737001)`)
	require.NoError(t, err)
	// The earlier cycles must first leave the alert's time range.
	harness.Eventually(t, soon+time.Minute, "retention is missed", func() bool { return len(i.eval(i.alerts["QueenRetentionMissing"])) > 0 })
	_, err = conn.Exec(t.Context(), `SELECT pg_advisory_unlock(737001)`)
	require.NoError(t, err)
	harness.Eventually(t, soon, "a cycle is made", func() bool { return len(i.eval(i.alerts["QueenRetentionMissing"])) == 0 })
}

func TestExhaustedPoolRaisesAnAlert(t *testing.T) {
	t.Parallel()
	longtest.Skip(t)
	i := install(t, "DB_POOL_SIZE=2")
	i.awaitCalm(t)
	ctx, cancel := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	payload := map[string]string{"text": strings.Repeat("x", 200)}
	for c := range 64 {
		clients.Go(func() {
			queue := fmt.Sprintf("load-%d", c)
			for ctx.Err() == nil {
				// Rejections are expected here. A pop of one partition needs a connection of its own, while those of a queue share one.
				_, _ = i.TryPush(ctx, harness.Item{Queue: queue, Partition: "p", Payload: payload})
				_, _ = i.TryPop(ctx, harness.PopPartitionPath(queue, "p", "autoAck=true"))
			}
		})
	}
	i.awaitAlert(t, "QueenPoolExhausted", "QueenRequestsFail", "QueenWritesFail", "QueenConsumerLag", "QueenCommitSlow")
}
