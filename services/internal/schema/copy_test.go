package schema_test

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	osexec "os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/pglocal"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

// server is a PostgreSQL with roles of its own.
type server struct {
	*pglocal.Server
	db *pgdb.DB
}

func startServer(t *testing.T) server {
	t.Helper()
	return startServerWith(t, "off")
}

func startServerWith(t *testing.T, autovacuum string) server {
	t.Helper()
	dir, err := pglocal.MakeScratch("queen-copy-*")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	s, err := pglocal.Start(t.Context(), pglocal.Options{Dir: dir, Fast: true, Settings: map[string]string{
		"wal_level": "logical", "autovacuum": autovacuum, "autovacuum_naptime": "1s", "wal_retrieve_retry_interval": "50ms",
		// PostgreSQL 15 starts the copies of tables only once a second.
		"max_sync_workers_per_subscription": "8", "max_logical_replication_workers": "10", "max_worker_processes": "16",
		"max_wal_senders": "24", "max_replication_slots": "24",
	}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Stop(context.Background())) })
	if _, err := os.Stat(s.Program("pg_dump")); err != nil {
		t.Skip("these server binaries come without pg_dump")
	}
	cfg := pgtest.Empty(t)
	cfg.Host, cfg.Port, cfg.User, cfg.Database = s.Host(), s.Port(), s.User(), "postgres"
	return server{s, open(t, cfg)}
}

// dumpInto restores a dump on another server, and requires that no statement fails.
func (s server) dumpInto(t *testing.T, target server, options ...string) {
	t.Helper()
	dump, err := osexec.CommandContext(t.Context(), s.Program("pg_dump"), append(options, "--format=custom", s.URL("postgres"))...).Output()
	require.NoError(t, err)
	restore := osexec.CommandContext(t.Context(), s.Program("pg_restore"), "--exit-on-error", "--dbname="+target.URL("postgres"))
	restore.Stdin = bytes.NewReader(dump)
	out, err := restore.CombinedOutput()
	require.NoError(t, err, string(out))
}

// repairLog repairs a copy and returns what that has logged.
func repairLog(t *testing.T, db *pgdb.DB) string {
	t.Helper()
	var log strings.Builder
	require.NoError(t, schema.RepairCopy(t.Context(), db, schema.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}))
	return log.String()
}

const storeKeys = `INSERT INTO queen.kv (namespace, key, value, version)
	SELECT 'n', n::text, '1', nextval('queen.kv_version_seq') FROM generate_series(1, 3000) AS n`

func TestARestoredDumpFindsItsRolesByName(t *testing.T) {
	t.Parallel()
	source, target := startServer(t), startServer(t)
	// Each name has the OID of another role on the other server.
	exec(t, source.db, `CREATE ROLE a; CREATE ROLE "B b"; CREATE ROLE late; CREATE ROLE gone`)
	exec(t, target.db, `CREATE ROLE "B b"; CREATE ROLE a; CREATE ROLE stranger; CREATE ROLE member IN ROLE a`)
	require.Equal(t, scan[uint32](t, source.db, `SELECT 'late'::regrole::oid`), scan[uint32](t, target.db, `SELECT 'stranger'::regrole::oid`))
	apply(t, source.db)
	exec(t, source.db, `SELECT queen.grant_application('a', '`+tenantA+`');
		SELECT queen.grant_application(r, '`+tenantB+`') FROM unnest('{B b,late,gone}'::text[]) AS r`)
	source.dumpInto(t, target, "--no-owner", "--no-privileges")

	db := target.db
	as := func(role string) string { return tenantOf(t, db, db, `SET LOCAL ROLE `+role) }
	requireTenants := func() {
		require.Equal(t, []string{tenantA, tenantB, tenantA, denied}, []string{as("a"), as(`"B b"`), as("member"), as("stranger")})
	}
	exec(t, db, `GRANT USAGE ON SCHEMA queen TO PUBLIC`)
	requireTenants() // even before the repair, no role acts for another's tenant

	require.Empty(t, apply(t, db).Applied)
	requireTenants()
	require.ElementsMatch(t, ownersFunctions("ack", "send", "application_ack_v1", "application_send_v1"), scan[[]string](t, db, closed, "stranger"))
	require.True(t, scan[bool](t, db, `SELECT has_schema_privilege('stranger', 'queen_streams', 'USAGE')`))
	require.Contains(t, repairLog(t, db), `role \"late\" has a grant for queen.send but does not exist`)

	exec(t, db, `SELECT queen.revoke_application('gone'); CREATE ROLE late; CREATE ROLE gone`)
	apply(t, db)
	require.Equal(t, []string{tenantB, denied}, []string{as("late"), as("gone")})
	require.Empty(t, repairLog(t, db))

	exec(t, db, `ALTER ROLE a RENAME TO renamed; CREATE ROLE a; GRANT EXECUTE ON FUNCTION queen.send TO a`)
	for range 2 {
		require.Equal(t, []string{tenantA, denied}, []string{as("renamed"), as("a")})
		apply(t, db)
	}
	require.Equal(t, "renamed", scan[string](t, db, `SELECT role_name FROM queen.application_roles WHERE tenant_id = $1`, tenantA))
}

func TestALogicalReplicaContinuesItsSequences(t *testing.T) {
	t.Parallel()
	source, target := startServer(t), startServer(t)
	apply(t, source.db)
	const history = `INSERT INTO queen.retention_history (partition_id, retention_type) VALUES (gen_random_uuid(), 'retention')`
	exec(t, source.db, `CREATE ROLE shop; SELECT queen.grant_application('shop');
		SELECT queen.send('q', to_jsonb(n)) FROM generate_series(1, 3) AS n;`+storeKeys+`;`+history)
	source.dumpInto(t, target, "--schema-only", "--no-privileges")
	exec(t, source.db, `CREATE PUBLICATION everything FOR ALL TABLES`)
	db := target.db
	exec(t, db, `CREATE SUBSCRIPTION everything CONNECTION '`+source.URL("postgres")+`' PUBLICATION everything`)
	for deadline := time.Now().Add(3 * time.Minute); !scan[bool](t, db, `SELECT bool_and(srsubstate IN ('s', 'r')) FROM pg_subscription_rel`); {
		require.True(t, time.Now().Before(deadline), "the tables were not copied")
		time.Sleep(50 * time.Millisecond)
	}
	exec(t, db, `ALTER SUBSCRIPTION everything DISABLE`)

	runtime := newRole(t, db, "runtime")
	_, err := schema.Grant(t.Context(), db, runtime.Config().User)
	require.NoError(t, err)
	require.Contains(t, repairLog(t, runtime), "run `queen-broker migrate` as the owner")
	early := session(t, db, `SELECT nextval('queen.kv_version_seq'); COMMIT`)

	require.Empty(t, apply(t, db).Applied)
	exec(t, db, `SELECT queen.send('q', '4');`+history)
	require.Equal(t, "1234", scan[string](t, db, `SELECT string_agg(payload, '' ORDER BY id) FROM queen.log_staged`))
	var version int
	require.NoError(t, early.QueryRow(t.Context(), `SELECT nextval('queen.kv_version_seq')`).Scan(&version))
	require.Greater(t, version, 3000, "also in a session that has cached versions")
	require.Equal(t, []string{"kv"}, scan[[]string](t, db, `SELECT array_agg(DISTINCT tablename::text) FROM pg_stats WHERE schemaname = 'queen'`))
	require.NotContains(t, repairLog(t, db), "brought up to date")
}
