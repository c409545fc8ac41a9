package compat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// watchUpgrade checks each released function at the moment of its replacement. It follows the names in the
// function's body, and records those that do not exist yet and the tables that a runtime role may not read yet.
const watchUpgrade = `
CREATE TABLE public.released AS SELECT proname FROM pg_proc WHERE pronamespace::regnamespace::text IN ('queen', 'queen_streams');
CREATE TABLE public.uses (caller TEXT, name TEXT, fault TEXT);
CREATE FUNCTION public.watch() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER SET jit = off AS $$
BEGIN
    WITH RECURSIVE reached (caller, schema, name) AS (
        SELECT p.proname, p.pronamespace, p.proname
        FROM pg_event_trigger_ddl_commands() AS c JOIN pg_proc AS p ON p.oid = c.objid
        WHERE p.proname IN (TABLE public.released)
        UNION
        SELECT r.caller, m[1]::regnamespace::oid, m[2]::name
        FROM reached AS r JOIN pg_proc AS p ON (p.proname, p.pronamespace) = (r.name, r.schema),
            regexp_matches(regexp_replace(p.prosrc, '--[^\n]*|''[^'']*''', '', 'g'), '(queen|queen_streams)\.(\w+)', 'g') AS m
    )
    INSERT INTO public.uses
    SELECT r.caller, r.name, CASE
        WHEN c.oid IS NULL AND NOT EXISTS (SELECT FROM pg_proc AS p WHERE (p.proname, p.pronamespace) = (r.name, r.schema)) THEN 'created'
        WHEN c.relkind = 'r' AND EXISTS (
            SELECT FROM pg_class AS s, aclexplode(s.relacl) AS x
            WHERE s.oid = 'queen.log_segments'::regclass AND x.privilege_type = 'INSERT' AND x.grantee <> 0
              AND NOT has_table_privilege(x.grantee, c.oid, 'SELECT')) THEN 'granted' END
    FROM reached AS r LEFT JOIN pg_class AS c ON (c.relname, c.relnamespace) = (r.name, r.schema);
END
$$;
CREATE EVENT TRIGGER watch ON ddl_command_end WHEN TAG IN ('CREATE FUNCTION') EXECUTE FUNCTION public.watch()`

// An upgrade commits statement by statement and may stop after any of them, while released services keep running.
func TestReleasedFunctionsHaveWhatTheyUseThroughoutAnUpgrade(t *testing.T) {
	t.Parallel()
	eachRelease(t, 5, func(t *testing.T, released version) {
		db := harness.NewDatabaseFor(t, false)
		released.Migrate(t, db, true)
		db.Exec(t, watchUpgrade)
		current.Migrate(t, db, false)
		require.Positive(t, harness.Value[int](t, db, `SELECT count(*) FROM public.uses WHERE name = 'log_segments'`))
		requireCompatible(t, harness.Value[[]string](t, db, `SELECT ARRAY(
			SELECT DISTINCT format('%s uses %s before it is %s', caller, name, fault) FROM public.uses WHERE fault IS NOT NULL ORDER BY 1)`))
	})
}
