package compat_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// watchUpgrade checks all functions at the commit of each transaction that has created or dropped something that they
// could use. It records the names in their bodies that do not exist, and the tables that a runtime role may not read.
const watchUpgrade = `
CREATE TABLE public.changes (transaction XID8 PRIMARY KEY);
CREATE FUNCTION public.note_change() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
    INSERT INTO public.changes VALUES (pg_current_xact_id()) ON CONFLICT DO NOTHING;
END
$$;
CREATE TABLE public.uses (caller TEXT, name TEXT, fault TEXT);
CREATE FUNCTION public.check_uses() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET jit = off AS $$
BEGIN
    INSERT INTO public.uses
    SELECT p.proname, m[2], CASE
        WHEN c.oid IS NULL AND NOT EXISTS (SELECT FROM pg_proc AS o WHERE (o.proname, o.pronamespace) = (m[2]::name, m[1]::regnamespace::oid))
            THEN 'while it does not exist'
        WHEN c.relkind = 'r' AND EXISTS (
            SELECT FROM pg_class AS s, aclexplode(s.relacl) AS x
            WHERE s.oid = 'queen.log_segments'::regclass AND x.privilege_type = 'INSERT' AND x.grantee <> 0
              AND NOT has_table_privilege(x.grantee, c.oid, 'SELECT')) THEN 'before it is granted' END
    FROM pg_proc AS p
    CROSS JOIN regexp_matches(regexp_replace(p.prosrc, '--[^\n]*|''[^'']*''', '', 'g'), '(queen|queen_streams)\.(\w+)', 'g') AS m
    LEFT JOIN pg_class AS c ON (c.relname, c.relnamespace) = (m[2]::name, m[1]::regnamespace::oid)
    WHERE p.pronamespace = 'queen'::regnamespace;
    RETURN NULL;
END
$$;
CREATE CONSTRAINT TRIGGER check_uses AFTER INSERT ON public.changes INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION public.check_uses();
CREATE EVENT TRIGGER note_change ON ddl_command_end WHEN TAG IN ('CREATE FUNCTION', 'DROP FUNCTION', 'DROP TABLE') EXECUTE FUNCTION public.note_change()`

// An upgrade may stop after any of its transactions, while released services keep running.
func TestReleasedFunctionsHaveWhatTheyUseThroughoutAnUpgrade(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabaseFor(t, false)
	previous().Migrate(t, db, true)
	db.Exec(t, watchUpgrade)
	current.Migrate(t, db, false)
	faults := func() []string {
		return harness.Value[[]string](t, db, `SELECT ARRAY(
			SELECT DISTINCT format('%s uses %s %s', caller, name, fault) FROM public.uses WHERE fault IS NOT NULL ORDER BY 1)`)
	}
	requireCompatible(t, faults())

	// An upgrade may change no function, so planted faults show that the watch works.
	db.Exec(t, `CREATE TABLE queen.ungranted (); CREATE FUNCTION queen.dropped() RETURNS INT RETURN 1; CREATE FUNCTION queen.grown() RETURNS INT RETURN 1;
		CREATE FUNCTION queen.send() RETURNS VOID LANGUAGE plpgsql AS 'BEGIN PERFORM queen.absent(), queen.dropped(), queen.grown() FROM queen.ungranted; END';
		DROP FUNCTION queen.dropped, queen.grown; CREATE FUNCTION queen.grown(more INT = 0) RETURNS INT RETURN 1`)
	require.Equal(t, []string{
		"send uses absent while it does not exist", "send uses dropped while it does not exist", "send uses ungranted before it is granted",
	}, faults())
}
