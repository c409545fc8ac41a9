package schema_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// catalogueState is a checksum that changes whenever an object is written, even with an identical
// definition.
const catalogueState = `SELECT md5(string_agg(x, ',' ORDER BY x)) FROM (
	SELECT 'c' || oid || ':' || xmin AS x FROM pg_class UNION ALL
	SELECT 'n' || oid || ':' || xmin FROM pg_namespace UNION ALL
	SELECT 'a' || attrelid || '.' || attnum || ':' || xmin FROM pg_attribute UNION ALL
	SELECT 'p' || oid || ':' || xmin FROM pg_proc UNION ALL
	SELECT 't' || oid || ':' || xmin FROM pg_trigger) AS s`

// rejectDDL makes every DDL statement of the database an error.
const rejectDDL = `
CREATE FUNCTION public.reject_ddl() RETURNS event_trigger LANGUAGE plpgsql AS
	$$ BEGIN RAISE EXCEPTION 'no DDL: %', tg_tag; END $$;
CREATE EVENT TRIGGER reject_ddl ON ddl_command_start EXECUTE FUNCTION public.reject_ddl()`

func TestASecondApplyRunsNoDDL(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, rejectDDL)
	before := scan[string](t, db, catalogueState)
	result, err := schema.Apply(t.Context(), db, schema.Options{})
	require.NoError(t, err)
	require.Empty(t, result.Applied)
	require.Equal(t, before, scan[string](t, db, catalogueState))
	require.NoError(t, schema.Check(t.Context(), db))

	_, err = schema.Apply(t.Context(), db, schema.Options{Force: true})
	require.ErrorContains(t, err, "no DDL", "the trigger of this test works")
}

// A call that is under way can fail if its function is dropped, even if the same transaction creates it again.
func TestApplyingEveryFileAgainDropsNoFunction(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, `CREATE TABLE public.installed AS SELECT oid AS id, oid::regprocedure::text AS signature FROM pg_proc`)
	_, err := schema.Apply(t.Context(), db, schema.Options{Force: true})
	require.NoError(t, err)
	require.Empty(t, scan[[]string](t, db, `SELECT ARRAY(SELECT signature FROM public.installed WHERE id NOT IN (SELECT oid FROM pg_proc))`),
		"use CREATE OR REPLACE, and drop only a signature that the files no longer create")
}

func TestAnIdenticalBootDoesNotWaitForAnotherApplier(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	holdAppliersLock(t, db)
	ctx, log := withoutWaiting(t)
	_, err := schema.Apply(ctx, db, schema.Options{Logger: log})
	require.NoError(t, err)
}

func TestTwentyAppliersAtOnceSucceed(t *testing.T) {
	t.Parallel()
	cfg := pgtest.Empty(t)
	cfg.PoolSize = 2
	witness := open(t, cfg)
	require.ErrorIs(t, schema.Check(t.Context(), witness), schema.ErrNotReady)
	var g errgroup.Group
	for range 20 {
		g.Go(func() error {
			db, err := pgdb.Open(t.Context(), cfg)
			if err != nil {
				return err
			}
			defer db.Close()
			if _, err = schema.Apply(t.Context(), db, schema.Options{}); err != nil {
				return err
			}
			return schema.Check(t.Context(), db)
		})
	}
	require.NoError(t, g.Wait())
	require.NoError(t, schema.Check(t.Context(), witness))
}

func TestEveryFunctionBodyCompiles(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	texts, err := schema.Texts()
	require.NoError(t, err)
	conn, err := db.Session(t.Context())
	require.NoError(t, err)
	defer func() { _ = conn.Close(t.Context()) }()
	// The applier turns this off because bodies refer to functions in later files. Here they all
	// exist.
	_, err = conn.Exec(t.Context(), "SET check_function_bodies = on")
	require.NoError(t, err)
	for _, text := range texts {
		_, err := conn.PgConn().Exec(t.Context(), text).ReadAll()
		require.NoError(t, err, text)
	}
}

func TestAChangedFileIsAppliedAgain(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, `UPDATE queen.schema_files SET sha256 = 'other' WHERE name = 'privileges.sql'`)
	result, err := schema.Apply(t.Context(), db, schema.Options{})
	require.NoError(t, err)
	require.Contains(t, result.Applied, "privileges.sql")
	require.Empty(t, result.Repaired)
	require.Empty(t, apply(t, db).Applied)
}

func TestAMissingPrivilegeIsNamed(t *testing.T) {
	t.Parallel()
	empty, ready := pgtest.Empty(t), pgtest.NewConfig(t)
	admin := open(t, empty)
	role := "role_of_" + empty.Database
	exec(t, admin, `CREATE ROLE `+role+` LOGIN PASSWORD 'secret'`)
	defer exec(t, admin, `DROP ROLE `+role)

	empty.User, empty.Password = role, "secret"
	_, err := schema.Apply(t.Context(), open(t, empty), schema.Options{})
	require.ErrorIs(t, err, schema.ErrPrivilege)
	require.ErrorContains(t, err, role)
	require.ErrorContains(t, err, empty.Database)

	ready.User, ready.Password = role, "secret"
	require.ErrorIs(t, schema.Check(t.Context(), open(t, ready)), schema.ErrPrivilege)
}
