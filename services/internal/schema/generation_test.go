package schema_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	queensql "github.com/queenmq/queen/sql"
)

// corpus returns schema.sql with the given procedure files.
func corpus(t *testing.T, procedures map[string]string) fstest.MapFS {
	t.Helper()
	text, err := queensql.Files.ReadFile("schema.sql")
	require.NoError(t, err)
	fsys := fstest.MapFS{"schema.sql": {Data: text}}
	for name, sql := range procedures {
		fsys["procedures/"+name] = &fstest.MapFile{Data: []byte(sql)}
	}
	return fsys
}

func TestAnOlderBinaryAppliesNothing(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, `UPDATE queen.schema_files SET sha256 = 'newer', generation = 1000 WHERE name = '001_log_schema.sql'`)
	exec(t, db, `INSERT INTO queen.schema_files VALUES ('099_unheard_of.sql', 'newer', 1000, 1)`)
	exec(t, db, rejectDDL)
	for _, force := range []bool{false, true} {
		result, err := schema.Apply(t.Context(), db, schema.Options{Force: force})
		require.NoError(t, err)
		require.True(t, result.Newer)
		require.Equal(t, 1000, result.Found)
		require.Empty(t, result.Applied)
	}
	require.NoError(t, schema.Check(t.Context(), db))

	exec(t, db, `UPDATE queen.schema_files SET min_compatible = 1000 WHERE name = '001_log_schema.sql'`)
	_, err := schema.Apply(t.Context(), db, schema.Options{})
	require.ErrorIs(t, err, schema.ErrTooNew)
	require.ErrorContains(t, err, fmt.Sprintf("generation 1000 and admits binaries from 1000, this one is %d", schema.Generation))
	require.ErrorIs(t, schema.Check(t.Context(), db), schema.ErrTooNew)
}

func TestADatabaseIsReadyWhenAllFilesHaveTheGeneration(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, fmt.Sprintf(`UPDATE queen.schema_files SET generation = %d WHERE name <> 'schema.sql'`, schema.Generation-1))
	require.ErrorIs(t, schema.Check(t.Context(), db), schema.ErrNotReady)

	// The content is the same, so that only the record changes.
	exec(t, db, rejectDDL)
	result, err := schema.Apply(t.Context(), db, schema.Options{})
	require.NoError(t, err)
	require.Empty(t, result.Applied)
	require.NoError(t, schema.Check(t.Context(), db))
}

func TestFilesOfAnotherBuildOfTheGenerationAreRejected(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, fmt.Sprintf(`INSERT INTO queen.schema_files VALUES ('099_unheard_of.sql', 'x', %d, 1)`, schema.Generation))
	_, err := schema.Apply(t.Context(), db, schema.Options{})
	require.ErrorIs(t, err, schema.ErrUnknownFiles)
	require.ErrorContains(t, err, "099_unheard_of.sql")

	exec(t, db, fmt.Sprintf(`UPDATE queen.schema_files SET generation = %d WHERE name = '099_unheard_of.sql'`, schema.Generation-1))
	_, err = schema.Apply(t.Context(), db, schema.Options{})
	require.NoError(t, err, "a file that was retired since")
}

// filesOfBuild returns files with a function that returns the name of the build.
func filesOfBuild(t *testing.T, build string) fstest.MapFS {
	t.Helper()
	return corpus(t, map[string]string{
		"001_a.sql": `CREATE OR REPLACE FUNCTION queen.build() RETURNS TEXT LANGUAGE sql AS $$ SELECT '` + build + `' $$;`,
		"002_b.sql": `SELECT 1;`,
	})
}

// Different builds of one generation occur only in development. The last one to start wins.
func TestTheLastBuildOfAGenerationWins(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	log, lines := logtest.NewRecorder()
	for boot, build := range []string{"one", "two", "one", "one"} {
		_, err := schema.ApplyFS(t.Context(), db, filesOfBuild(t, build), schema.Options{Logger: log})
		require.NoError(t, err)
		require.Equal(t, build, scan[string](t, db, `SELECT queen.build()`))
		require.Equal(t, min(boot, 2), strings.Count(lines.String(), "another build of this generation"))
	}
}

// An older build starts during and after an upgrade by a newer one.
func TestAnOlderBuildLeavesANewerOneAlone(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	_, err := schema.ApplyFS(t.Context(), db, filesOfBuild(t, "newer"), schema.Options{})
	require.NoError(t, err)
	for _, upgraded := range []string{`name = '001_a.sql'`, `TRUE`} {
		exec(t, db, fmt.Sprintf(`UPDATE queen.schema_files SET generation = %d WHERE %s`, schema.Generation+1, upgraded))
		result, err := schema.ApplyFS(t.Context(), db, filesOfBuild(t, "older"), schema.Options{Force: true})
		require.NoError(t, err)
		require.True(t, result.Newer)
		require.Equal(t, schema.Generation+1, result.Found)
		require.Equal(t, "newer", scan[string](t, db, `SELECT queen.build()`))
	}
}

func TestUpgradeMovesAFunctionToANewFile(t *testing.T) {
	t.Parallel()
	const (
		stays = `CREATE OR REPLACE FUNCTION queen.stays() RETURNS INT LANGUAGE sql AS $$ SELECT 1 $$;`
		moves = `CREATE OR REPLACE FUNCTION queen.moves() RETURNS INT LANGUAGE sql AS $$ SELECT queen.stays() $$;`
	)
	db := open(t, pgtest.Empty(t))
	applyFiles := func(files map[string]string) schema.Result {
		result, err := schema.ApplyFS(t.Context(), db, corpus(t, files), schema.Options{})
		require.NoError(t, err)
		return result
	}
	whole := map[string]string{"001_a.sql": stays + moves}
	split := map[string]string{"001_a.sql": stays, "001_a_more.sql": moves}
	applyFiles(whole)
	exec(t, db, `UPDATE queen.schema_files SET generation = generation - 1`)

	result := applyFiles(split)
	require.Equal(t, []string{"001_a.sql", "001_a_more.sql"}, result.Applied)
	require.Empty(t, result.Repaired)

	exec(t, db, `DROP FUNCTION queen.moves`)
	require.Equal(t, []string{"001_a_more.sql"}, applyFiles(split).Applied, "a repair applies only the function's new file")

	exec(t, db, `UPDATE queen.schema_files SET generation = generation + 1`)
	require.True(t, applyFiles(whole).Newer, "the previous release accepts the file name that it does not know")
}

func TestUpgradeAppliesARenamedFileAgain(t *testing.T) {
	t.Parallel()
	const name = "013_queue_deletion.sql"
	files, err := schema.FilePieces()
	require.NoError(t, err)
	for _, former := range schema.FormerFiles() {
		require.NotContains(t, files, former)
	}
	for generation, oldNames := range map[int][]string{
		schema.Generation - 1: {"013_released.sql"},
		schema.Generation:     schema.FormerFiles(),
	} {
		t.Run(fmt.Sprint("from generation ", generation), func(t *testing.T) {
			t.Parallel()
			db := pgtest.New(t)
			exec(t, db, fmt.Sprintf(`DELETE FROM queen.schema_files WHERE name = '%s'; UPDATE queen.schema_files SET generation = %d`, name, generation))
			for _, old := range oldNames {
				exec(t, db, fmt.Sprintf(`INSERT INTO queen.schema_files VALUES ('%s', 'x', %d, 1)`, old, generation))
			}
			require.ErrorIs(t, schema.Check(t.Context(), db), schema.ErrNotReady)

			for _, want := range [][]string{{name}, nil} {
				result, err := schema.Apply(t.Context(), db, schema.Options{})
				require.NoError(t, err)
				require.Equal(t, want, result.Applied)
				require.Empty(t, result.Repaired)
				require.NoError(t, schema.Check(t.Context(), db))
			}
			require.Equal(t, len(files)+len(oldNames), scan[int](t, db, `SELECT count(*) FROM queen.schema_files`), "the old rows stay")
		})
	}
}

func TestFilesAppliedByHandAreAccepted(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	pieces, err := schema.Pieces()
	require.NoError(t, err)
	for _, p := range pieces {
		exec(t, db, p)
	}
	require.NoError(t, schema.Check(t.Context(), db))

	exec(t, db, `ALTER FUNCTION queen.copy_rows_v1 RENAME TO hidden`)
	require.ErrorIs(t, schema.Check(t.Context(), db), schema.ErrNotReady, "a dump of an older schema has an empty record too")
	exec(t, db, `ALTER FUNCTION queen.hidden RENAME TO copy_rows_v1`)

	holdAppliersLock(t, db)
	require.ErrorIs(t, schema.Check(t.Context(), db), schema.ErrNotReady, "an empty record is also seen during the first Apply")
}

func TestFailedApplyNamesItsFileAndResumesThere(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	const good = `BEGIN; CREATE TABLE queen.once (); COMMIT;`
	broken := map[string]string{"001_a.sql": good, "002_b.sql": `SELECT 1; BEGIN; CREATE TABLE queen.half (); SELECT nonsense; COMMIT;`}
	result, err := schema.ApplyFS(t.Context(), db, corpus(t, broken), schema.Options{})
	require.ErrorContains(t, err, "002_b.sql")
	require.ErrorContains(t, err, "nonsense")
	require.Equal(t, []string{"schema.sql", "001_a.sql"}, result.Applied)
	require.False(t, scan[bool](t, db, `SELECT EXISTS (SELECT 1 FROM pg_class WHERE relname = 'half')`), "a block is one transaction")

	fixed := map[string]string{"001_a.sql": good, "002_b.sql": `SELECT 1;`}
	result, err = schema.ApplyFS(t.Context(), db, corpus(t, fixed), schema.Options{})
	require.NoError(t, err)
	require.Equal(t, []string{"002_b.sql"}, result.Applied)
}

// holdAppliersLock acts as another applier until the test ends.
func holdAppliersLock(t *testing.T, db *pgdb.DB) *pgx.Conn {
	t.Helper()
	conn, err := db.Session(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	_, err = conn.Exec(t.Context(), `SELECT pg_advisory_lock($1)`, schema.LockID)
	require.NoError(t, err)
	return conn
}
