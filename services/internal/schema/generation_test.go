package schema_test

import (
	"context"
	"fmt"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/logtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	queensql "github.com/queenmq/queen/sql"
)

// corpus returns schema.sql with the given files.
func corpus(t *testing.T, files map[string]string) fstest.MapFS {
	t.Helper()
	text, err := queensql.Files.ReadFile("schema.sql")
	require.NoError(t, err)
	fsys := fstest.MapFS{"schema.sql": {Data: text}}
	for name, sql := range files {
		fsys[name] = &fstest.MapFile{Data: []byte(sql)}
	}
	return fsys
}

func TestAnOlderBinaryAppliesNothing(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, `UPDATE queen.schema_files SET sha256 = 'newer', generation = 1000 WHERE name = 'schema.sql'`)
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

	exec(t, db, `UPDATE queen.schema_files SET min_compatible = 1000 WHERE name = 'schema.sql'`)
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

	apply(t, db)
	require.NoError(t, schema.Check(t.Context(), db))
}

func TestTheRecordOfARemovedFileIsIgnored(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, fmt.Sprintf(`INSERT INTO queen.schema_files VALUES ('099_unheard_of.sql', 'x', %d, 1)`, schema.Generation))
	require.Empty(t, apply(t, db).Applied)
	require.NoError(t, schema.Check(t.Context(), db))
}

// filesOfBuild returns files with a function that returns the name of the build.
func filesOfBuild(t *testing.T, build string) fstest.MapFS {
	t.Helper()
	return corpus(t, map[string]string{
		"procedures/a.sql": `CREATE OR REPLACE FUNCTION queen.build() RETURNS TEXT LANGUAGE sql AS $$ SELECT '` + build + `' $$;`,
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
	for _, upgraded := range []string{`name = 'schema.sql'`, `TRUE`} {
		exec(t, db, fmt.Sprintf(`UPDATE queen.schema_files SET generation = %d WHERE %s`, schema.Generation+1, upgraded))
		result, err := schema.ApplyFS(t.Context(), db, filesOfBuild(t, "older"), schema.Options{Force: true})
		require.NoError(t, err)
		require.True(t, result.Newer)
		require.Equal(t, schema.Generation+1, result.Found)
		require.Equal(t, "newer", scan[string](t, db, `SELECT queen.build()`))
	}
}

func TestFilesAppliedByHandAreAccepted(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	server, err := pglocal.Provide(t.Context(), t.Logf)
	require.NoError(t, err)
	psql := osexec.CommandContext(t.Context(), "sh", "-c", `../../../sql/script.sh | "$0" -qX`, filepath.Join(server.Dir, "psql"))
	psql.Env = append(os.Environ(), "PGHOST="+cfg.Host, fmt.Sprint("PGPORT=", cfg.Port), "PGUSER="+cfg.User, "PGPASSWORD="+string(cfg.Password), "PGDATABASE="+cfg.Database)
	out, err := psql.CombinedOutput()
	require.NoError(t, err, string(out))
	db := open(t, cfg)
	require.Equal(t, state(t, pgtest.New(t)), state(t, db))
	require.NoError(t, schema.Check(t.Context(), db))

	exec(t, db, `ALTER FUNCTION queen.copy_rows_v1 RENAME TO hidden`)
	require.ErrorIs(t, schema.Check(t.Context(), db), schema.ErrNotReady, "a dump of an older schema has an empty record too")
	exec(t, db, `ALTER FUNCTION queen.hidden RENAME TO copy_rows_v1`)

	holdAppliersLock(t, db)
	require.ErrorIs(t, schema.Check(t.Context(), db), schema.ErrNotReady, "an empty record is also seen during the first Apply")
}

func TestAFailedUpgradeNamesItsFileAndReplacesNoFunction(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	_, err := schema.ApplyFS(t.Context(), db, filesOfBuild(t, "older"), schema.Options{})
	require.NoError(t, err)
	exec(t, db, `UPDATE queen.schema_files SET generation = generation - 1`)

	broken := filesOfBuild(t, "newer")
	broken["procedures/b.sql"] = &fstest.MapFile{Data: []byte(`SELECT nonsense;`)}
	_, err = schema.ApplyFS(t.Context(), db, broken, schema.Options{})
	require.ErrorContains(t, err, "procedures/b.sql")
	require.ErrorContains(t, err, "nonsense")
	require.Equal(t, "older", scan[string](t, db, `SELECT queen.build()`))
	generation, err := schema.Installed(t.Context(), db)
	require.NoError(t, err)
	require.Equal(t, schema.Generation, generation, "an older build applies nothing from now on")

	_, err = schema.ApplyFS(t.Context(), db, filesOfBuild(t, "newer"), schema.Options{})
	require.NoError(t, err)
	require.Equal(t, "newer", scan[string](t, db, `SELECT queen.build()`))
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
