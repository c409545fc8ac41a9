package schema_test

import (
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/pgtest"
	"github.com/queenmq/queen/pkg/schema"
)

// generation2 approximates the schema before partitions had age watermarks: the files of that time,
// without the lines and statements that mention one.
func generation2(t *testing.T) fstest.MapFS {
	t.Helper()
	pieces, err := schema.FilePieces()
	require.NoError(t, err)
	watermark := regexp.MustCompile(`oldest_(live|txn)_at`)
	line := regexp.MustCompile(`(?m)^.*oldest_(live|txn)_at.*\n`)
	fsys := fstest.MapFS{}
	existed := regexp.MustCompile(`^(schema\.sql|00[0-5]_|01[023]_|033_|099_deprecated_pop)`)
	for name := range pieces {
		if !existed.MatchString(name) {
			continue
		}
		var kept []string
		for _, piece := range pieces[name] {
			whole := strings.HasPrefix(piece, "CREATE TABLE") || strings.HasPrefix(piece, "BEGIN") || strings.Contains(piece, "FUNCTION queen.log_push_multi_v2")
			switch {
			case !watermark.MatchString(piece):
				kept = append(kept, piece)
			case strings.Contains(piece, "FUNCTION queen.log_create_partitions_v1"):
				kept = append(kept, strings.NewReplacer(", oldest_live_at, oldest_txn_at", "", ", v_at, v_at", "").Replace(piece))
			case whole:
				kept = append(kept, line.ReplaceAllString(piece, ""))
			}
		}
		path := name
		if name != "schema.sql" {
			path = "procedures/" + name
		}
		fsys[path] = &fstest.MapFile{Data: []byte(strings.Join(kept, "\n"))}
	}
	return fsys
}

// old returns a generation 2 database whose partitions hold messages.
func old(t *testing.T) *pgdb.DB {
	t.Helper()
	db := open(t, pgtest.Empty(t))
	_, err := schema.ApplyFS(t.Context(), db, generation2(t), schema.Options{})
	require.NoError(t, err)
	exec(t, db, `UPDATE queen.schema_files SET generation = 2`)
	require.Zero(t, scan[int](t, db, `SELECT count(*) FROM pg_attribute WHERE attname LIKE 'oldest%at' AND attrelid = 'queen.log_partitions'::regclass`))
	require.NoError(t, call(t.Context(), db, `SELECT queen.log_push_multi_v1(array_fill('q'::text, ARRAY[500]),
		(SELECT array_agg('p' || g) FROM generate_series(1, 500) AS g), array_fill(1, ARRAY[500]),
		array_fill('\x000102030405060708090a0b0c0d0e0f'::bytea, ARRAY[500]), array_fill(-2::bigint, ARRAY[500]), array_fill('\x00'::bytea, ARRAY[500]))`))
	return db
}

// A generation 2 database is upgraded while clients push, and the rescan then fills in the
// watermarks of its existing partitions.
func TestUpgradeOfADatabaseWithoutWatermarks(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]string{
		"under traffic": `SELECT`,
		"prepared by hand": `ALTER TABLE queen.log_partitions ADD COLUMN oldest_live_at TIMESTAMPTZ, ADD COLUMN oldest_txn_at TIMESTAMPTZ;
			CREATE INDEX idx_log_partitions_empty ON queen.log_partitions (last_write_at, id) WHERE oldest_live_at IS NULL;`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := old(t)
			exec(t, db, prepare)
			require.ErrorIs(t, schema.Check(t.Context(), db), schema.ErrNotReady)
			done := make(chan struct{})
			var g errgroup.Group
			for _, sql := range []string{
				`SELECT queen.log_push_multi_v1('{q}', '{p1}', '{1}', ARRAY['\x000102030405060708090a0b0c0d0e0f'::bytea], '{-2}', ARRAY['\x00'::bytea])`,
				`SELECT queen.log_push_multi_v1('{q,q}', '{p2,new}', '{1,1}', ARRAY['\x000102030405060708090a0b0c0d0e0f'::bytea, '\x000102030405060708090a0b0c0d0e0f'], '{-2,-2}', ARRAY['\x00'::bytea, '\x00'])`,
				`SELECT queen.log_pop_specific_v1('q', 'p1', '__QUEUE_MODE__', 1, 1, 'w', TRUE, 'all', '')`,
			} {
				g.Go(loop(done, func() error { return call(t.Context(), db, sql) }))
			}
			result, err := schema.Apply(t.Context(), db, schema.Options{})
			close(done)
			require.NoError(t, err)
			require.NoError(t, g.Wait())
			require.Contains(t, result.Applied, "001_log_schema.sql")
			require.NoError(t, schema.Check(t.Context(), db))

			got, err := dump(t.Context(), db)
			require.NoError(t, err)
			want, err := dump(t.Context(), pgtest.New(t))
			require.NoError(t, err)
			require.ElementsMatch(t, strings.Split(want, "\n"), strings.Split(got, "\n"), "the added columns come last")

			const wrong = `SELECT count(*) FROM queen.log_partitions AS p
				WHERE p.oldest_live_at IS DISTINCT FROM (SELECT min(created_at) FROM queen.log_segments WHERE partition_id = p.id)
				   OR p.oldest_txn_at IS DISTINCT FROM (SELECT min(created_at) FROM queen.log_txns WHERE partition_id = p.id)`
			require.GreaterOrEqual(t, scan[int](t, db, wrong), 500, "the watermarks are still unknown, and a push does not guess them")
			const walk = `SELECT (queen.log_watermark_walk_step_v1('00000000-0000-0000-0000-000000000000', 1000) ->> 'repaired')::int`
			for scan[int](t, db, walk) > 0 {
				continue
			}
			require.Zero(t, scan[int](t, db, wrong))
		})
	}
}

// Generations before 7 had a foreign key from the segments to their partition.
func TestUpgradeReplacesTheForeignKeyOfSegments(t *testing.T) {
	t.Parallel()
	db := old(t)
	exec(t, db, `DROP TRIGGER trg_partitions_deleted_segments ON queen.log_partitions;
		ALTER TABLE queen.log_segments ADD FOREIGN KEY (partition_id) REFERENCES queen.log_partitions (id) ON DELETE CASCADE`)
	done := make(chan struct{})
	var g errgroup.Group
	for _, sql := range []string{
		`SELECT queen.log_push_multi_v1('{q}', '{p1}', '{1}', ARRAY['\x000102030405060708090a0b0c0d0e0f'::bytea], '{-2}', ARRAY['\x00'::bytea])`,
		`SELECT count(*) FROM queen.log_segments AS s JOIN queen.log_partitions AS p ON p.id = s.partition_id`, // locks the segments first
	} {
		g.Go(loop(done, func() error { return call(t.Context(), db, sql) }))
	}
	_, err := schema.Apply(t.Context(), db, schema.Options{})
	close(done)
	require.NoError(t, err)
	require.NoError(t, g.Wait())
	require.Zero(t, scan[int](t, db, `SELECT count(*) FROM pg_constraint WHERE conrelid = 'queen.log_segments'::regclass AND contype = 'f'`))

	const partitions = `SELECT count(DISTINCT partition_id) FROM queen.log_segments`
	require.Equal(t, 500, scan[int](t, db, partitions))
	exec(t, db, `DELETE FROM queen.log_partitions WHERE name IN ('p1', 'p2')`)
	require.Equal(t, 498, scan[int](t, db, partitions))
	exec(t, db, `DELETE FROM queen.queues`)
	require.Zero(t, scan[int](t, db, partitions))
}
