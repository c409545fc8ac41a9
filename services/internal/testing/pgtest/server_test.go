package pgtest

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/schema"
)

// external treats the shared server as if QUEEN_TEST_PG_URL named it.
func external(t *testing.T) *server {
	t.Helper()
	s := &server{}
	sum, err := schema.Fingerprint()
	require.NoError(t, err)
	s.setNames(sum[:fingerprintLen])
	require.NoError(t, s.useExternal(t.Context(), start(t).admin.ConnString()))
	return s
}

func databases(t *testing.T, s *server) []string {
	t.Helper()
	rows, err := s.owner.Query(t.Context(), "SELECT datname FROM pg_database")
	require.NoError(t, err)
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return names
}

// Not parallel, because the cleanup would treat the clones of this binary's other tests as
// abandoned.
func TestExternalServerDropsOnlyAbandonedClones(t *testing.T) {
	live, dead := external(t), external(t)
	t.Cleanup(func() { require.NoError(t, live.close(t.Context())) })
	require.Equal(t, live.template, dead.template)
	require.NoError(t, live.create(t.Context(), live.prefix+"_1", "TEMPLATE "+live.template))
	require.NoError(t, dead.create(t.Context(), dead.prefix+"_1", "TEMPLATE "+dead.template))
	require.NoError(t, dead.create(t.Context(), "queen_test_00000000_template", ""))
	require.NoError(t, dead.close(t.Context()))

	var names []string
	require.Eventually(t, func() bool { // the server notices the end of a session a moment later
		next := external(t)
		names = databases(t, next)
		require.NoError(t, next.close(t.Context()))
		return !contains(names, dead.prefix+"_1")
	}, time.Minute, time.Millisecond)
	require.Contains(t, names, live.prefix+"_1")
	require.Contains(t, names, live.template)
	require.NotContains(t, names, "queen_test_00000000_template")
}

func contains(names []string, name string) bool {
	for _, n := range names {
		if n == name {
			return true
		}
	}
	return false
}
