package sqlcall_test

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/sqlcall"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// A call without its scope would show a limited caller the other queues of its tenant.
func TestEveryCallOfAListingProcedureHasAScope(t *testing.T) {
	t.Parallel()
	var names string
	require.NoError(t, sqlcall.ForAll(pgtest.New(t)).Row(t.Context(), "find procedures", `
		WITH RECURSIVE listing (name) AS (
			SELECT 'listed_queues_v1'::NAME
			UNION
			SELECT p.proname FROM listing AS l JOIN pg_proc AS p ON strpos(p.prosrc, 'queen.' || l.name || '(') > 0)
		SELECT string_agg(name, '|') FROM listing`, nil, &names))
	var (
		function = regexp.MustCompile(`(?ms)^func .*?^}$`)
		listing  = regexp.MustCompile(`queen\.(` + names + `)\(`)
		scoped   = regexp.MustCompile(`sqlcall\.Within\(|\.filtered\(|querySearch\(`) // the last two call the first
		services = os.DirFS("../..")
		checked  int
	)
	require.NoError(t, fs.WalkDir(services, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path == "tests" || entry.Name() == "node_modules":
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(services, path)
		require.NotRegexp(t, listing, function.ReplaceAllString(string(text), ""), "%s: keep the statement in its function", path)
		for _, body := range function.FindAllString(string(text), -1) {
			if listing.MatchString(body) {
				require.Regexp(t, scoped, body, path)
				checked++
			}
		}
		return err
	}))
	require.Greater(t, checked, 30)
}

func TestAScopeAppliesToItsCallOnly(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	scope := sqlcall.SomeQueues([16]byte{1}, "^orders$")
	for _, c := range []struct {
		caller sqlcall.Caller
		want   string
	}{{sqlcall.Within(db, scope), "^orders$"}, {sqlcall.For(db, scope.Tenant), ""}} {
		var got string
		require.NoError(t, c.caller.Row(t.Context(), "read the scope", `SELECT queen.listed_queues_v1()`, nil, &got))
		require.Equal(t, c.want, got)
	}
}

func TestATenantAloneIsNoScope(t *testing.T) {
	t.Parallel()
	_, err := sqlcall.Within(nil, sqlcall.Scope{Tenant: [16]byte{1}}).JSON(t.Context(), "list", `SELECT '[]'::jsonb`)
	require.ErrorIs(t, err, sqlcall.ErrNoTenant)
}
