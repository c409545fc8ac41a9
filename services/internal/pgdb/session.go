package pgdb

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/queenmq/queen/services/internal/envelope"
)

// serverMargin is added to the server's statement_timeout when the client enforces the timeout. The
// server's then only fires if the cancel request did not arrive.
const serverMargin = 5 * time.Second

// clientMargin is added to the client's timeout when the server enforces the timeout.
const clientMargin = time.Second

// clientSilence is how long the server waits for a client that may hold locks, whether it sends
// nothing in a transaction or accepts nothing of a result.
const clientSilence = 10 * time.Second

// optionalSettings returns the settings that depend on the server's platform. Without them, the
// statement timeout and endStuckSessions free the locks of a client that is gone.
func optionalSettings() []string {
	return []string{
		// This detects a disconnected client during a statement.
		"SET client_connection_check_interval = '2s';",
		// No other timeout interrupts a write to the client, and keepalives pause while data is unsent.
		fmt.Sprintf("SET tcp_user_timeout = %d;", clientSilence.Milliseconds()),
	}
}

// pinned sets the parameters that our SQL or the driver relies on, overriding any server, database
// or role defaults. It leaves out default_transaction_read_only, which fences a demoted primary.
const pinned = `SET default_transaction_isolation = 'read committed'; SET default_transaction_deferrable = off;
	SET standard_conforming_strings = on; SET backslash_quote = safe_encoding; SET array_nulls = on;
	SET transform_null_equals = off; SET quote_all_identifiers = off;
	SET TimeZone = 'UTC'; SET DateStyle = 'ISO, MDY'; SET IntervalStyle = postgres;
	SET bytea_output = hex; SET extra_float_digits = 1;
	SET lock_timeout = 0; SET idle_session_timeout = 0; SET exit_on_error = off; SET client_min_messages = warning;
	SET plpgsql.extra_errors = 'none'; SET plpgsql.extra_warnings = 'none'; SET plpgsql.check_asserts = on;`

// durableCommits raises synchronous_commit to on. A crash can lose a commit with off, a failover with local, and a
// failover with a crash of the standby's machine with remote_write. It also sets a value that is high
// enough, because a reload of the server's configuration could lower one that the session has not set.
const durableCommits = `SELECT set_config('synchronous_commit',
	CASE current_setting('synchronous_commit') WHEN 'remote_apply' THEN 'remote_apply' ELSE 'on' END, FALSE);`

// catalogFirst keeps other schemas from shadowing built-in functions and types, which is possible
// if search_path lists pg_catalog explicitly. The rest of the path is kept for the operator's
// triggers.
const catalogFirst = `SELECT pg_catalog.set_config('search_path', pg_catalog.concat('pg_catalog, ', p), FALSE)
	FROM pg_catalog.current_setting('search_path') AS p WHERE p OPERATOR(pg_catalog.~*) 'pg_catalog';`

// noTransactionTimeout is for PostgreSQL 17 and later; older servers lack the setting.
const noTransactionTimeout = `SELECT set_config('transaction_timeout', '0', FALSE)
	WHERE current_setting('transaction_timeout', TRUE) <> '0';`

// originRole turns triggers and cascading deletes back on. This needs a privilege, so it only runs
// if they are off.
const originRole = `SELECT set_config('session_replication_role', 'origin', FALSE)
	WHERE current_setting('session_replication_role') = 'replica';`

// ErrReplicaRole means that sessions start with triggers disabled and lack the privilege to enable
// them.
var ErrReplicaRole = errors.New("session_replication_role is replica, which switches off triggers and cascading deletes; " +
	"have a superuser run ALTER ROLE ... SET session_replication_role = origin for this role")

// sessionSettings returns the SQL that every session runs first. It sets the pinned parameters, the
// server-side timeouts, and keepalives, so that a dead client's locks are released (Unix sockets
// ignore them). See invariant connection-timeouts.
func (c Config) sessionSettings(serverEncoding string) string {
	var b strings.Builder
	b.WriteString(pinned + catalogFirst + noTransactionTimeout + originRole)
	if !c.KeepSynchronousCommit {
		b.WriteString(durableCommits)
	}
	// A database in another encoding holds our text unconverted. Converting would change
	// every stored name that is not ASCII, and reject most characters.
	if serverEncoding == "UTF8" {
		b.WriteString("SET client_encoding = 'UTF8';")
	}
	fmt.Fprintf(&b, "SET tcp_keepalives_idle = %d; SET tcp_keepalives_interval = %d; SET tcp_keepalives_count = %d;",
		int(keepaliveIdle.Seconds()), int(keepaliveInterval.Seconds()), keepaliveCount)
	fmt.Fprintf(&b, "SET idle_in_transaction_session_timeout = %d;", clientSilence.Milliseconds())
	_, server := c.limits()
	fmt.Fprintf(&b, "SET statement_timeout = %d;", server.Milliseconds())
	if ids := c.Keys.IDs(); len(ids) > 0 { // ids are hexadecimal, so they need no quoting
		fmt.Fprintf(&b, "SET queen.key_ids = '%s'; SET queen.current_key_id = '%s';", strings.Join(ids, ","), c.Keys.Current().ID())
	}
	if c.EmptiedSearchPath {
		b.WriteString("SET search_path = '';")
	}
	return b.String()
}

// Keys returns the encryption keys that the sessions declare. It may be nil.
func (db *DB) Keys() *envelope.Keyring { return db.cfg.Keys }

// prepareSession checks that a pooler does not share the session, applies the settings, and finds out
// whether the database has changed.
func (db *DB) prepareSession(ctx context.Context, conn *pgx.Conn) error {
	acceptUUIDs(conn.TypeMap())
	if err := db.pooler.check(ctx, conn.PgConn(), &conn.Config().Config); err != nil {
		return err
	}
	if db.BehindPooler() && interrupterOf(conn.PgConn()).session == "" {
		if _, err := sessionID(ctx, conn.PgConn(), connectTimeout); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	err := set(ctx, conn, db.cfg.sessionSettings(conn.PgConn().ParameterStatus("server_encoding")), optionalSettings()...)
	if SQLState(err) == codePrivilege { // only originRole needs a privilege
		return fmt.Errorf("%w: %w", ErrReplicaRole, err)
	}
	if err != nil {
		return fmt.Errorf("set session parameters: %w", err)
	}
	_, err = db.tracker.identify(ctx, conn.PgConn())
	return err
}

// set runs all scripts in one transaction. If the server rejects one, that transaction rolls back, and
// set runs them one by one and leaves out the optional ones that are rejected.
func set(ctx context.Context, conn *pgx.Conn, required string, optional ...string) error {
	run := func(script string) error {
		_, err := conn.PgConn().Exec(ctx, script).ReadAll()
		return err
	}
	if err := run(required + strings.Join(optional, "")); !unsupported(err) || conn.IsClosed() {
		return err
	}
	if err := run(required); err != nil {
		return err
	}
	for _, script := range optional {
		if err := run(script); err != nil && !unsupported(err) {
			return err
		}
	}
	return nil
}
