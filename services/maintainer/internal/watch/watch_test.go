package watch_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	sdk "go.opentelemetry.io/otel/sdk/metric"

	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
	"github.com/queenmq/queen/services/maintainer/internal/watch"
)

var errAway = errors.New("away")

// database is a fake store that returns the values set by the test.
type database struct {
	health  watch.DatabaseHealth
	queues  []watch.QueueBacklog
	groups  []watch.GroupLag
	off     int64
	err     error
	lagging time.Duration // duration of a lag poll
	lags    int           // number of lag polls
}

func (d *database) DatabaseHealth(context.Context) (watch.DatabaseHealth, error) {
	return d.health, d.err
}

func (d *database) QueueBacklogs(context.Context, int) ([]watch.QueueBacklog, error) {
	return d.queues, d.err
}

func (d *database) GroupLags(context.Context, int) ([]watch.GroupLag, error) {
	d.lags++
	time.Sleep(d.lagging)
	return slices.Clone(d.groups), d.err
}

func (d *database) RetentionSwitchedOff(context.Context) (int64, error) { return d.off, d.err }

type bundle struct {
	*watch.Watch
	db     *database
	reader *sdk.ManualReader
}

// on runs a test inside a bubble.
func on(t *testing.T, maxQueues int, test func(t *testing.T, b *bundle)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &bundle{reader: sdk.NewManualReader(), db: &database{}}
		log, _ := logtest.NewRecorder()
		b.Watch = watch.New(maxQueues, watch.Deps{
			Store: b.db, Log: log, Meter: sdk.NewMeterProvider(sdk.WithReader(b.reader)).Meter("test"),
		})
		test(t, b)
	})
}

func TestGaugesExportTheLastSample(t *testing.T) {
	on(t, 10, func(t *testing.T, b *bundle) {
		require.Equal(t, map[string]float64{"queen.postgres.up": 0}, telemetrytest.Values(t, b.reader), "nothing was seen yet")
		wal := int64(16)
		b.db.health = watch.DatabaseHealth{
			OldestSnapshot: 1, LongestTransaction: 2, LongTransactions: 3, LongestIdle: 4, IdleInTransaction: 5, WaitingForLocks: 6,
			Connections: 7, MaxConnections: 8, ReservedConnections: 9, Horizons: map[string]int64{"slot": 10},
			Tables: []watch.TableRows{{Table: "kv", Live: 11, Dead: 12}}, DatabaseBytes: 13, FreezeAge: 14, WALWritten: 15, WALBytes: &wal,
		}
		b.db.queues = []watch.QueueBacklog{{Queue: "q", Partitions: 17, Pending: 18, Processing: 19, RetainedBytes: 20, OldestPendingSeconds: 21.5}}
		b.db.groups = []watch.GroupLag{{Queue: "q", Group: "g", Messages: 22, Partitions: 24, Halted: 25}}
		b.db.off = 23
		require.NoError(t, b.Poll(t.Context()))
		want := map[string]float64{
			"queen.postgres.up": 1, "queen.postgres.oldest_snapshot": 1, "queen.postgres.longest_transaction": 2,
			"queen.postgres.long_transactions": 3, "queen.postgres.longest_idle_transaction": 4, "queen.postgres.idle_transactions": 5,
			"queen.postgres.lock_waiters": 6, "queen.postgres.connections": 7, "queen.postgres.max_connections": 8,
			"queen.postgres.reserved_connections": 9, "queen.postgres.horizon_age holder=slot": 10,
			"queen.postgres.table_live_rows table=kv": 11, "queen.postgres.table_dead_rows table=kv": 12,
			"queen.postgres.database_size": 13, "queen.postgres.freeze_age": 14, "queen.postgres.wal_written": 15, "queen.postgres.wal_size": 16,
			"queen.queue.partitions queue=q": 17, "queen.queue.pending_messages queue=q": 18, "queen.queue.processing_messages queue=q": 19,
			"queen.queue.retained queue=q": 20, "queen.queue.oldest_pending queue=q": 21.5,
			"queen.consumer_group.lag_messages group=g,queue=q": 22, "queen.retention.switched_off_queues": 23,
			"queen.consumer_group.lag_partitions group=g,queue=q": 24, "queen.consumer_group.halted_partitions group=g,queue=q": 25,
		}
		require.Equal(t, want, telemetrytest.Values(t, b.reader))

		b.db.health.WALBytes = nil
		require.NoError(t, b.Poll(t.Context()))
		delete(want, "queen.postgres.wal_size")
		require.Equal(t, want, telemetrytest.Values(t, b.reader), "a role without pg_monitor")

		b.db.err = errAway
		require.ErrorIs(t, b.Poll(t.Context()), errAway)
		want["queen.postgres.up"] = 0
		time.Sleep(watch.Stale - 1)
		require.Equal(t, want, telemetrytest.Values(t, b.reader))
		time.Sleep(time.Nanosecond)
		require.Equal(t, map[string]float64{"queen.postgres.up": 0}, telemetrytest.Values(t, b.reader), "what is old is not shown")
	})
}

func TestLagPollsTakeATwentiethOfTheTime(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		takes time.Duration
		polls int // polls per hour
	}{{0, 120}, {time.Second, 120}, {10 * time.Second, 17}} {
		t.Run(fmt.Sprint(tc.takes), func(t *testing.T) {
			on(t, 10, func(t *testing.T, b *bundle) {
				b.db.lagging = tc.takes
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				require.NoError(t, b.Run(ctx))
				require.InEpsilon(t, tc.polls, b.db.lags, 0.35)
			})
		})
	}
}

func TestTheGroupsThatLagMostAreShown(t *testing.T) {
	on(t, 1, func(t *testing.T, b *bundle) {
		lags := func(groups ...watch.GroupLag) map[string]float64 {
			b.db.groups = groups
			time.Sleep(watch.LagEvery)
			require.NoError(t, b.Poll(t.Context()))
			got := map[string]float64{}
			for name, n := range telemetrytest.Values(t, b.reader) {
				if label, ok := strings.CutPrefix(name, "queen.consumer_group.lag_messages "); ok {
					got[label] = n
				}
			}
			return got
		}
		fast, slow, idle := watch.GroupLag{Queue: "q", Group: "fast", Messages: 1}, watch.GroupLag{Queue: "q", Group: "slow", Messages: 9}, watch.GroupLag{Queue: "q", Group: "idle"}
		require.Equal(t, map[string]float64{"group=slow,queue=q": 9, "group=fast,queue=q": 1}, lags(fast, slow))
		require.Equal(t, map[string]float64{"group=slow,queue=q": 9, "group=fast,queue=q": 1, "group=other,queue=q": 0}, lags(idle, fast, slow))
		other := watch.GroupLag{Queue: "q", Group: "other", Messages: 20}
		require.Equal(t, map[string]float64{"group=other,queue=q": 21, "group=slow,queue=q": 9}, lags(fast, slow, other, idle))
		elsewhere := watch.GroupLag{Queue: "p", Group: "g", Messages: 3}
		require.Equal(t, map[string]float64{"group=slow,queue=q": 9, "group=g,queue=p": 3, "group=other,queue=q": 1}, lags(fast, slow, elsewhere, idle))
		fast.Halted = 1
		require.Equal(t, map[string]float64{"group=fast,queue=q": 1, "group=slow,queue=q": 9, "group=other,queue=p": 3}, lags(fast, slow, elsewhere),
			"a group with a halted partition comes first")
	})
}
