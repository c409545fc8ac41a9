package retention_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/tests/internal/harness"
)

// leaderLock is the advisory lock that a maintainer holds during a cycle.
const leaderLock = 737001

// holder is a query for the sessions that hold the leader's lock.
var holder = fmt.Sprintf(`SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND granted
	AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
	AND classid = 0 AND objid = %d AND objsubid = 1`, leaderLock)

// change is one statement that changed rows of a table.
type change struct {
	What        string // such as "DELETE log_txns"
	Type        string // of the history rows
	Rows        int
	Session     int
	Transaction int64
	At          time.Time
	Leader      *int // the session that held the leader's lock then
}

// traceChanges records every statement that deletes from a table under retention, and every insert
// into the history.
func traceChanges(t *testing.T, db *harness.Database) {
	t.Helper()
	db.Exec(t, `CREATE TABLE public.changes (n BIGSERIAL, what TEXT, type TEXT, rows BIGINT, session INT, xid BIGINT, at TIMESTAMPTZ, leader INT)`)
	db.Exec(t, `CREATE FUNCTION public.note_change() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $f$
		DECLARE
			v_rows BIGINT;
			v_type TEXT := '';
		BEGIN
			SELECT count(*) INTO v_rows FROM touched;
			IF TG_OP = 'INSERT' THEN
				SELECT COALESCE(min(retention_type), '') INTO v_type FROM touched;
			END IF;
			IF v_rows > 0 THEN
				INSERT INTO public.changes (what, type, rows, session, xid, at, leader)
				VALUES (TG_OP || ' ' || TG_TABLE_NAME, v_type, v_rows, pg_backend_pid(), txid_current(), clock_timestamp(), (`+holder+`));
			END IF;
			RETURN NULL;
		END $f$`)
	for _, table := range []string{"log_segments", "log_txns", "log_partitions", "system_metrics", "retention_history"} {
		db.Exec(t, fmt.Sprintf(`CREATE TRIGGER zz_changes AFTER DELETE ON queen.%s REFERENCING OLD TABLE AS touched
			FOR EACH STATEMENT EXECUTE FUNCTION public.note_change()`, table))
	}
	db.Exec(t, `CREATE TRIGGER zz_history AFTER INSERT ON queen.retention_history REFERENCING NEW TABLE AS touched
		FOR EACH STATEMENT EXECUTE FUNCTION public.note_change()`)
}

// changes returns the recorded changes of one kind in order, or all of them if what is empty.
func changes(t *testing.T, db *harness.Database, what string) []change {
	t.Helper()
	rows, err := db.Pool.Query(t.Context(), `SELECT what, type, rows, session, xid, at, leader FROM public.changes WHERE $1 IN ('', what) ORDER BY n`, what)
	require.NoError(t, err)
	defer rows.Close()
	var all []change
	for rows.Next() {
		var c change
		require.NoError(t, rows.Scan(&c.What, &c.Type, &c.Rows, &c.Session, &c.Transaction, &c.At, &c.Leader))
		all = append(all, c)
	}
	require.NoError(t, rows.Err())
	return all
}

// phase returns the phase of a cycle that a change belongs to.
func (c change) phase() string {
	switch c.Type {
	case byAge, byConsumed:
		return "rules"
	case byMaxWait:
		return "max wait"
	case byCleanup:
		return "cleanup"
	}
	switch c.What {
	case "DELETE log_txns":
		return "sidecar" // a cleanup may also delete leftover sidecar rows
	case "DELETE log_partitions":
		return "cleanup"
	case "DELETE retention_history", "DELETE system_metrics":
		return "metrics"
	}
	return c.What
}

// requireOneLeader requires that every recorded change was made by the session that held the lock.
func requireOneLeader(t *testing.T, db *harness.Database) {
	t.Helper()
	for _, c := range changes(t, db, "") {
		require.NotNil(t, c.Leader, "%+v", c)
		require.Equal(t, c.Session, *c.Leader, "%+v", c)
	}
}
