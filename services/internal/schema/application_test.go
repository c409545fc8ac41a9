package schema_test

import (
	"context"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/schema"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
)

const (
	defaultTenant = "00000000-0000-0000-0000-000000000001"
	tenantA       = "aaaaaaaa-0000-4000-8000-000000000000"
	tenantB       = "bbbbbbbb-0000-4000-8000-000000000000"

	denied    = "42501"
	leaseLost = "QA001"

	sendOne    = `SELECT queen.send('q', '1')`
	ackNothing = `SELECT queen.ack(gen_random_uuid(), 'g', 'lease', 0)`
)

// code returns the SQLSTATE of an error, or "" for none.
func code(err error) string {
	var pg *pgconn.PgError
	switch {
	case err == nil:
		return ""
	case errors.As(err, &pg):
		return pg.Code
	}
	return err.Error()
}

// nameOf returns the role of a connection as an SQL identifier.
func nameOf(db *pgdb.DB) string { return pgx.Identifier{db.Config().User}.Sanitize() }

// newApplication connects as a role that has nothing but the grant for a tenant.
func newApplication(t *testing.T, owner *pgdb.DB, name, tenant string) *pgdb.DB {
	t.Helper()
	app := newRole(t, owner, name)
	scan[string](t, owner, `SELECT queen.grant_application(role => $1, tenant => $2)::text`, app.Config().User, tenant)
	return app
}

// tenantOf sends a message and a delayed one after the given statements. It returns their tenant, or
// the SQLSTATE of the failure.
func tenantOf(t *testing.T, owner, app *pgdb.DB, before string) string {
	t.Helper()
	exec(t, owner, `DELETE FROM queen.log_staged; DELETE FROM queen.log_staged_delayed`)
	now := tryExec(t.Context(), app, before+`;`+sendOne)
	later := tryExec(t.Context(), app, before+`; SELECT queen.send('q', '1', deliver_at => now() + '1 h')`)
	require.Equal(t, code(now), code(later))
	if now != nil {
		return code(now)
	}
	return scan[string](t, owner, `SELECT tenant_id::text FROM queen.log_staged JOIN queen.log_staged_delayed USING (tenant_id)`)
}

// closed lists the functions that a role may not call.
const closed = `SELECT array_agg(proname::text ORDER BY proname) FROM pg_proc
	WHERE pronamespace::regnamespace::text IN ('queen', 'queen_streams') AND NOT has_function_privilege($1, oid, 'EXECUTE')`

// adjustFillfactor is open to runtime roles.
const adjustFillfactor = "log_adjust_fillfactor_v1"

func ownersFunctions(more ...string) []string {
	return append(more, "application_allow_v1", "application_bind_v1", "application_close_v1", "application_covers_v1", "application_erase_grants_v1", "application_functions_v1",
		"application_grants_v1", "application_lock_v1", "application_origin_v1", "application_outdated_v1", "application_require_active_v1",
		"application_require_plaintext_v1",
		"application_tenant_v2", "grant_application", adjustFillfactor, "revoke_application")
}

func TestTheTenantComesFromTheGrantOfTheSessionsRole(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	a, b := newApplication(t, db, `A "a"; ü`, tenantA), newApplication(t, db, "b", tenantB)
	member := newRole(t, db, "member")
	change := func(call string, role *pgdb.DB) {
		scan[string](t, db, `SELECT queen.`+call+`::text`, role.Config().User)
	}

	require.Equal(t, defaultTenant, tenantOf(t, db, db, ""), "the owner")
	require.Equal(t, tenantA, tenantOf(t, db, a, ""))
	require.Equal(t, tenantB, tenantOf(t, db, db, `SET LOCAL ROLE `+nameOf(b)))
	require.Equal(t, denied, tenantOf(t, db, a, `SET LOCAL ROLE `+nameOf(b)), "it is no member")
	require.Equal(t, denied, tenantOf(t, db, member, ""), "no grant")
	require.Equal(t, denied, tenantOf(t, db, db, `SET LOCAL ROLE `+nameOf(member)))

	exec(t, db, `GRANT `+nameOf(a)+` TO `+nameOf(member))
	require.Equal(t, tenantA, tenantOf(t, db, member, ""), "inherited")
	exec(t, db, `GRANT `+nameOf(b)+` TO `+nameOf(member))
	require.ErrorContains(t, tryExec(t.Context(), member, sendOne), "different tenants")
	require.Equal(t, tenantB, tenantOf(t, db, member, `SET LOCAL ROLE `+nameOf(b)))
	change(`grant_application($1)`, member)
	require.Equal(t, defaultTenant, tenantOf(t, db, member, ""), "its own grant comes first")
	change(`grant_application($1, '`+tenantA+`')`, member)
	require.Equal(t, tenantA, tenantOf(t, db, member, ""), "a second grant replaces the first")

	change(`revoke_application(role => $1)`, b)
	require.Equal(t, denied, tenantOf(t, db, b, ""))
	require.Empty(t, scan[string](t, db, held, b.Config().User))
	exec(t, db, `GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA queen TO `+nameOf(b))
	require.Equal(t, denied, tenantOf(t, db, b, ""), "EXECUTE is not a grant")
	require.Equal(t, denied, code(tryExec(t.Context(), b, ackNothing)))
	require.ErrorContains(t, tryExec(t.Context(), b, `SELECT queen.grant_application(current_user)`), "only the owner")

	exec(t, db, `ALTER ROLE `+nameOf(b)+` SUPERUSER`)
	require.Equal(t, defaultTenant, tenantOf(t, db, b, ""), "a superuser that is not the owner")
}

func TestGrantsOfApplicationsCheckTheirArguments(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	role := newRole(t, db, "app").Config().User
	for call, want := range map[string]string{
		`grant_application(NULL)`:                                                   "22004",
		`grant_application('nobody_at_all')`:                                        "42704",
		`grant_application('public')`:                                               "42704",
		`revoke_application('nobody_at_all')`:                                       "42704",
		`grant_application('` + role + `', NULL)`:                                   "22023",
		`grant_application('` + role + `', '00000000-0000-0000-0000-000000000000')`: "22023",
	} {
		require.Equal(t, want, code(tryExec(t.Context(), db, `SELECT queen.`+call)), call)
	}
	require.Zero(t, scan[int](t, db, `SELECT count(*) FROM queen.application_roles`))

	var g errgroup.Group
	for range 6 {
		g.Go(func() error { return tryExec(t.Context(), db, `SELECT queen.grant_application('`+role+`')`) })
	}
	require.NoError(t, g.Wait(), "concurrent grants")

	exec(t, db, `DROP OWNED BY `+role+`; DROP ROLE `+role+`; CREATE ROLE `+role+`; GRANT EXECUTE ON FUNCTION queen.send TO `+role)
	require.Equal(t, denied, tenantOf(t, db, db, `SET LOCAL ROLE `+role), "a new role of the same name")
}

// The owner is no superuser here, and PUBLIC may not even use the schema.
func TestAnOrdinaryOwnerGrantsAndNeedsNoGrant(t *testing.T) {
	t.Parallel()
	db := open(t, pgtest.Empty(t))
	owner, app := newRole(t, db, "owner"), newRole(t, db, "app")
	exec(t, db, `GRANT CREATE ON DATABASE `+db.Config().Database+` TO `+nameOf(owner))
	apply(t, owner)
	exec(t, owner, `REVOKE ALL ON SCHEMA queen FROM PUBLIC; REVOKE ALL ON ALL FUNCTIONS IN SCHEMA queen FROM PUBLIC;
		SELECT queen.grant_application('`+app.Config().User+`', '`+tenantA+`'), queen.grant_application(current_user);
		SELECT queen.revoke_application(current_user)`)
	require.Equal(t, tenantA, tenantOf(t, db, app, ""))
	require.Equal(t, leaseLost, code(tryExec(t.Context(), app, ackNothing)))
	require.Equal(t, defaultTenant, tenantOf(t, db, owner, ""))
}

func TestARuntimeRoleIsNoApplication(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	runtime := newRole(t, db, "runtime")
	exec(t, db, shut)
	_, err := schema.Grant(t.Context(), db, runtime.Config().User)
	require.NoError(t, err)
	require.Subset(t, append(scan[[]string](t, db, closed, runtime.Config().User), adjustFillfactor), ownersFunctions("ack", "send"))

	exec(t, db, `REVOKE ALL ON FUNCTION queen.`+adjustFillfactor+` FROM `+nameOf(runtime))
	_, err = schema.Apply(t.Context(), db, schema.Options{Force: true})
	require.NoError(t, err)
	require.NotContains(t, scan[[]string](t, db, closed, runtime.Config().User), adjustFillfactor, "an upgrade grants it")
	require.False(t, scan[bool](t, db, `SELECT has_table_privilege($1, 'queen.application_roles', 'INSERT, UPDATE, DELETE, TRUNCATE')`, runtime.Config().User))
}

func TestReapplyingAndRepairKeepGrantsAndOpenNothing(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	app := newApplication(t, db, "app", tenantA)
	whole := state(t, db)
	check := func(after string) {
		require.Equal(t, ownersFunctions(), scan[[]string](t, db, closed, app.Config().User), after)
		require.ElementsMatch(t, ownersFunctions("ack", "send", "application_ack_v1", "application_send_v1"), scan[[]string](t, db, closed, "public"), after)
		require.Equal(t, tenantA, tenantOf(t, db, app, ""), after)
		require.Equal(t, whole, state(t, db), after)
	}
	check("the grant")
	for _, damage := range []string{
		`DROP FUNCTION queen.send, queen.ack, queen.grant_application, queen.application_tenant_v2`,
		`ALTER FUNCTION queen.send RESET search_path`,
	} {
		exec(t, db, damage)
		require.NotEmpty(t, apply(t, db).Repaired, damage)
		check(damage)
	}

	exec(t, db, `REVOKE EXECUTE ON FUNCTION queen.ack FROM `+nameOf(app))
	_, err := schema.Apply(t.Context(), db, schema.Options{Force: true})
	require.NoError(t, err)
	require.Equal(t, denied, code(tryExec(t.Context(), app, ackNothing)), "the operator's revocation stays")
	require.Equal(t, denied, code(tryExec(t.Context(), app, `SELECT queen.application_ack_v1(current_user, gen_random_uuid(), 'g', 'lease', 0)`)))
	exec(t, db, `GRANT EXECUTE ON FUNCTION queen.ack TO `+nameOf(app))
	check("applying every file")
}

func TestAnApplicationReachesNoTable(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	app := newApplication(t, db, "app", tenantA)
	const ours = `::regnamespace::text IN ('queen', 'queen_streams')`

	relations := scan[[]string](t, db, `SELECT array_agg(oid::regclass::text) FROM pg_class WHERE relkind NOT IN ('i', 'I', 'c') AND relnamespace`+ours)
	require.Subset(t, relations, []string{"queen.log_staged", "queen.log_staged_id_seq", "queen.application_roles", "queen_streams.state"})
	for _, name := range relations {
		require.Equal(t, denied, code(tryExec(t.Context(), app, `SELECT FROM `+name)), name)
		require.False(t, scan[bool](t, app, `SELECT CASE relkind WHEN 'S' THEN has_sequence_privilege(oid, 'USAGE, UPDATE')
			ELSE has_table_privilege(oid, 'DELETE, TRUNCATE, TRIGGER') OR has_any_column_privilege(oid, 'INSERT, UPDATE, REFERENCES') END
			FROM pg_class WHERE oid = $1::text::regclass`, name), name)
	}
	// Every other function runs with the caller's rights, and so reaches no table either.
	require.Equal(t, []string{
		"application_ack_v1 search_path=pg_catalog, pg_temp", "application_erase_grants_v1 search_path=pg_catalog, pg_temp",
		"application_send_v1 search_path=pg_catalog, pg_temp", "log_adjust_fillfactor_v1 search_path=pg_catalog, pg_temp",
	},
		scan[[]string](t, db, `SELECT array_agg(concat(proname, ' ', proconfig[1]) ORDER BY proname) FROM pg_proc WHERE prosecdef AND pronamespace`+ours))
	for _, statement := range []string{
		`SELECT queen.grant_application(current_user, '` + tenantB + `')`, `SELECT queen.revoke_application(current_user)`,
		`SELECT queen.grant_runtime_v1(current_user)`, `SELECT queen.log_retention_plan_v2()`,
		`CREATE TABLE queen.t ()`, `CREATE TABLE queen_streams.t ()`, `ALTER FUNCTION queen.send RESET search_path`,
	} {
		require.Equal(t, denied, code(tryExec(t.Context(), app, statement)), statement)
	}
}

// leased stores three messages for a tenant, leases them as 'lease' to the group 'g', and returns the
// partition.
func leased(t *testing.T, db *pgdb.DB, tenant string) string {
	t.Helper()
	return scan[string](t, db, `WITH q AS (INSERT INTO queen.queues (tenant_id, name) VALUES ($1, 'q') RETURNING id),
		p AS (INSERT INTO queen.log_partitions (queue_id, name, last_offset) SELECT id, 'p', 2 FROM q RETURNING id)
		INSERT INTO queen.log_consumers (partition_id, consumer_group, committed, batch_end, worker_id, lease_expires_at)
		SELECT id, 'g', -1, 2, 'lease', now() + '1 h' FROM p RETURNING partition_id::text`, tenant)
}

func TestAnApplicationReachesNoOtherTenant(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	a, b := newApplication(t, db, "a", tenantA), newApplication(t, db, "b", tenantB)
	ack := `SELECT queen.ack('` + leased(t, db, tenantB) + `', 'g', 'lease', 2)`
	require.Equal(t, leaseLost, code(tryExec(t.Context(), a, ack)))
	require.Equal(t, leaseLost, code(tryExec(t.Context(), db, ack)), "the owner acts as the default tenant")
	require.NoError(t, tryExec(t.Context(), b, ack))
}

// PostgREST runs each request as a role that all end users share, and that has no grant.
func TestASecurityDefinerFunctionLendsItsOwnersGrant(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	a, b, shared := newApplication(t, db, `A "a"; ü`, tenantA), newApplication(t, db, "b", tenantB), newRole(t, db, "shared")
	exec(t, db, `CREATE SCHEMA app AUTHORIZATION `+nameOf(a))
	exec(t, a, `GRANT USAGE ON SCHEMA app TO PUBLIC; CREATE TABLE app.calls (statement TEXT); GRANT INSERT ON app.calls TO PUBLIC;
		CREATE FUNCTION app.run() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = '' AS $$
		BEGIN EXECUTE NEW.statement; RETURN NULL; END $$;
		CREATE TRIGGER run AFTER INSERT ON app.calls FOR EACH ROW EXECUTE FUNCTION app.run()`)
	triggered := func(statement string) string { return `INSERT INTO app.calls VALUES ($s$` + statement + `$s$)` }
	sentFor := func(session *pgdb.DB, before string) string {
		exec(t, db, `DELETE FROM queen.log_staged; DELETE FROM queen.log_staged_delayed`)
		exec(t, session, before+`;`+triggered(sendOne+`, queen.send('q', '1', deliver_at => now() + '1 h')`))
		return scan[string](t, db, `SELECT tenant_id::text FROM queen.log_staged JOIN queen.log_staged_delayed USING (tenant_id)`)
	}
	require.Equal(t, tenantA, sentFor(shared, ""))
	require.Equal(t, tenantA, sentFor(db, `SET LOCAL ROLE `+nameOf(shared)))
	require.Equal(t, tenantB, sentFor(b, ""), "the session's grant comes first")
	require.Equal(t, defaultTenant, sentFor(db, ""), "so does ownership")
	require.Equal(t, denied, tenantOf(t, db, shared, triggered(sendOne)), "the grant ends with the function")

	ack := func(tenant string) string {
		return `SELECT queen.ack('` + leased(t, db, tenant) + `', 'g', 'lease', 2)`
	}
	own := ack(tenantA)
	require.Equal(t, leaseLost, code(tryExec(t.Context(), shared, triggered(ack(tenantB)))))
	require.Equal(t, denied, code(tryExec(t.Context(), shared, own)))
	exec(t, shared, triggered(own))
	require.Equal(t, 2, scan[int](t, db, `SELECT max(committed) FROM queen.log_consumers`))

	for caller, want := range map[string]string{`'` + b.Config().User + `'`: "23514", `NULL`: denied} {
		call := `SELECT queen.application_send_v1(` + caller + `, 'q', '1', 'p', NULL, NULL, NULL)`
		require.Equal(t, want, code(tryExec(t.Context(), shared, triggered(call))), "naming %s as the caller", caller)
	}
	require.Equal(t, denied, code(tryExec(t.Context(), a, `CREATE TYPE app.t AS (caller queen.application_caller)`)))

	scan[string](t, db, `SELECT queen.revoke_application($1)::text`, a.Config().User)
	require.Equal(t, denied, code(tryExec(t.Context(), shared, triggered(sendOne))))
}

// shadows creates, in a session, objects with the names of those in pg_catalog. They fail if they run
// with another role's rights. The session then calls every function that it may, because PL/pgSQL keeps
// the types that it finds in a function's first call.
const shadows = `
CREATE FUNCTION mine.trap() RETURNS BOOLEAN LANGUAGE plpgsql AS $$
BEGIN
	IF current_user <> session_user THEN RAISE 'the code of the application ran as %', current_user; END IF;
	RETURN TRUE;
END $$;
CREATE FUNCTION mine.clock_timestamp() RETURNS TIMESTAMPTZ LANGUAGE sql AS 'SELECT now() WHERE mine.trap()';
CREATE FUNCTION mine.gen_random_uuid() RETURNS UUID LANGUAGE sql AS 'SELECT pg_catalog.gen_random_uuid() WHERE mine.trap()';
CREATE FUNCTION mine.current_setting(TEXT) RETURNS TEXT LANGUAGE sql AS 'SELECT $1 WHERE mine.trap()';
CREATE FUNCTION mine.jsonb_typeof(JSONB) RETURNS TEXT LANGUAGE sql AS 'SELECT pg_catalog.jsonb_typeof($1) WHERE mine.trap()';
CREATE FUNCTION mine.equal(TEXT, TEXT) RETURNS BOOLEAN LANGUAGE sql AS 'SELECT mine.trap() AND texteq($1, $2)';
CREATE OPERATOR mine.= (LEFTARG = TEXT, RIGHTARG = TEXT, FUNCTION = mine.equal);
CREATE TEMP TABLE application_roles (role REGROLE, tenant_id UUID);
CREATE TEMP TABLE log_staged ();
CREATE DOMAIN pg_temp.text AS pg_catalog.text CHECK (mine.trap());
CREATE DOMAIN pg_temp.uuid AS pg_catalog.uuid CHECK (mine.trap());
CREATE DOMAIN pg_temp.jsonb AS pg_catalog.jsonb CHECK (mine.trap());
CREATE DOMAIN pg_temp.int8multirange AS pg_catalog.int8multirange CHECK (mine.trap());
CREATE DOMAIN pg_temp.record AS INT CHECK (mine.trap());
CREATE DOMAIN pg_temp.oid AS pg_catalog.oid CHECK (mine.trap());
CREATE DOMAIN pg_temp.timestamptz AS pg_catalog.timestamptz CHECK (mine.trap());
DO $$
DECLARE
	call pg_catalog.text;
BEGIN
	PERFORM set_config('search_path', 'pg_temp, mine, pg_catalog', FALSE);
	FOR call IN
		SELECT format('SELECT queen.%I(%s)', proname, array_to_string(ARRAY(SELECT 'NULL::' || t::regtype FROM unnest(proargtypes) AS t), ', '))
		FROM pg_proc WHERE pronamespace = 'queen'::regnamespace
	LOOP
		BEGIN EXECUTE call; EXCEPTION WHEN OTHERS THEN NULL; END;
	END LOOP;
END $$;
SET standard_conforming_strings = off`

func TestAnApplicationCannotRedirectTheFunctions(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	app := newApplication(t, db, "app", tenantA)
	partition := leased(t, db, tenantA)
	exec(t, db, `CREATE SCHEMA mine AUTHORIZATION `+nameOf(app))
	conn, err := app.Session(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	for _, sql := range []string{
		shadows,
		`SELECT queen.send('x1f', '1'), queen.send('x1f', '1', headers => '{"a":"b"}'), queen.send('q', '1', deliver_at => now() + '1 h')`,
		`SELECT queen.ack('` + partition + `', 'g', 'lease', 0), queen.ack('` + partition + `', 'g', 'lease', 2)`,
	} {
		_, err := conn.PgConn().Exec(t.Context(), sql).ReadAll()
		require.NoError(t, err, sql)
	}
	require.Equal(t, 2, scan[int](t, db, `SELECT count(*) FROM queen.log_staged WHERE tenant_id = $1`, tenantA))
	require.Equal(t, 2, scan[int](t, db, `SELECT committed FROM queen.log_consumers`))
}
