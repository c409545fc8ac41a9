package procedures_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/internal/store"
)

// ratesOf returns the rates by queue, with the ages separated out.
func (b *metricsBench) ratesOf(maxQueues int) (rates map[string]reports.QueueRate, ages map[string]float64) {
	b.t.Helper()
	m, err := b.store.PrometheusMetrics(b.t.Context(), maxQueues)
	require.NoError(b.t, err)
	rates, ages = map[string]reports.QueueRate{}, map[string]float64{}
	for _, r := range m.Rates {
		require.NotContains(b.t, rates, r.Queue)
		ages[r.Queue], r.AgeSeconds = r.AgeSeconds, 0
		rates[r.Queue] = r
	}
	return rates, ages
}

func TestRatesAreThoseOfTheLastMinute(t *testing.T) {
	t.Parallel()
	b := setupMetrics(t)
	for _, q := range []string{"busy", "slow", "silent"} {
		b.configure(q, `{}`, false)
	}
	b.flush("one", named("silent", store.Counted{PushRequests: 1}))
	b.Exec(`UPDATE queen.queue_lag_metrics SET bucket_time = bucket_time - interval '6 minutes'`)
	b.flush("one", named("busy", store.Counted{PushRequests: 100}), named("slow", store.Counted{PopRequests: 3, PopEmpty: 3}))
	b.Exec(`UPDATE queen.queue_lag_metrics SET bucket_time = bucket_time - interval '3 minutes' WHERE bucket_time > now() - interval '5 minutes'`)
	b.flush("one", named("busy", store.Counted{
		PushRequests: 1, PushMessages: 2, PopRequests: 3, PopMessages: 2, PopEmpty: 5, LagMicros: 6000, MaxLagMicros: 4000,
		AckRequests: 1, AckSuccess: 6, AckFailed: 7, Transactions: 8,
	}))
	// Deleting partitions of the slow queue does not count as traffic.
	b.Exec(`INSERT INTO queen.queue_lag_metrics (bucket_time, queue_id, partitions_deleted) SELECT date_trunc('minute', now()), $1, 9`, b.queueID("slow"))

	rates, ages := b.ratesOf(10)
	require.Equal(t, map[string]reports.QueueRate{
		"busy": {
			Queue: "busy", PushRequests: 1, PushMessages: 2, PopMessages: 2, PopEmpty: 5,
			AckSuccess: 6, AckFailed: 7, Transactions: 8, AvgLagMillis: 3, MaxLagMillis: 4,
		},
		"slow": {Queue: "slow", PopEmpty: 3},
	}, rates)
	require.InDelta(t, 45, ages["busy"], 76)
	require.InDelta(t, 180+45, ages["slow"], 76)

}

func TestTotalsAreThoseOfAllReplicas(t *testing.T) {
	t.Parallel()
	b := setup(t)
	w := store.WorkerMetrics{Counted: store.Counted{
		PushRequests: 1, PushMessages: 2, PopRequests: 3, PopMessages: 4, PopEmpty: 5, AckRequests: 6, AckSuccess: 7, AckFailed: 8, Transactions: 9,
	}, DeadLetters: 10, DatabaseErrors: 11}
	for _, host := range []string{"one", "two"} {
		_, err := b.store.FlushMetrics(t.Context(), &store.MetricsFlush{ID: uuid.New(), Replica: store.Replica{Service: "broker", Host: host}, Worker: w})
		require.NoError(t, err)
	}
	m, err := b.store.PrometheusMetrics(t.Context(), 10)
	require.NoError(t, err)
	w.Add(&w.Counted)
	w.DeadLetters, w.DatabaseErrors = 20, 22
	require.Equal(t, w, m.Cluster)
}

func TestAnInstallationThatIsNewHasNoMetrics(t *testing.T) {
	t.Parallel()
	b := setup(t)
	m, err := b.store.PrometheusMetrics(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, reports.PrometheusMetrics{Rates: []reports.QueueRate{}, DeadLetters: []reports.QueueDeadLetters{}}, m)
}

// Queues with the same name count as one, and the oldest queues keep their own series. A queue that
// is named "other" is summed with the others.
func TestOldestQueuesHaveTheirOwnSeries(t *testing.T) {
	t.Parallel()
	b := &metricsBench{bench: setup(t)}
	tenant := uuid.New()
	for i, q := range []string{"z", "b", "other", "a", "y"} {
		b.configure(q, `{}`, false)
		b.Exec(`UPDATE queen.queues SET created_at = now() + $2 * interval '1 second' WHERE name = $1`, q, i)
	}
	b.Exec(`INSERT INTO queen.queues (tenant_id, name) VALUES ($1, 'z')`, tenant)
	name, n := "z", store.Counted{PushRequests: 10, PopMessages: 3, LagMicros: 3_000_000}
	b.flush("one", store.QueueMetrics{Tenant: &tenant, Queue: &name, Counted: n},
		named("z", store.Counted{PushRequests: 1, PopMessages: 1, LagMicros: 5_000_000, MaxLagMicros: 5_000_000}),
		named("other", store.Counted{PushRequests: 100}), named("a", store.Counted{PushRequests: 1000}), named("y", store.Counted{PushRequests: 10_000}))
	for _, q := range []string{"z", "a", "y"} {
		partition := b.Queued(segment(q, "p", 1)).PartitionID
		b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") SELECT $1, 'g', n FROM generate_series(1, 2) AS n`, partition)
	}

	rates, _ := b.ratesOf(3)
	require.Equal(t, reports.QueueRate{Queue: "z", PushRequests: 11, PopMessages: 4, AvgLagMillis: 2000, MaxLagMillis: 5000}, rates["z"])
	require.Equal(t, reports.QueueRate{Queue: "other", PushRequests: 11_100}, rates["other"])
	require.Len(t, rates, 2, "b did nothing")

	b.refresh()
	for _, how := range []string{"counted", "refreshed"} {
		if how == "refreshed" {
			// Rows without a partition make the index large without changing the counts.
			b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset") SELECT gen_random_uuid(), 'g', n FROM generate_series(1, 40000) AS n`)
		}
		m, err := b.store.PrometheusMetrics(t.Context(), 3)
		require.NoError(t, err)
		require.ElementsMatch(t, []reports.QueueDeadLetters{{Queue: "z", Count: 2}, {Queue: "b"}, {Queue: "other", Count: 4}}, m.DeadLetters, how)
		m, err = b.store.PrometheusMetrics(t.Context(), 0)
		require.NoError(t, err)
		require.Equal(t, []reports.QueueDeadLetters{{Queue: "other", Count: 6}}, m.DeadLetters, how)
	}
}
