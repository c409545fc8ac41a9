package compat_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// catalogueQuery describes each object of Queen's schemas in a line, with its privileges. It omits the order
// of columns, because an upgrade adds a column at the end of its table.
const catalogueQuery = `
WITH space AS (SELECT * FROM pg_namespace WHERE nspname IN ('queen', 'queen_streams')),
rel AS (SELECT c.* FROM pg_class AS c JOIN space AS n ON n.oid = c.relnamespace),
fun AS (SELECT p.* FROM pg_proc AS p JOIN space AS n ON n.oid = p.pronamespace),
acl (object, privileges) AS (
    SELECT nspname::text, coalesce(nspacl, acldefault('n', nspowner)) FROM space
    UNION ALL SELECT oid::regclass::text, coalesce(relacl, acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)) FROM rel WHERE relkind <> 'i'
    UNION ALL SELECT a.attrelid::regclass || '.' || a.attname, a.attacl FROM pg_attribute AS a JOIN rel ON rel.oid = a.attrelid
    UNION ALL SELECT oid::regprocedure::text, coalesce(proacl, acldefault('f', proowner)) FROM fun
    UNION ALL SELECT t.oid::regtype::text, coalesce(t.typacl, acldefault('T', t.typowner)) FROM pg_type AS t JOIN space AS n ON n.oid = t.typnamespace WHERE t.typtype = 'd'
    UNION ALL SELECT format('new objects of kind %s in %s', defaclobjtype, defaclnamespace::regnamespace), defaclacl FROM pg_default_acl
)
SELECT ARRAY(
    SELECT format('relation %s: kind %s, persistence %s, replica identity %s, row security %s', oid::regclass, relkind, relpersistence, relreplident, relrowsecurity) FROM rel
    UNION ALL SELECT format('option %s of %s', unnest(reloptions), oid::regclass) FROM rel
    UNION ALL SELECT format('option toast.%s of %s', unnest(t.reloptions), rel.oid::regclass) FROM rel JOIN pg_class AS t ON t.oid = rel.reltoastrelid
    UNION ALL SELECT format('column %s.%s %s: not null %s, default %s, identity %s, generated %s, storage %s, compression %s, collation %s, statistics %s, options %s',
            a.attrelid::regclass, a.attname, format_type(a.atttypid, a.atttypmod), a.attnotnull, pg_get_expr(d.adbin, d.adrelid),
            a.attidentity, a.attgenerated, a.attstorage, a.attcompression, a.attcollation::regcollation, a.attstattarget, a.attoptions)
        FROM pg_attribute AS a JOIN rel ON rel.oid = a.attrelid LEFT JOIN pg_attrdef AS d ON (d.adrelid, d.adnum) = (a.attrelid, a.attnum)
        WHERE rel.relkind NOT IN ('i', 'S') AND a.attnum > 0 AND NOT a.attisdropped
    UNION ALL SELECT format('constraint %s of %s: %s', conname, conrelid::regclass, pg_get_constraintdef(oid)) FROM pg_constraint WHERE connamespace IN (SELECT oid FROM space)
    UNION ALL SELECT format('%s: valid %s, replica identity %s', pg_get_indexdef(indexrelid), indisvalid, indisreplident) FROM pg_index JOIN rel ON rel.oid = indexrelid
    UNION ALL SELECT format('%s: enabled %s', pg_get_triggerdef(t.oid), t.tgenabled) FROM pg_trigger AS t JOIN rel ON rel.oid = t.tgrelid WHERE NOT t.tgisinternal
    UNION ALL SELECT format('sequence %s %s: by %s from %s to %s, cache %s, cycle %s', seqrelid::regclass, seqtypid::regtype, seqincrement, seqmin, seqmax, seqcache, seqcycle)
        FROM pg_sequence JOIN rel ON rel.oid = seqrelid
    UNION ALL SELECT format('view %s: %s', oid::regclass, md5(pg_get_viewdef(oid))) FROM rel WHERE relkind IN ('v', 'm')
    UNION ALL SELECT format('type %s', t.oid::regtype) FROM pg_type AS t JOIN space AS n ON n.oid = t.typnamespace WHERE t.typtype IN ('d', 'e', 'r')
    UNION ALL SELECT format('function %s: %s', oid::regprocedure, md5(CASE WHEN prokind = 'a' THEN '' ELSE pg_get_functiondef(oid) END)) FROM fun
    UNION ALL SELECT format('%s on %s for %s', x.privilege_type, object, CASE x.grantee WHEN 0 THEN 'PUBLIC' ELSE x.grantee::regrole::text END)
        FROM acl, aclexplode(privileges) AS x
)`

func catalogue(t *testing.T, db *harness.Database) []string {
	t.Helper()
	return harness.Value[[]string](t, db, catalogueQuery)
}

// catalogueBreaks lists the lines that only one of two catalogues has.
func catalogueBreaks(want, got []string) []string {
	return slices.Concat(labelled("missing", missing(want, got)), labelled("left over", missing(got, want)))
}

// restoreDump copies a database into a new one with the commands of the manual.
func restoreDump(t *testing.T, from *harness.Database) *harness.Database {
	t.Helper()
	server, err := pglocal.Provide(t.Context(), t.Logf)
	require.NoError(t, err)
	steps := source{string(current.read(t, "deploy/runbooks/backup-and-restore.md"))}.find("(?s)```sh\n(.*?)```")
	require.Len(t, steps, 2, "a dump and a restore")
	to := harness.NewDatabaseFor(t, false)
	_, err = run(t.Context(), ".", "env", "PATH="+server.Dir+":"+os.Getenv("PATH"),
		"SOURCE="+from.OwnerURL(), "TARGET="+to.OwnerURL(), "DUMP="+filepath.Join(t.TempDir(), "queen.dump"), "sh", "-ec", steps[0]+steps[1])
	require.NoError(t, err)
	return to
}

// A dump has no record of its generation, so the upgrade must tell from the objects what to change.
func TestEveryUpgradeEndsWithTheCatalogueOfANewDatabase(t *testing.T) {
	t.Parallel()
	fresh := harness.NewDatabaseFor(t, false)
	current.Migrate(t, fresh, true)
	want := catalogue(t, fresh)
	requireUpgrades := func(t *testing.T, db *harness.Database, nameRole bool) {
		t.Helper()
		current.Migrate(t, db, nameRole)
		requireCompatible(t, catalogueBreaks(want, catalogue(t, db)))
	}

	eachRelease(t, firstStored, func(t *testing.T, released version) {
		db := harness.NewDatabaseFor(t, false)
		released.Migrate(t, db, true)
		old := released.StartBroker(t, db)
		s := fill(t, old)
		old.Terminate(t)
		restored := restoreDump(t, db)
		require.Zero(t, harness.Value[int](t, restored, `SELECT count(*) FROM queen.schema_files`))

		// The migrations must grant the runtime role what is new, even if nobody names it.
		t.Run("in place", func(t *testing.T) { requireUpgrades(t, db, false) })
		t.Run("from a dump", func(t *testing.T) {
			requireUpgrades(t, restored, true)
			b := current.StartBroker(t, restored)
			s.requireMessages(t, b)
			requireCursors(t, b)
		})
	})
	t.Run("through every release", func(t *testing.T) {
		t.Parallel()
		db := harness.NewDatabaseFor(t, false)
		for _, released := range releases {
			released.Migrate(t, db, true)
		}
		requireUpgrades(t, db, true)
	})
}

func TestPlantedChangesOfTheCatalogueAreFound(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	db.Exec(t, `CREATE SCHEMA queen; CREATE TABLE queen.t (a INT, b TEXT); CREATE SEQUENCE queen.s; CREATE DOMAIN queen.d AS TEXT;
		CREATE FUNCTION queen.f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN END'`)
	for _, change := range []string{
		`ALTER TABLE queen.t ALTER a SET DEFAULT 1`, `ALTER TABLE queen.t ALTER b SET STORAGE EXTERNAL`, `ALTER TABLE queen.t ADD CHECK (a > 0)`,
		`ALTER TABLE queen.t SET (fillfactor = 50)`, `ALTER TABLE queen.t SET (toast.autovacuum_enabled = off)`, `CREATE INDEX ON queen.t (a)`,
		`ALTER SEQUENCE queen.s CACHE 5`, `CREATE TRIGGER g AFTER DELETE ON queen.t EXECUTE FUNCTION queen.f()`, `ALTER FUNCTION queen.f SET jit = off`,
		`GRANT SELECT ON queen.t TO PUBLIC`, `REVOKE ALL ON FUNCTION queen.f FROM PUBLIC`, `GRANT USAGE ON SCHEMA queen TO PUBLIC`,
		`REVOKE ALL ON DOMAIN queen.d FROM PUBLIC`,
	} {
		before := catalogue(t, db)
		db.Exec(t, change)
		require.NotEmpty(t, catalogueBreaks(before, catalogue(t, db)), change)
	}
}
