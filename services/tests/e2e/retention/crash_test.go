package retention_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// TestMaintainerMayEndAtAnyMoment repeatedly kills a maintainer under load, and sometimes its
// PostgreSQL instead. After each kill the partition watermarks, the rows and the history must
// agree.
func TestMaintainerMayEndAtAnyMoment(t *testing.T) {
	t.Parallel()
	inst := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true})
	x := &fixture{Broker: inst.Broker, queue: "aged", sweep: new(cycles)}
	l := &ledger{queue: x.queue, partitions: 8}
	fleeting := &ledger{queue: "fleeting", partitions: 8}
	followPartitions(t, x.DB)
	x.Configure(t, l.queue, `{"retentionEnabled":true,"retentionSeconds":2,"completedRetentionSeconds":1}`)
	x.Configure(t, fleeting.queue, `{"maxWaitTimeSeconds":1}`)
	m := harness.StartMaintainer(t, x.DB, "RETENTION_INTERVAL="+longtest.Pick("100", "20"), "RETENTION_BATCH_SIZE=4")

	ctx, load := newWorkload(t)
	for range 3 {
		load.loop(ctx, "push", loopPause(10), func(ctx context.Context, rng *rand.Rand) error {
			return pushThrough(ctx, x.Broker, []*ledger{l, fleeting}[rng.IntN(2)], rng)
		})
	}
	load.loop(ctx, "consume", loopPause(10), func(ctx context.Context, rng *rand.Rand) error {
		if partition := l.partition(rng); partition < "part-04" { // the other partitions are left to age
			_, _ = x.TryPop(ctx, harness.PopPartitionPath(l.queue, partition, "batch=50&autoAck=true&consumerGroup=g")) // the server may be down
		}
		return nil
	})
	load.loop(ctx, "let hashes get old", 50*time.Millisecond, func(ctx context.Context, rng *rand.Rand) error {
		letHashesGetOld(ctx, x.DB, l.partition(rng))
		return nil
	})
	rng, _ := harness.Seeded(t)
	for i := range longtest.Pick(5, 100) {
		select { // a random moment is what the test needs
		case <-t.Context().Done():
		case <-time.After(time.Duration(rng.IntN(1200)) * time.Millisecond):
		}
		if i%5 == 4 { // the maintainer must recover without a restart
			require.NoError(t, inst.Server.Restart(t.Context(), pglocal.ModeImmediate))
			x.DB.Pool.Reset()
			requireSound(t, x.DB)
			requireSweeping(t, x.DB)
			continue
		}
		m.Kill()
		requireSound(t, x.DB)
		m.Restart(t)
	}
	requireSweeping(t, x.DB)
	harness.Eventually(t, timeout, "every rule has removed something, and hashes were purged", func() bool {
		kinds := (&stress{fixture: x}).kinds(t)
		return kinds[byAge] > 0 && kinds[byConsumed] > 0 && kinds[byMaxWait] > 0 &&
			harness.Value[int64](t, x.DB, `SELECT max(txns_start) FROM queen.log_partitions`) > 0
	})
	load.stop()
	load.requireProgress()
	m.Kill()
	requireSound(t, x.DB)
	l.requireNothingLost(t, x.DB)
	fleeting.requireNothingLost(t, x.DB)
}

// requireSweeping waits until something more is deleted.
func requireSweeping(t *testing.T, db *harness.Database) {
	t.Helper()
	swept := func() int64 {
		return harness.Value[int64](t, db, `SELECT COALESCE(max(id), 0) FROM queen.retention_history`)
	}
	before := swept()
	harness.Eventually(t, timeout, "sweeping goes on", func() bool { return swept() > before })
}

// partition returns one of the ledger's partitions at random.
func (l *ledger) partition(rng *rand.Rand) string {
	return fmt.Sprintf("part-%02d", rng.IntN(l.partitions))
}

// pushThrough retries pushes until they are acknowledged, even across server restarts. The ids
// prevent duplicates.
func pushThrough(ctx context.Context, b *harness.Broker, l *ledger, rng *rand.Rand) error {
	items := l.items(rng, 6)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		if err := l.push(ctx, b, items[:1]); err == nil {
			items = items[1:]
		}
		if len(items) == 0 {
			return nil
		}
	}
	return fmt.Errorf("%d messages were not stored within a minute", len(items))
}

// letHashesGetOld backdates a partition's older sidecar rows beyond their window. It spares the
// last few seconds, because a retried push still needs those hashes.
func letHashesGetOld(ctx context.Context, db *harness.Database, partition string) {
	// A single statement keeps the change atomic across a crash.
	_, _ = db.Pool.Exec(ctx, `
		WITH mine AS (
			SELECT p.id FROM queen.log_partitions AS p WHERE p.name = $1 ORDER BY p.id FOR NO KEY UPDATE
		), old AS (
			UPDATE queen.log_txns AS x SET created_at = x.created_at - interval '1 day'
			FROM mine AS m WHERE x.partition_id = m.id AND x.created_at < clock_timestamp() - interval '4 seconds'
			RETURNING x.partition_id, x.base_offset, x.created_at
		)
		UPDATE queen.log_partitions AS p SET oldest_txn_at = o.created_at
		FROM (SELECT DISTINCT ON (partition_id) partition_id, created_at FROM old ORDER BY partition_id, base_offset) AS o
		WHERE p.id = o.partition_id`, partition)
}
