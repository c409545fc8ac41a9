package procedures_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/features/reports"
	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/store"
)

// deadLetterSummary returns the deadLetterQueue member of the status.
func (b *bench) deadLetterSummary() document {
	b.t.Helper()
	return read[document](b.t)(b.store.Status(b.t.Context(), reports.TimeseriesFilter{Scope: sqlcall.WholeTenant(store.DefaultTenant())}))["deadLetterQueue"].(document)
}

func errorCount(text string, n float64) any { return document{"error": text, "count": n} }

func TestStatusCountsTheStoredDeadLetters(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.Equal(t, document{
		"total": 0.0, "queues": 0.0, "totalMessages": 0.0, "currentMessages": 0.0, "affectedPartitions": 0.0, "topErrors": []any{}, "sampled": false,
	}, b.deadLetterSummary())

	b.Exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", error)
		SELECT md5((n % 3)::text)::uuid, 'g', n, e FROM unnest(ARRAY['f', 'f', 'f', NULL, '', 'd', 'c', 'b', 'a']) WITH ORDINALITY AS u (e, n)`)
	require.Equal(t, document{
		"total": 0.0, "queues": 0.0, "totalMessages": 9.0, "currentMessages": 9.0, "affectedPartitions": 3.0, "sampled": false,
		"topErrors": []any{errorCount("f", 3), errorCount("unknown", 2), errorCount("a", 1), errorCount("b", 1), errorCount("c", 1)},
	}, b.deadLetterSummary(), "before any refresh or flush")

	_, err := b.store.FlushMetrics(t.Context(), &store.MetricsFlush{Worker: store.WorkerMetrics{DeadLetters: 9}})
	require.NoError(t, err)
	b.Exec(`DELETE FROM queen.log_dlq WHERE error = 'f'`)
	d := b.deadLetterSummary()
	require.Equal(t, []any{9.0, 6.0}, []any{d["totalMessages"], d["currentMessages"]}, "the total outlives a deletion")
}

func TestStatusReadsTenThousandDeadLettersAtMost(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const add = `INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", error)
		SELECT gen_random_uuid(), 'g', 0, $1 FROM generate_series(1, $2::int)`
	summary := func() []any {
		d := b.deadLetterSummary()
		return []any{d["currentMessages"], d["affectedPartitions"], d["sampled"], d["topErrors"]}
	}
	b.Exec(add, "old", 10000)
	require.Equal(t, []any{10000.0, 10000.0, false, []any{errorCount("old", 10000)}}, summary())
	b.Exec(add, "new", 1)
	require.Equal(t, []any{10001.0, 10000.0, true, []any{errorCount("old", 9999), errorCount("new", 1)}}, summary())
	b.Exec(`INSERT INTO queen.stats (stat_type, stat_key, dead_letter_messages) VALUES ('queue', 'q', 1000000)`)
	require.Equal(t, 1000000.0, b.deadLetterSummary()["currentMessages"], "the refreshed count is used")
}

func TestStatusReadsEightMiBOfErrorsAtMost(t *testing.T) {
	t.Parallel()
	b := setup(t)
	const add = `INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", error)
		SELECT gen_random_uuid(), 'g', 0, repeat('x', 4096) FROM generate_series(1, $1::int)`
	summary := func() []any {
		d := b.deadLetterSummary()
		return []any{d["currentMessages"], d["sampled"], d["topErrors"].([]any)[0].(document)["count"]}
	}
	b.Exec(add, 2048)
	require.Equal(t, []any{2048.0, false, 2048.0}, summary())
	b.Exec(add, 1)
	require.Equal(t, []any{2049.0, true, 2048.0}, summary())
}
