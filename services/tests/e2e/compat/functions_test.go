package compat_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// function is the signature of an SQL function.
type function struct {
	Name       string
	Parameters []string // name and type of each input
	Required   int      // how many of them have no default
	Result     string
}

func (f function) String() string {
	return fmt.Sprintf("%s(%s) with %d required, returning %s", f.Name, strings.Join(f.Parameters, ", "), f.Required, f.Result)
}

// functionsQuery appends the OUT parameters to the result, which would otherwise read "record".
const functionsQuery = `
	SELECT p.pronamespace::regnamespace || '.' || p.proname, coalesce(a.inputs, '{}'), p.pronargs - p.pronargdefaults,
	       concat_ws(' ', coalesce(pg_get_function_result(p.oid), 'nothing'), a.outputs)
	FROM pg_proc p, LATERAL (
		SELECT array_agg(label ORDER BY n) FILTER (WHERE coalesce(mode, 'i') IN ('i', 'b', 'v')) AS inputs,
		       string_agg(label, ', ' ORDER BY n) FILTER (WHERE mode IN ('o', 'b')) AS outputs
		FROM unnest(coalesce(p.proallargtypes, p.proargtypes::oid[]), p.proargnames, p.proargmodes) WITH ORDINALITY AS u(type, name, mode, n),
		     concat_ws(' ', nullif(name, ''), format_type(type, NULL)) AS label) a
	WHERE p.pronamespace::regnamespace::text LIKE 'queen%'
	ORDER BY 1, 2`

func functions(t *testing.T, db *harness.Database) []function {
	t.Helper()
	rows, err := db.Pool.Query(t.Context(), functionsQuery)
	require.NoError(t, err)
	all, err := pgx.CollectRows(rows, pgx.RowToStructByPos[function])
	require.NoError(t, err)
	require.NotEmpty(t, all)
	return all
}

// accepts reports whether a call with all the parameters of old can resolve to f.
func (f function) accepts(old function) bool {
	n := len(old.Parameters)
	return f.Name == old.Name && f.Required <= n && n <= len(f.Parameters) && slices.Equal(f.Parameters[:n], old.Parameters)
}

// functionBreaks lists the functions of before whose calls fail, or return something else, in after.
func functionBreaks(before, after []function) []string {
	var breaks []string
	for _, old := range before {
		matches := slices.DeleteFunc(slices.Clone(after), func(f function) bool { return !f.accepts(old) })
		switch {
		case len(matches) == 0:
			breaks = append(breaks, fmt.Sprintf("%s: gone, or its parameters have changed", old))
		case len(matches) > 1:
			breaks = append(breaks, fmt.Sprintf("%s: a call is ambiguous between %d overloads", old, len(matches)))
		case matches[0].Required > old.Required || matches[0].Result != old.Result:
			breaks = append(breaks, fmt.Sprintf("%s: changed to %s", old, matches[0]))
		}
	}
	return breaks
}

// neededFunctions returns the functions of a release that its services call, that are public, or that are required.
// All others may change freely.
func (v version) neededFunctions(t *testing.T, db *harness.Database) []function {
	t.Helper()
	_, public, _ := strings.Cut(string(v.read(t, "sql/README.md")), "\n## Public functions\n")
	public, _, _ = strings.Cut(public, "\n## ")
	names := source{public}.find("(?m)^\\| `(\\w+)`")
	require.Contains(t, names, "send")
	for _, service := range services {
		names = append(names, v.source(t, service).find(`\bqueen(?:_streams)?\.(\w+)\(`)...)
	}
	// The source of 0.4.0 has a call of this function, but none of its services reaches it.
	names = slices.DeleteFunc(names, func(name string) bool { return name == "log_hotlist_recent_v1" })
	required := requiredNames(t)["function"]
	return slices.DeleteFunc(functions(t, db), func(f function) bool {
		_, name, _ := strings.Cut(f.Name, ".")
		return !slices.Contains(names, name) && !slices.Contains(required, f.Name)
	})
}

// A new database has the same functions as the upgraded one, which TestEveryUpgradeEndsWithTheCatalogueOfANewDatabase checks.
func TestNeededSQLFunctionsKeepTheirSignatures(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	previous().Migrate(t, db, false)
	before := previous().neededFunctions(t, db)
	require.Greater(t, len(before), 200, "the calls of the services are found")
	current.Migrate(t, db, false)
	requireCompatible(t, functionBreaks(before, functions(t, db)))
}

// A released service may fail a call whose function is dropped, even if the same transaction creates it again.
func TestAnUpgradeKeepsFunctionsWithUnchangedSignatures(t *testing.T) {
	t.Parallel()
	released := previous()
	db := harness.NewDatabase(t)
	released.Migrate(t, db, false)
	db.Exec(t, `CREATE TABLE public.released AS SELECT oid AS id, oid::regprocedure::text AS signature FROM pg_proc`)
	current.Migrate(t, db, false)
	requireCompatible(t, harness.Value[[]string](t, db, `SELECT ARRAY(
		SELECT r.signature || ' was dropped and created again'
		FROM public.released AS r JOIN pg_proc AS p ON p.oid::regprocedure::text = r.signature WHERE p.oid <> r.id ORDER BY 1)`))
}

func TestPlantedBreaksOfFunctionsAreFound(t *testing.T) {
	t.Parallel()
	db := harness.NewDatabase(t)
	create := func(signatures ...string) []function {
		db.Exec(t, `DROP SCHEMA IF EXISTS queen CASCADE; CREATE SCHEMA queen`)
		for _, signature := range signatures {
			db.Exec(t, `CREATE FUNCTION queen.`+signature+` LANGUAGE plpgsql AS 'BEGIN END'`)
		}
		return functions(t, db)
	}
	const original = "f(a int, b text = '', OUT x int, OUT y int)"
	const extended = "f(a int, b text = '', c int = 0, OUT x int, OUT y int)"
	before := create(original)
	require.Empty(t, functionBreaks(before, create(extended, "g() RETURNS int")))
	for _, c := range []struct {
		want       string
		signatures []string
	}{
		{"gone", []string{"g(a int, b text = '', OUT x int, OUT y int)"}},
		{"parameters have changed", []string{"f(a bigint, b text = '', OUT x int, OUT y int)"}},
		{"parameters have changed", []string{"f(renamed int, b text = '', OUT x int, OUT y int)"}},
		{"parameters have changed", []string{"f(a int, b text, c int, OUT x int, OUT y int)"}},
		{"changed to", []string{"f(a int, b text, OUT x int, OUT y int)"}},
		{"changed to", []string{"f(a int, b text = '', OUT x int, OUT y text)"}},
		{"changed to", []string{"f(a int, b text = '') RETURNS TABLE (x int, y int)"}},
		{"ambiguous", []string{original, extended}},
	} {
		breaks := functionBreaks(before, create(c.signatures...))
		require.Len(t, breaks, 1, c.signatures)
		require.Contains(t, breaks[0], c.want, c.signatures)
	}
}
