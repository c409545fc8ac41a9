package schema_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// Generations before 7 had a foreign key from the segments to their partition.
func TestUpgradeReplacesTheForeignKeyOfSegments(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	require.NoError(t, call(t.Context(), db, `SELECT queen.log_push_multi_v1(array_fill('q'::text, ARRAY[500]),
		(SELECT array_agg('p' || g) FROM generate_series(1, 500) AS g), array_fill(1, ARRAY[500]),
		array_fill('\x000102030405060708090a0b0c0d0e0f'::bytea, ARRAY[500]), array_fill(-2::bigint, ARRAY[500]), array_fill('\x00'::bytea, ARRAY[500]))`))
	exec(t, db, `UPDATE queen.schema_files SET sha256 = 'older' WHERE name = 'migrations/007/tables.sql';
		DROP TRIGGER trg_partitions_deleted_segments ON queen.log_partitions;
		ALTER TABLE queen.log_segments ADD FOREIGN KEY (partition_id) REFERENCES queen.log_partitions (id) ON DELETE CASCADE`)
	apply(t, db)
	require.Zero(t, scan[int](t, db, `SELECT count(*) FROM pg_constraint WHERE conrelid = 'queen.log_segments'::regclass AND contype = 'f'`))

	const partitions = `SELECT count(DISTINCT partition_id) FROM queen.log_segments`
	require.Equal(t, 500, scan[int](t, db, partitions))
	exec(t, db, `DELETE FROM queen.log_partitions WHERE name IN ('p1', 'p2')`)
	require.Equal(t, 498, scan[int](t, db, partitions))
	exec(t, db, `DELETE FROM queen.queues`)
	require.Zero(t, scan[int](t, db, partitions))
}
