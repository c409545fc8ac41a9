package schema_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

const (
	// rowCounts lists the tables that have rows.
	rowCounts = `SELECT array_agg(r_table || ' ' || n ORDER BY r_table) FROM queen.runtime_tables_v1(),
		LATERAL (SELECT (xpath('//n/text()', query_to_xml('SELECT count(*) AS n FROM ' || r_table, FALSE, TRUE, '')))[1]::text) AS c (n) WHERE n <> '0'`

	// withoutChecks changes rows as logical replication does, without triggers and foreign keys.
	withoutChecks = `SET LOCAL session_replication_role = replica; `

	pushOne = `SELECT queen.log_push_multi_v1('{q}', '{p}', '{1}', ARRAY[uuid_send(gen_random_uuid())], '{-2}', ARRAY['\x00'::bytea]);`
	makeSQS = `UPDATE queen.queues SET has_sqs = TRUE;
		INSERT INTO queen.sqs_queues (queue_id, fifo, attributes, tags, delay_seconds) SELECT id, FALSE, '{}', '{}', 0 FROM queen.queues;`
)

// A new seed in any file fails this test until queen.copy_rows_v1 has it.
func TestSeededRowsAreRecreatedByARuntimeRole(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	apply(t, db)
	seeded := scan[[]string](t, db, rowCounts)
	runtime := newRole(t, db, "runtime")
	_, err := schema.Grant(t.Context(), db, runtime.Config().User)
	require.NoError(t, err)
	exec(t, db, scan[string](t, db, `SELECT 'TRUNCATE ' || string_agg(r_table, ', ') FROM queen.runtime_tables_v1() WHERE r_table <> 'queen.schema_files'`))

	require.Contains(t, repairLog(t, runtime), "queen.log_staged_shards lacks shards")
	require.Equal(t, seeded, scan[[]string](t, db, rowCounts))
	require.Empty(t, repairLog(t, runtime))
}

func TestDerivedRowsAreRecreated(t *testing.T) {
	t.Parallel()
	const sqs = `INSERT INTO queen.queues (name) VALUES ('q');` + makeSQS + pushOne + pushOne + pushOne +
		`DELETE FROM queen.sqs_messages WHERE last_offset = 0; UPDATE queen.log_consumers SET committed = 0;`
	const openFrom = `SELECT (SELECT committed + 1 FROM queen.log_consumers) || ' ' || min(first_offset) || '-' || max(last_offset) FROM queen.sqs_messages`
	for name, c := range map[string]struct{ setup, loss, query, want string }{
		"one shard": {`SELECT`, `DELETE FROM queen.log_staged_shards WHERE shard = 63`, `SELECT count(*)::text FROM queen.log_staged_shards`, "64"},
		"the version of the suspensions": {
			`SELECT queen.tenants_suspend_v1('{` + tenantA + `}', 'operator')`, `UPDATE queen.system_state SET value = '""' WHERE key = 'suspensions'`,
			`SELECT r_tenants[1]::text FROM queen.suspensions_v1('')`, tenantA,
		},
		"the keys of segments": {
			pushOne + pushOne, `UPDATE queen.log_segments SET key_id = 'ab'`, `SELECT key_id || base_offset FROM queen.log_segment_keys`, "ab1",
		},
		"open SQS messages": {sqs, `TRUNCATE queen.sqs_messages`, openFrom, "1 1-2"},
		"SQS cursors":       {sqs, `TRUNCATE queen.log_consumers`, openFrom, "1 1-2"},
		"both":              {sqs, `TRUNCATE queen.sqs_messages, queen.log_consumers`, openFrom, "0 0-2"},
		"the cursors behind a watermark": {
			pushOne + `INSERT INTO queen.log_consumers (partition_id, consumer_group, committed) SELECT id, 'g', 0 FROM queen.log_partitions;
			INSERT INTO queen.consumer_watermarks SELECT id, 'g', now() + '1 minute' FROM queen.queues`,
			`TRUNCATE queen.log_consumers`, `SELECT count(*)::text FROM queen.consumer_watermarks`, "0",
		},
		"the ids of staged messages": {
			`SELECT setval(pg_get_serial_sequence('queen.log_staged', 'id'), 8);
			INSERT INTO queen.scan_starts VALUES ('log_staged', array_fill(9, ARRAY[64]), 9, 9, '{}', now(), pg_postmaster_start_time())`,
			`TRUNCATE queen.log_staged RESTART IDENTITY`, `SELECT count(*)::text FROM queen.scan_starts`, "0",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := pgtest.New(t)
			exec(t, db, c.setup)
			require.Empty(t, repairLog(t, db))
			exec(t, db, c.loss)
			apply(t, db)
			require.Equal(t, c.want, scan[string](t, db, c.query))
			require.Empty(t, repairLog(t, db))
		})
	}
}

func TestLostDataIsRejectedUntilTheLossIsAccepted(t *testing.T) {
	t.Parallel()
	remedy := regexp.MustCompile("`(.*?)`")
	for _, table := range []string{
		"queen.queues", "queen.log_partitions", "queen.log_segments", "queen.log_txns", "queen.sqs_queues", "queen_streams.queries",
	} {
		t.Run(table, func(t *testing.T) {
			t.Parallel()
			db := pgtest.New(t)
			exec(t, db, `INSERT INTO queen.queues (name) VALUES ('q');`+makeSQS+pushOne+`
				INSERT INTO queen_streams.queries (name, source_queue, config_hash) VALUES ('n', 'q', 'h');
				INSERT INTO queen_streams.state (query_id, partition_id, key, value) SELECT q.id, p.id, 'k', '1' FROM queen_streams.queries AS q, queen.log_partitions AS p`)
			require.Empty(t, repairLog(t, db))
			exec(t, db, withoutChecks+`DELETE FROM `+table)

			require.ErrorIs(t, schema.RepairCopy(t.Context(), db, schema.Options{}), schema.ErrDamaged)
			_, err := schema.Apply(t.Context(), db, schema.Options{})
			require.ErrorIs(t, err, schema.ErrDamaged)
			require.ErrorContains(t, err, "table "+table+" lacks rows")
			for _, m := range remedy.FindAllStringSubmatch(err.Error(), -1) {
				exec(t, db, m[1])
			}
			apply(t, db)
			require.Empty(t, repairLog(t, db))
		})
	}
}

func TestALossInSomePartitionsIsAWarning(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, pushOne+`UPDATE queen.log_partitions SET name = 'lost'; DELETE FROM queen.log_segments;`+pushOne)
	require.Contains(t, repairLog(t, db), "table queen.log_segments lacks rows")
}

func TestADumpWithoutTheRowsOfAReferencedTableIsRejected(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	// pg_restore leaves out a foreign key that the rows violate.
	exec(t, db, pushOne+`ALTER TABLE queen.log_partitions DROP CONSTRAINT log_partitions_queue_id_fkey; DELETE FROM queen.queues`)
	_, err := schema.Apply(t.Context(), db, schema.Options{})
	require.ErrorIs(t, err, schema.ErrDamaged)
	require.ErrorContains(t, err, "lacks rows")
}
