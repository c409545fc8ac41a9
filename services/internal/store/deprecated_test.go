package store_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/store"
)

// This file covers the deprecated functions that the tests of their subjects do not call.

func TestDistinct(t *testing.T) {
	t.Parallel()
	require.True(t, store.Distinct(hashes(1, 2, 3)))
	require.False(t, store.Distinct(hashes(1, 2, 1)))
}

func TestPurgedSpanReturnsSegmentsOnlyWithoutHashes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid := b.partition()
	segments, purged, err := b.store.PurgedSpan(t.Context(), pid, 4, 5)
	require.NoError(t, err)
	require.False(t, purged)
	require.Empty(t, segments)

	b.exec(`DELETE FROM queen.log_txns`)
	segments, purged, err = b.store.PurgedSpan(t.Context(), pid, 4, 5)
	require.NoError(t, err)
	require.True(t, purged)
	require.Equal(t, []store.Segment{{Base: 3, End: 5, Blob: []byte("frames [3 4 5]")}}, segments)
}

func TestDeprecatedSQLReads(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.configure("q", `{"leaseTime": 17}`, false)
	pid := b.partition()
	b.cursorAt(pid, "g", 2)
	b.exec(`INSERT INTO queen.log_dlq (partition_id, consumer_group, "offset", transaction_id, payload) VALUES ($1, 'g', 0, 't', '7')`, pid)
	b.exec(`INSERT INTO queen.queue_lag_metrics (bucket_time, queue_id, push_requests)
		SELECT date_trunc('minute', now()) - interval '1 minute', id, 4 FROM queen.queues`)
	b.refresh()
	for query, want := range map[string]string{
		`base_offset FROM queen.log_segments WHERE created_at = queen.log_next_written_v1(p.id, 4)`:         "3",
		`r_name FROM queen.log_hotlist_reseed_v1('q', 'g', '00000000-0000-0000-0000-000000000000', 10)`:     "p",
		`r_names FROM queen.log_hotlist_watch_v1(ARRAY[q.tenant_id], '{q}', '{g}', 3600, 10, '{}', '{}')`:   "{p}",
		`r_ord FROM queen.log_lanes_pending_v1(ARRAY[q.tenant_id, q.tenant_id], '{q,q}', '{x,p}', '{g,g}')`: "2",
		`queen.log_ack_refresh_v1(p.id, 2, 7, ARRAY[int8send(0) || int8send(4)], NULL, NULL)`:               "{4}",
		`r_slowest FROM queen.log_cursor_figures_v1()`:                                                      "2",
		`queen.log_queue_stats_all_v1()`:                                     "(q,1,4,8)",
		`r_type FROM queen.queue_option_list_v1() WHERE r_key = 'leaseTime'`: "integer",
		`r_lease_time FROM queen.queue_settings_v1('q')`:                     "17",
		`r_payload FROM queen.log_dlq_find_v1(NULL, p.id, 't')`:              "7",
		`queen.get_overview_v1() -> 'queues'`:                                "1",
		`r_push_requests FROM queen.queue_rates_v1(10)`:                      "4",
		`r_push_requests FROM queen.get_prometheus_metrics_v1()`:             "{4}",
		`r_lag FROM queen.group_lag_page_v1(p.id, 10, 10)`:                   "5",
	} {
		got, err := b.query(`SELECT (SELECT ` + query + `)::text FROM queen.queues AS q, queen.log_partitions AS p`)
		require.NoError(t, err, query)
		require.Equal(t, want, got, query)
	}
}

// The numbers are those of the releases, so a new option does not change them.
func TestDeprecatedConfigureResetsTheOptionsOfItsRelease(t *testing.T) {
	t.Parallel()
	b := setup(t)
	everything, err := json.Marshal(with(b.nonDefaults(), map[string]any{"namespace": "n", "task": "t"}))
	require.NoError(t, err)
	for function, want := range map[string]int64{"configure_queue_v1": 15, "configure_queue_v2": 18} {
		b.configure("q", string(everything), false)
		b.exec(`SELECT queen.`+function+`('q', '{}', $1)`, store.DefaultTenant())
		require.Equal(t, want, b.count(`SELECT count(*) FROM queen.queues AS q, queen.queue_option_table_v1() AS o
			WHERE queen.queue_options_v1(q) -> o.r_key = o.r_default`), function)
	}
}
