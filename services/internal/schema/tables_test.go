package schema_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

func TestEveryTableHasAReplicaIdentity(t *testing.T) {
	t.Parallel()
	require.Empty(t, scan[string](t, pgtest.New(t), `SELECT COALESCE(string_agg(c.relname, ', '), '') FROM pg_class AS c
		WHERE c.relnamespace::regnamespace::text IN ('queen', 'queen_streams') AND c.relkind IN ('r', 'p')
		  AND c.relreplident <> 'f' AND pg_get_replica_identity_index(c.oid) IS NULL`))
}

const openToPublic = `SELECT COALESCE(string_agg(DISTINCT c.relname, ', '), '') FROM pg_class AS c CROSS JOIN aclexplode(c.relacl) AS x
	WHERE c.relnamespace::regnamespace::text IN ('queen', 'queen_streams') AND x.grantee = 0`

func TestPublicHasNoTablePrivileges(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	exec(t, db, `ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC; ALTER DEFAULT PRIVILEGES GRANT ALL ON SEQUENCES TO PUBLIC`)
	apply(t, db)
	require.Empty(t, scan[string](t, db, openToPublic))
	require.Zero(t, scan[int](t, db, `SELECT count(*) FROM pg_proc WHERE prosecdef AND has_function_privilege('public', oid, 'EXECUTE')`))
}

// generation5Rights restores the privileges that generation 5 granted to PUBLIC, and makes the next
// Apply revoke them.
const generation5Rights = `
GRANT SELECT, INSERT, UPDATE, DELETE
	ON queen.kv, queen.kv_quota, queen.kv_usage, queen.log_timers, queen_streams.queries, queen_streams.state TO PUBLIC;
GRANT USAGE ON SEQUENCE queen.kv_version_seq TO PUBLIC;
DELETE FROM queen.schema_files WHERE name = 'privileges.sql'`

func TestAnUpgradeTakesTheRightsOfPublicAndKeepsThoseOfRuntimeRoles(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, generation5Rights)
	runtime, reader := newRole(t, db, "runtime"), newRole(t, db, "reader")
	granted, err := schema.Grant(t.Context(), db, runtime.Config().User)
	require.NoError(t, err)
	require.NotContains(t, granted, "GRANT USAGE ON SEQUENCE queen.kv_version_seq TO "+runtime.Config().User, "it has that through PUBLIC")
	exec(t, db, `GRANT SELECT ON queen.log_segments TO `+reader.Config().User)

	done := make(chan struct{})
	var g errgroup.Group
	g.Go(loop(done, func() error {
		return tryExec(t.Context(), runtime, `SELECT nextval('queen.kv_version_seq'); DELETE FROM queen.kv; DELETE FROM queen.log_timers`)
	}))
	_, err = schema.Apply(t.Context(), db, schema.Options{})
	close(done)
	require.NoError(t, err)
	require.NoError(t, g.Wait())

	require.Empty(t, scan[string](t, db, openToPublic))
	require.Empty(t, scan[[]string](t, db, `SELECT queen.runtime_missing_v1($1)`, runtime.Config().User))
	require.Equal(t, "table queen.log_segments: SELECT", scan[string](t, db, held, reader.Config().User))
	require.ErrorContains(t, tryExec(t.Context(), reader, `SELECT * FROM queen.kv`), "42501")
}

func TestARunningServiceKeepsRightsThatItHadThroughPublicAlone(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	exec(t, db, generation5Rights+`; GRANT ALL ON ALL TABLES IN SCHEMA queen TO PUBLIC`)
	runtime := newRole(t, db, "runtime")
	require.NoError(t, runtime.Ping(t.Context()))
	apply(t, db)
	require.Empty(t, scan[string](t, db, openToPublic))
	require.Empty(t, scan[[]string](t, db, `SELECT queen.runtime_missing_v1($1)`, runtime.Config().User))
}
