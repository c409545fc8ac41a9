package schema

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

const codeForeignKey = "23503" // foreign_key_violation

// catalogueQuery lists the objects in both schemas. Each row has the name and detail of an object
// and, if it exists but is disabled or invalid, the statement that repairs it. The query uses no
// OIDs or server-formatted text, so a restored dump or another major version gives the same rows.
// It locks no table.
const catalogueQuery = `
WITH rel AS (
	SELECT c.oid, c.relkind, c.relname, c.relreplident, n.nspname || '.' || c.relname AS name
	FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
	WHERE n.nspname IN ('queen', 'queen_streams')
), fun AS (
	SELECT p.*, n.nspname || '.' || p.proname AS name
	FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_namespace AS n ON n.oid = p.pronamespace
	WHERE n.nspname IN ('queen', 'queen_streams')
)
SELECT 'function ' || f.name, concat(encode(sha256(convert_to(f.prosrc, pg_client_encoding())), 'hex'),
	CASE f.provolatile WHEN 'i' THEN ' IMMUTABLE' WHEN 's' THEN ' STABLE' END,
	CASE WHEN f.proisstrict THEN ' STRICT' END, CASE WHEN f.prosecdef THEN ' SECURITY DEFINER' END,
	CASE WHEN 'search_path=pg_catalog, pg_temp' = ANY (f.proconfig) THEN ' SET search_path = pg_catalog, pg_temp' END), ''
FROM fun AS f
UNION ALL
SELECT CASE r.relkind WHEN 'S' THEN 'sequence ' ELSE 'table ' END || r.name, '', '' FROM rel AS r WHERE r.relkind IN ('r', 'p', 'S')
UNION ALL
SELECT k.kind || r.name || '.' || a.attname, '', ''
FROM rel AS r JOIN pg_catalog.pg_attribute AS a ON a.attrelid = r.oid AND a.attnum > 0 AND NOT a.attisdropped
CROSS JOIN LATERAL (SELECT 'column ' UNION ALL SELECT 'default of ' WHERE a.atthasdef AND a.attgenerated = '') AS k (kind)
WHERE r.relkind IN ('r', 'p')
UNION ALL
SELECT 'index ' || x.name, concat(CASE WHEN i.indisunique THEN 'UNIQUE ' END, r.relname),
	CASE WHEN i.indisvalid THEN '' ELSE 'REINDEX INDEX ' || x.name END
FROM pg_catalog.pg_index AS i JOIN rel AS x ON x.oid = i.indexrelid JOIN rel AS r ON r.oid = i.indrelid
WHERE NOT EXISTS (SELECT 1 FROM pg_catalog.pg_constraint AS c WHERE c.conindid = x.oid AND c.conrelid = r.oid)
UNION ALL
SELECT format('%s (%s) of %s', CASE c.contype WHEN 'p' THEN 'primary key' WHEN 'u' THEN 'unique' ELSE 'foreign key' END,
	(SELECT string_agg(a.attname, ', ' ORDER BY k.place) FROM unnest(c.conkey) WITH ORDINALITY AS k (attnum, place)
	 JOIN pg_catalog.pg_attribute AS a ON a.attrelid = r.oid AND a.attnum = k.attnum), r.name), '',
	(SELECT coalesce(string_agg(format('ALTER TABLE %s ENABLE TRIGGER %I', o.name, t.tgname), '; '), '')
	 FROM pg_catalog.pg_trigger AS t JOIN rel AS o ON o.oid = t.tgrelid WHERE t.tgconstraint = c.oid AND t.tgenabled IN ('D', 'R'))
FROM pg_catalog.pg_constraint AS c JOIN rel AS r ON r.oid = c.conrelid WHERE c.contype IN ('p', 'u', 'f')
UNION ALL
SELECT format('trigger %s on %s', t.tgname, r.name), coalesce(f.name, ''),
	CASE WHEN t.tgenabled IN ('D', 'R') THEN format('ALTER TABLE %s ENABLE TRIGGER %I', r.name, t.tgname) ELSE '' END
FROM pg_catalog.pg_trigger AS t JOIN rel AS r ON r.oid = t.tgrelid LEFT JOIN fun AS f ON f.oid = t.tgfoid WHERE NOT t.tgisinternal
UNION ALL
SELECT 'replica identity of ' || r.name, '', '' FROM rel AS r
WHERE r.relreplident = 'f' OR EXISTS (SELECT 1 FROM pg_catalog.pg_index AS i WHERE i.indrelid = r.oid AND i.indisreplident)`

// catalogue maps the name and detail of each database object to the statement that repairs it,
// which is empty if the object works.
type catalogue map[string]map[string]string

func readCatalogue(ctx context.Context, conn *pgx.Conn) (catalogue, error) {
	rows, err := conn.Query(ctx, catalogueQuery)
	if err != nil {
		return nil, fmt.Errorf("read the catalogue: %w", err)
	}
	c := catalogue{}
	var name, detail, mend string
	_, err = pgx.ForEachRow(rows, []any{&name, &detail, &mend}, func() error {
		if c[name] == nil {
			c[name] = map[string]string{}
		}
		c[name][detail] = mend
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the catalogue: %w", err)
	}
	return c, nil
}

// damage describes an object that differs from its definition.
type damage struct {
	name  string
	state string // missing, changed, or disabled or invalid
	mend  string // the repair statement, if applying the file again is not enough
}

func (d damage) String() string { return d.name + " (" + d.state + ")" }

// damaged compares a file's objects with the catalogue. Objects that no file creates are ignored.
func (c catalogue) damaged(f file) []damage {
	var found []damage
	table, lost := "", false
	for _, o := range f.objects {
		// If a table is missing, do not also report each of its parts.
		if name, ok := strings.CutPrefix(o.name, "table "); ok {
			table, lost = name, c[o.name] == nil
		} else if lost && (strings.Contains(o.name, " "+table+".") || strings.HasSuffix(o.name, " "+table)) {
			continue
		}
		switch mend, same := c[o.name][o.detail]; {
		case c[o.name] == nil:
			found = append(found, damage{o.name, "missing", o.create})
		case !same:
			found = append(found, damage{o.name, "changed", ""})
		case mend != "":
			found = append(found, damage{o.name, "disabled or invalid", mend})
		}
	}
	return found
}

// repairs returns the outdated files plus those with damaged objects, and describes the damage.
// Differences in an outdated file are not damage, because it may never have been applied. If a
// table or sequence is recreated, all later files are applied too, because they may alter it.
func (c catalogue) repairs(files, outdated []file) (todo []file, names []string) {
	rest := false
	for _, f := range files {
		found := c.damaged(f)
		old := slices.ContainsFunc(outdated, func(o file) bool { return o.name == f.name })
		if old || rest || len(found) > 0 {
			todo = append(todo, f)
		}
		if old {
			continue
		}
		for _, d := range found {
			names = append(names, d.String())
			rest = rest || strings.HasPrefix(d.name, "table ") || strings.HasPrefix(d.name, "sequence ")
		}
	}
	return todo, names
}

// forget marks files as not applied, so that an interrupted repair is resumed.
func (a *applier) forget(ctx context.Context, files []file) error {
	err := a.execute(ctx, `UPDATE queen.schema_files SET sha256 = '' WHERE name = ANY($1)`, fileNames(files))
	if err != nil {
		return fmt.Errorf("record the repair: %w", err)
	}
	return nil
}

// mend repairs the objects that are still damaged after their file was applied, and returns their
// names.
func (a *applier) mend(ctx context.Context, f file) ([]string, error) {
	if !slices.ContainsFunc(f.objects, func(o object) bool { return !strings.HasPrefix(o.name, "function ") }) {
		return nil, nil // applying the file has replaced all its functions
	}
	c, err := readCatalogue(ctx, a.conn)
	if err != nil {
		return nil, err
	}
	var mended []string
	for _, d := range c.damaged(f) {
		if d.mend == "" {
			continue
		}
		if err := a.execute(ctx, d.mend); err != nil {
			if pg, ok := errors.AsType[*pgconn.PgError](err); ok && pg.Code == codeForeignKey {
				return nil, fmt.Errorf("%w: %s cannot be restored, because the table that it refers to lacks rows; "+
					"copy the database again with the data of all tables: %w", ErrDamaged, d.name, err)
			}
			return nil, fmt.Errorf("repair %s: %w", d, err)
		}
		mended = append(mended, d.String())
	}
	return mended, nil
}

// verify returns ErrDamaged, listing every object that still differs from its definition.
func (a *applier) verify(ctx context.Context) error {
	c, err := readCatalogue(ctx, a.conn)
	if err != nil {
		return err
	}
	var left []string
	for _, f := range a.files {
		for _, d := range c.damaged(f) {
			left = append(left, d.String()+" of "+f.name)
		}
	}
	if len(left) > 0 {
		return fmt.Errorf("%w: %s; restore it from a backup, or by hand as that file defines it", ErrDamaged, strings.Join(left, ", "))
	}
	return nil
}
