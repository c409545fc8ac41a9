package schema_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// working is a checksum of what the golden dump omits: function bodies, and disabled or invalid
// objects.
const working = `SELECT md5(string_agg(x, ',' ORDER BY x)) FROM (
	SELECT proname || prosrc AS x FROM pg_proc WHERE pronamespace = 'queen'::regnamespace UNION ALL
	SELECT tgrelid::regclass::text || tgenabled::text FROM pg_trigger UNION ALL
	SELECT relname || relreplident::text FROM pg_class WHERE relnamespace = 'queen'::regnamespace UNION ALL
	SELECT indexrelid::regclass::text FROM pg_index WHERE indisreplident OR NOT indisvalid) AS s`

func state(t *testing.T, db *pgdb.DB) string {
	t.Helper()
	all, err := dump(t.Context(), db)
	require.NoError(t, err)
	return all + scan[string](t, db, working)
}

func apply(t *testing.T, db *pgdb.DB) schema.Result {
	t.Helper()
	result, err := schema.Apply(t.Context(), db, schema.Options{})
	require.NoError(t, err)
	return result
}

func TestDamageIsRepaired(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	whole := state(t, db)
	for _, c := range []struct{ damage, named string }{
		{`DROP FUNCTION queen.log_next_eviction_v1`, "function queen.log_next_eviction_v1 (missing)"},
		{`CREATE OR REPLACE FUNCTION queen.log_stats_lock_v1() RETURNS BOOLEAN LANGUAGE plpgsql AS 'BEGIN RETURN TRUE; END'`, "function queen.log_stats_lock_v1 (changed)"},
		{`ALTER FUNCTION queen.grant_runtime_v1 SECURITY DEFINER`, "function queen.grant_runtime_v1 (changed)"},
		{`DROP FUNCTION queen.count_partitions_created_v1 CASCADE`, "trigger trg_partitions_created_counter on queen.log_partitions (missing)"},
		{`DROP TRIGGER trg_worker_metrics_summary ON queen.worker_metrics`, "trigger trg_worker_metrics_summary on queen.worker_metrics (missing)"},
		{`ALTER TABLE queen.log_partitions DISABLE TRIGGER ALL`, "trigger trg_partitions_deleted_counter on queen.log_partitions (disabled or invalid)"},
		{`DROP INDEX queen.queues_tenant_name_uk`, "index queen.queues_tenant_name_uk (missing)"},
		{`UPDATE pg_index SET indisvalid = FALSE WHERE indexrelid = 'queen.idx_cgm_queue'::regclass`, "index queen.idx_cgm_queue (disabled or invalid)"},
		{`ALTER TABLE queen.log_txns DROP CONSTRAINT log_txns_pkey`, "primary key (partition_id, base_offset) of queen.log_txns (missing)"},
		{`ALTER TABLE queen.queue_lag_metrics DROP CONSTRAINT queue_lag_metrics_bucket_time_queue_id_key`, "unique (bucket_time, queue_id) of queen.queue_lag_metrics (missing)"},
		{`ALTER TABLE queen.queues ALTER lease_time DROP DEFAULT`, "default of queen.queues.lease_time (missing)"},
		{`ALTER TABLE queen.partition_events REPLICA IDENTITY DEFAULT`, "replica identity of queen.partition_events (missing)"},
		{`DROP TABLE queen.queues CASCADE`, "table queen.queues (missing)"},
		{`DROP SCHEMA queen_streams CASCADE`, "table queen_streams.state (missing)"},
	} {
		exec(t, db, c.damage)
		require.Contains(t, apply(t, db).Repaired, c.named)
		require.Equal(t, whole, state(t, db), c.damage)
	}
	exec(t, db, rejectDDL)
	require.Empty(t, apply(t, db).Applied)
}

func TestDamageFromBeforeAnUpgradeIsRepaired(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	whole := state(t, db)
	exec(t, db, fmt.Sprintf(`UPDATE queen.schema_files SET generation = %d;
		UPDATE queen.schema_files SET sha256 = 'older' WHERE name = 'triggers.sql';
		ALTER TABLE queen.log_partitions DISABLE TRIGGER USER;
		DROP FUNCTION queen.log_next_eviction_v1`, schema.Generation-1))
	require.Len(t, apply(t, db).Repaired, 3, "a missing function cannot be told from a new one")
	require.Equal(t, whole, state(t, db))
	require.NoError(t, schema.Check(t.Context(), db))
}

func TestARepairedSequenceRepeatsNoVersion(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, `INSERT INTO queen.kv (namespace, key, value, version) VALUES ('n', 'k', '1', 4711); DROP SEQUENCE queen.kv_version_seq`)
	require.Equal(t, []string{"sequence queen.kv_version_seq (missing)"}, apply(t, db).Repaired)
	require.Greater(t, scan[int](t, db, `SELECT nextval('queen.kv_version_seq')`), 4711)
}

func TestUnrepairableDamageIsReported(t *testing.T) {
	t.Parallel()
	for damage, named := range map[string]string{
		`ALTER TABLE queen.log_consumers DROP COLUMN total_consumed`: "column queen.log_consumers.total_consumed (missing)",
		`ALTER TABLE queen.log_txns DROP CONSTRAINT log_txns_pkey;
		 INSERT INTO queen.log_txns (partition_id, base_offset, end_offset, created_at, hashes)
		 SELECT '00000000-0000-0000-0000-000000000001', 0, 0, now(), '' FROM generate_series(1, 2)`: "primary key (partition_id, base_offset) of queen.log_txns",
	} {
		db := pgtest.New(t)
		exec(t, db, damage)
		for range 2 {
			_, err := schema.Apply(t.Context(), db, schema.Options{})
			require.ErrorContains(t, err, named)
		}
	}
}

func TestObjectsOfUsersAndOfNewerGenerationsAreLeftAlone(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, `CREATE TABLE queen.mine (n INT); GRANT SELECT ON queen.mine TO PUBLIC;
		CREATE INDEX mine_too ON queen.queues (task); ALTER TABLE queen.queues ADD COLUMN note TEXT;
		CREATE FUNCTION queen.log_next_eviction_v1(mine INT) RETURNS INT LANGUAGE sql AS 'SELECT 1';
		CREATE TRIGGER mine BEFORE UPDATE ON queen.queues FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
		ALTER TABLE queen.queues DISABLE TRIGGER mine`)
	theirs := state(t, db)
	require.Empty(t, apply(t, db).Applied)
	exec(t, db, `DROP TABLE queen.stats CASCADE`)
	require.NotEmpty(t, apply(t, db).Repaired)
	require.Equal(t, theirs, state(t, db))

	exec(t, db, `DROP FUNCTION queen.log_stats_lock_v1; UPDATE queen.schema_files SET generation = generation + 1;`+rejectDDL)
	require.True(t, apply(t, db).Newer)
}
