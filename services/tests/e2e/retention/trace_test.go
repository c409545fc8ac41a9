package retention_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// leaderLock is the advisory lock that a maintainer holds during a cycle.
const leaderLock = 737001

// holder is a query for the sessions that hold the leader's lock.
var holder = fmt.Sprintf(`SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND granted
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
	AND classid = 0 AND objid = %d AND objsubid = 1`, leaderLock)

// traceChanges records, for every statement that deletes rows under retention or writes the history,
// its session and the session that held the leader's lock.
func traceChanges(t *testing.T, db *harness.Database) {
	t.Helper()
	db.Exec(t, `CREATE TABLE public.changes (what TEXT, session INT, leader INT)`)
	db.Exec(t, `CREATE FUNCTION public.note_change() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $f$
		BEGIN
			INSERT INTO public.changes SELECT TG_OP || ' ' || TG_TABLE_NAME, pg_backend_pid(), (`+holder+`) WHERE EXISTS (SELECT FROM touched);
			RETURN NULL;
		END $f$`)
	for _, table := range []string{"log_segments", "log_txns", "log_partitions", "system_metrics", "retention_history"} {
		db.Exec(t, fmt.Sprintf(`CREATE TRIGGER zz_changes AFTER DELETE ON queen.%s REFERENCING OLD TABLE AS touched
			FOR EACH STATEMENT EXECUTE FUNCTION public.note_change()`, table))
	}
	db.Exec(t, `CREATE TRIGGER zz_history AFTER INSERT ON queen.retention_history REFERENCING NEW TABLE AS touched
		FOR EACH STATEMENT EXECUTE FUNCTION public.note_change()`)
}

// requireOneLeader requires that every recorded change was made by the session that held the lock.
func requireOneLeader(t *testing.T, db *harness.Database) {
	t.Helper()
	require.Empty(t, harness.Value[[]string](t, db, `SELECT ARRAY(SELECT c::text FROM public.changes AS c WHERE leader IS DISTINCT FROM session)`))
}
