package schema

import (
	"context"
	_ "embed"
	"encoding/csv"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// objectList lists the objects of a new database. TestTheCatalogueIsTheGoldenOne generates it.
//
//go:embed objects.csv
var objectList string

// object is something that the files create.
type object struct {
	Name   string // its kind and its qualified name
	Table  string // the table of which it is a part
	Detail string // what must match in addition to the name
	// Create adds it to an existing table, which CREATE TABLE IF NOT EXISTS would not do. A column has no such
	// statement, because its default would be mistaken for the lost values.
	Create string
}

func expectedObjects() ([]object, error) {
	rows, err := csv.NewReader(strings.NewReader(objectList)).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("read objects.csv: %w", err)
	}
	objects := make([]object, len(rows))
	for i, row := range rows {
		objects[i] = object{Name: row[0], Table: row[1], Detail: row[2], Create: row[3]}
	}
	return objects, nil
}

// stored is an object of a database.
type stored struct {
	object
	Body   string // the checksum of a function's body
	Enable string // the statement that repairs it, if it is disabled or invalid
}

// objectsQuery lists the objects in both schemas, each after those that it needs. It fills Create only if $1 is true.
// Otherwise it locks no table and uses no server-formatted text, so a restored dump or another major version gives the same rows.
const objectsQuery = `
WITH rel AS (
	SELECT c.oid, c.relkind, c.relname, c.relreplident, n.nspname || '.' || c.relname AS name
	FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
	WHERE n.nspname IN ('queen', 'queen_streams')
), fun AS (
	SELECT p.*, n.nspname || '.' || p.proname AS name
	FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_namespace AS n ON n.oid = p.pronamespace
	WHERE n.nspname IN ('queen', 'queen_streams')
), col AS (
	SELECT a.*, r.name AS tab
	FROM rel AS r JOIN pg_catalog.pg_attribute AS a ON a.attrelid = r.oid AND a.attnum > 0 AND NOT a.attisdropped
	WHERE r.relkind IN ('r', 'p')
), objects (rank, name, tab, detail, alteration, body, enable) AS (
	SELECT 1, CASE r.relkind WHEN 'S' THEN 'sequence ' ELSE 'table ' END || r.name, '', '', NULL, '', NULL
	FROM rel AS r WHERE r.relkind IN ('r', 'p', 'S') AND NOT EXISTS ( -- the sequence of an identity is a part of its column
		SELECT FROM pg_catalog.pg_depend AS d WHERE d.classid = 'pg_catalog.pg_class'::regclass AND d.objid = r.oid AND d.deptype = 'i' AND r.relkind = 'S')
	UNION ALL
	SELECT 2, format('column %s.%s', c.tab, c.attname), c.tab, '', NULL, '', NULL FROM col AS c
	UNION ALL
	SELECT 3, format('default of %s.%s', c.tab, c.attname), c.tab, '',
		CASE WHEN $1 THEN format('ALTER %I SET DEFAULT %s', c.attname, pg_get_expr(d.adbin, d.adrelid)) END, '', NULL
	FROM col AS c JOIN pg_catalog.pg_attrdef AS d ON d.adrelid = c.attrelid AND d.adnum = c.attnum WHERE c.attgenerated = ''
	UNION ALL
	SELECT CASE c.contype WHEN 'f' THEN 5 ELSE 4 END,
		format('%s (%s) of %s', CASE c.contype WHEN 'p' THEN 'primary key' WHEN 'u' THEN 'unique' ELSE 'foreign key' END,
			(SELECT string_agg(a.attname, ', ' ORDER BY k.place) FROM unnest(c.conkey) WITH ORDINALITY AS k (attnum, place)
			 JOIN pg_catalog.pg_attribute AS a ON a.attrelid = r.oid AND a.attnum = k.attnum), r.name), r.name, '',
		CASE WHEN $1 THEN format('ADD CONSTRAINT %I %s', c.conname, pg_get_constraintdef(c.oid)) END, '',
		(SELECT string_agg(format('ALTER TABLE %s ENABLE TRIGGER %I', o.name, t.tgname), '; ')
		 FROM pg_catalog.pg_trigger AS t JOIN rel AS o ON o.oid = t.tgrelid WHERE t.tgconstraint = c.oid AND t.tgenabled IN ('D', 'R'))
	FROM pg_catalog.pg_constraint AS c JOIN rel AS r ON r.oid = c.conrelid WHERE c.contype IN ('p', 'u', 'f')
	UNION ALL
	SELECT 6, 'index ' || x.name, r.name, concat(CASE WHEN i.indisunique THEN 'UNIQUE ' END, r.relname), NULL, '',
		CASE WHEN NOT i.indisvalid THEN 'REINDEX INDEX ' || x.name END
	FROM pg_catalog.pg_index AS i JOIN rel AS x ON x.oid = i.indexrelid JOIN rel AS r ON r.oid = i.indrelid
	WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_constraint AS c WHERE c.conindid = x.oid AND c.conrelid = r.oid)
	UNION ALL
	SELECT 7, 'replica identity of ' || r.name, r.name, '', CASE WHEN $1 THEN 'REPLICA IDENTITY ' || coalesce('USING INDEX ' || x.relname, 'FULL') END, '', NULL
	FROM rel AS r LEFT JOIN (pg_catalog.pg_index AS i JOIN rel AS x ON x.oid = i.indexrelid) ON i.indrelid = r.oid AND i.indisreplident
	WHERE r.relreplident = 'f' OR i.indisreplident
	UNION ALL
	SELECT 8, 'function ' || f.name, '', concat_ws(' ', CASE f.provolatile WHEN 'i' THEN 'IMMUTABLE' WHEN 's' THEN 'STABLE' END,
			CASE WHEN f.proisstrict THEN 'STRICT' END, CASE WHEN f.prosecdef THEN 'SECURITY DEFINER' END,
			CASE WHEN 'search_path=pg_catalog, pg_temp' = ANY (f.proconfig) THEN 'SET search_path' END),
		NULL, encode(sha256(convert_to(f.prosrc, pg_client_encoding())), 'hex'), NULL
	FROM fun AS f
	UNION ALL
	SELECT 9, format('trigger %s on %s', t.tgname, r.name), r.name, coalesce(f.name, ''), NULL, '',
		CASE WHEN t.tgenabled IN ('D', 'R') THEN format('ALTER TABLE %s ENABLE TRIGGER %I', r.name, t.tgname) END
	FROM pg_catalog.pg_trigger AS t JOIN rel AS r ON r.oid = t.tgrelid LEFT JOIN fun AS f ON f.oid = t.tgfoid WHERE NOT t.tgisinternal
)
SELECT o.name, o.tab, o.detail, coalesce('ALTER TABLE ' || o.tab || ' ' || o.alteration, ''), o.body, coalesce(o.enable, '')
FROM objects AS o ORDER BY o.rank, o.name COLLATE "C"`

func readObjects(ctx context.Context, conn *pgx.Conn, withCreate bool) ([]stored, error) {
	rows, _ := conn.Query(ctx, objectsQuery, withCreate) // CollectRows returns the error
	objects, err := pgx.CollectRows(rows, pgx.RowToStructByPos[stored])
	if err != nil {
		return nil, fmt.Errorf("read the catalogue: %w", err)
	}
	return objects, nil
}

// damage describes an object that differs from its definition.
type damage struct {
	name  string
	state string // missing, changed, or disabled or invalid
	mend  string // the repair statement, if applying the files again is not enough
}

func (d damage) String() string { return d.name + " (" + d.state + ")" }

// findDamage compares the expected objects with the database. It ignores all others.
func (a *applier) findDamage(ctx context.Context) (found []damage, err error) {
	objects, err := readObjects(ctx, a.conn, false)
	if err != nil {
		return nil, err
	}
	byName := map[string][]stored{}
	for _, s := range objects {
		byName[s.Name] = append(byName[s.Name], s)
	}
	// Bodies are looked up in the files, so that changing one does not change objects.csv.
	bodies := map[string]bool{"": true}
	for _, f := range a.files.all() {
		for text := range strings.SplitSeq(f.text, "$$") {
			bodies[checksum(text)] = true
		}
	}
	for _, o := range a.expected {
		named := byName[o.Name]
		switch i := slices.IndexFunc(named, func(s stored) bool { return s.Detail == o.Detail && bodies[s.Body] }); {
		case o.Table != "" && byName["table "+o.Table] == nil: // the table is reported instead of its parts
		case named == nil:
			found = append(found, damage{o.Name, "missing", o.Create})
		case i < 0:
			found = append(found, damage{o.Name, "changed", ""})
		case named[i].Enable != "":
			found = append(found, damage{o.Name, "disabled or invalid", named[i].Enable})
		}
	}
	return found, nil
}
