package procedures_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/broker/internal/features/webhooks"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/sqltest"
)

// queueRows gives, for each table that a deletion must empty, the insert of one row. p is a partition and
// q its queue. A push or another entry fills the tables without an insert.
var queueRows = map[string]string{
	"queen.queues": "", "queen.log_partitions": "", "queen.log_txns": "", "queen.log_staged_deletions": "", "queen.webhooks": "",
	"queen.log_segments":         `(partition_id, base_offset, end_offset, created_at, blob, key_id) SELECT p.id, 1, 1, now(), '', 'k'`,
	"queen.log_segment_keys":     `SELECT 'k', p.id, 1`,
	"queen.log_consumers":        `(partition_id) SELECT p.id`,
	"queen.log_dlq":              `(partition_id, consumer_group, "offset") SELECT p.id, 'g', 0`,
	"queen.log_pauses":           `(queue_id, consumer_group, paused_until) SELECT q.id, 'g', 'infinity'`,
	"queen.log_limits":           `SELECT q.id, 'g'`,
	"queen.log_share_limits":     `SELECT q.id, 'g', 0`,
	"queen.consumer_watermarks":  `(queue_id, consumer_group) SELECT q.id, 'g'`,
	"queen.stats":                `(stat_type, stat_key, queue_id) SELECT 'queue', q.id, q.id`,
	"queen.retention_history":    `(partition_id, retention_type) SELECT p.id, 'retention'`,
	"queen.message_traces":       `(id, partition_id, transaction_id) SELECT p.id, p.id, 't'`,
	"queen.message_trace_names":  `SELECT p.id, 'name'`,
	"queen.queue_lag_metrics":    `(bucket_time, queue_id) SELECT now(), q.id`,
	"queen.queue_parked_replica": `(bucket_time, queue_id, hostname, parked_count) SELECT now(), q.id, 'h', 1`,
	"queen.sqs_queues":           `SELECT q.id, FALSE, '{}', '{}', 0`,
	"queen.sqs_messages":         `SELECT q.id, p.id, 0, 0, now(), now(), now()`,
	"queen.sqs_counts":           `SELECT q.id, now(), 0, 0, 0`,
	"queen.sqs_fairness":         `SELECT q.id`,
	"queen.sqs_dedup":            `SELECT q.id, p.id, p.id, 0, now(), 0`,
	"queen.sqs_move_tasks":       `(queue_id, to_move, started_at) SELECT q.id, 0, now()`,
	"queen_streams.state":        `(query_id, partition_id, key, value) SELECT (SELECT id FROM queen_streams.queries), p.id, 'k', '1'`,

	"queen.consumer_groups_metadata": `(queue_id, consumer_group, subscription_mode, subscription_timestamp) SELECT q.id, 'g', 'all', now()`,
	"queen.log_staged":               `(shard, tenant_id, message_id, queue, partition, payload) SELECT 0, q.tenant_id, p.id, q.name, 'p', '1'`,
	"queen.log_staged_delayed":       `(deliver_at, tenant_id, message_id, queue, partition, payload) SELECT now(), q.tenant_id, p.id, q.name, 'p', '1'`,
}

// keptTables lists the other tables by the reason why a deletion leaves them alone.
var keptTables = map[string][]string{
	"belongs to the name, needs no queue, and has its own route for deletion": {"queen.log_timers", "queen.log_schedules", "queen_streams.queries"},
	"holds counts that the next flush of metrics drops":                       {"queen.partition_events"},
	"holds ids and offsets, which the maintainer deletes after a minute":      {"queen.log_writes"},
	"holds the positions at which sweepers start to read":                     {"queen.scan_starts", "queen.scan_rewinds"},
	"holds counts by id, which expire":                                        {"queen.backlog_samples", "queen.backlog_counts"},
	"holds times of polls, which need no queue and expire":                    {"queen.consumer_polls"},
	"passes encryption on to the next queue of the name":                      {"queen.encrypting_names"},
	"holds nothing of a queue": {
		"queen.spool_erasures", "queen.spool_reports", "queen.tenant_stats", "queen.suspended_tenants",
		"queen.application_roles", "queen.queue_defaults", "queen.ephemeral_queues", "queen.ephemeral_quota", "queen.kv", "queen.kv_quota", "queen.kv_usage",
		"queen.log_staged_shards", "queen.schema_files", "queen.spool_fences", "queen.spool_files", "queen.system_metrics",
		"queen.system_state", "queen.worker_metrics", "queen.worker_metrics_summary", "queen_streams.quota", "queen.webhook_leases",
	},
}

func TestEveryTableHasARuleForTheDeletionOfAQueue(t *testing.T) {
	t.Parallel()
	var tables []string
	setup(t).One([]any{&tables}, `SELECT array_agg(schemaname || '.' || tablename) FROM pg_tables WHERE schemaname LIKE 'queen%'`)
	ruled := slices.Collect(maps.Keys(queueRows))
	for _, kept := range keptTables {
		ruled = append(ruled, kept...)
	}
	require.ElementsMatch(t, ruled, tables, "add a new table to queueRows and queen.queue_tables_v1, or to keptTables")
}

// fillEveryTable gives a queue rows in every table, and a trace whose partition is gone.
func (b *bench) fillEveryTable(queue string) {
	pid := b.Queued(segment(queue, "p", 1)).PartitionID
	for _, table := range slices.Backward(slices.Sorted(maps.Keys(queueRows))) { // traces precede their names
		if insert := queueRows[table]; insert != "" {
			b.Exec(`INSERT INTO `+table+` `+insert+` FROM queen.log_partitions AS p JOIN queen.queues AS q ON q.id = p.queue_id WHERE p.id = $1`, pid)
		}
	}
	b.writeWebhook(webhookWrite(queue, "g"), webhooks.WebhookCreated)
	b.Exec(`SELECT queen.record_trace_v1(jsonb_build_object('partitionId', $1::UUID, 'transactionId', 'cleaned up'))`, pid)
	b.Exec(`UPDATE queen.message_traces SET partition_id = id WHERE transaction_id = 'cleaned up'`)
}

func (b *bench) countQueueRows() (counts map[string]int64, total int64) {
	counts = map[string]int64{}
	for table := range queueRows {
		counts[table] = b.Count(`SELECT count(*) FROM ` + table)
		total += counts[table]
	}
	return counts, total
}

// enlarge adds empty partitions to queue q, and segments to its partition p.
func (b *bench) enlarge(partitions, segments int) {
	b.Exec(`INSERT INTO queen.log_partitions (queue_id, name) SELECT id, g FROM queen.queues, generate_series(1, $1::INT) AS g WHERE name = 'q'`, partitions)
	b.Exec(`INSERT INTO queen.log_segments (partition_id, base_offset, end_offset, created_at, blob)
		SELECT queen.log_partition_id_v1($1, 'q', 'p'), 100 + g, 100 + g, now(), '' FROM generate_series(1, $2::INT) AS g`, store.DefaultTenant(), segments)
}

func TestADeletionRemovesEveryRowInBoundedSteps(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		partitions, segments int
		atOnce               bool
	}{{999, 4979, true}, {1000, 0, false}, {0, 5000, false}, {0, 8000, false}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.Exec(`INSERT INTO queen_streams.queries (name, source_queue, config_hash) VALUES ('query', 'q', '')`)
			b.fillEveryTable("kept")
			want, wantTotal := b.countQueueRows()
			b.fillEveryTable("q")
			b.enlarge(c.partitions, c.segments)
			require.NoError(t, failure(b.store.DeleteQueue(t.Context(), store.DefaultTenant(), "q")))
			got, total := b.countQueueRows()
			require.Equal(t, c.atOnce, total == wantTotal, got)

			left := b.Count(`SELECT r_rows FROM queen.deleted_queues_forecast_v1()`)
			for total > wantTotal {
				before, deleted := total, b.Count(`SELECT queen.deleted_queues_remove_v1(1000)`)
				require.Positive(t, deleted, got)
				got, total = b.countQueueRows()
				require.LessOrEqual(t, before-total, int64(1000))
				left -= deleted
			}
			require.Equal(t, want, got)
			require.Zero(t, left, "the forecast")
		})
	}
}

func TestADeletionStepIsBoundedInBytes(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.Queued(segment("q", "p", 1))
	b.enlarge(0, 3)
	b.Exec(`UPDATE queen.log_segments SET blob = repeat(repeat('x', 1024), 16384)::BYTEA WHERE base_offset IN (101, 102)`)
	b.Exec(`SELECT queen.delete_queue_v1('q')`)
	require.EqualValues(t, 103, b.Count(`SELECT min(base_offset) FROM queen.log_segments`))
}

func TestNoPushCommitsIntoADeletedQueue(t *testing.T) {
	t.Parallel()
	for _, size := range [][2]int{{1000, 0}, {1, 6000}} {
		for _, bundle := range [][]store.PushSegment{{segment("q", "p", 3)}, {segment("q", "p", 3), segment("q", "1", 3)}} {
			t.Run(fmt.Sprint(size, len(bundle)), func(t *testing.T) {
				t.Parallel()
				b := setupPop(t)
				var calls errgroup.Group
				// during runs a call that must wait for the transaction of a statement.
				during := func(statement string, call func() error) {
					b.Queued(segment("q", "p", 1))
					b.enlarge(size[0], size[1])
					b.inTx(func(ctx context.Context, tx pgx.Tx) error {
						if _, err := tx.Exec(ctx, statement); err != nil {
							return err
						}
						calls.Go(call)
						b.waiting(1)
						return nil
					})
				}
				during(`SELECT queen.log_push_one_v1('q', 'p', 1, uuid_send(gen_random_uuid()), -1, 'x')`, func() error {
					return failure(b.store.DeleteQueue(t.Context(), store.DefaultTenant(), "q"))
				})
				require.NoError(t, calls.Wait())

				during(`SELECT queen.delete_queue_v1('q')`, func() error { return failure(b.store.PushBundle(t.Context(), bundle, store.WaitForLocks)) })
				require.True(t, sqltest.Aborted(calls.Wait()))
				require.Zero(t, b.Push(bundle...)[0].BaseOffset, "the retry creates the queue again")
			})
		}
	}
}

func TestTheCursorsOfADeletedQueueAreNotFound(t *testing.T) {
	t.Parallel()
	b := setup(t)
	pid, kept := b.Queued(segment("q", "p", 1)).PartitionID, b.Queued(segment("kept", "p", 1)).PartitionID
	b.enlarge(1000, 0)
	b.Exec(`SELECT queen.delete_queue_v1('q')`)
	for _, call := range []string{
		`queen.log_ack_at_v1($1, 'g', 'w', 0) -> 'ok'`,
		`queen.log_ack_multi_v1(ARRAY[$1::UUID::TEXT], '{g}', '{0}', '{w}', '{1}') #> '{results,0,ok}'`,
		`queen.log_ack_found_v1($1, 'g', 'w', NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL) -> 'ok'`,
		`EXISTS (SELECT FROM queen.log_ack_batches_v1(ARRAY[$1::UUID], '{g}', '{0}', '{w}', '{1}', NULL))`,
		`queen.log_dlq_head_v1($1, 'g', 'w', 0, NULL, 't', '1', '') -> 'ok'`,
		`queen.log_renew_lanes_v1('w', 60, ARRAY[$1::UUID], '{g}') -> 'renewed' = '1'`,
	} {
		for _, id := range []uuid.UUID{pid, kept} {
			b.Exec(`DELETE FROM queen.log_consumers`)
			b.leased(id, "g", "w", -1, 0)
			var ok bool
			b.One([]any{&ok}, `SELECT (`+call+`)::BOOLEAN`, id)
			require.Equal(t, id == kept, ok, call)
		}
	}
}
