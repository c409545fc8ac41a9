package pgdb

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// serverMargin is how much later than our own deadline the server's is: it acts
// only when ours could not reach the server.
const serverMargin = 5 * time.Second

// clientMargin is how much later our own deadline is than one that the server keeps.
const clientMargin = time.Second

// checkInterval lets the server notice, in the middle of a statement, that its
// client is gone. Platforms without POLLRDHUP refuse it; the keepalives and the
// statement timeout then bound the time alone.
const checkInterval = "SET client_connection_check_interval = '2s';"

// pinned overrides what a server, a database or a role may set and our SQL or the driver
// relies on. Two settings are the operator's and stay: default_transaction_read_only, which
// fences a demoted primary, and synchronous_commit.
const pinned = `SET default_transaction_isolation = 'read committed'; SET default_transaction_deferrable = off;
	SET standard_conforming_strings = on; SET backslash_quote = safe_encoding; SET array_nulls = on;
	SET transform_null_equals = off; SET quote_all_identifiers = off;
	SET TimeZone = 'UTC'; SET DateStyle = 'ISO, MDY'; SET IntervalStyle = postgres;
	SET bytea_output = hex; SET extra_float_digits = 1;
	SET lock_timeout = 0; SET idle_session_timeout = 0; SET exit_on_error = off; SET client_min_messages = warning;
	SET plpgsql.extra_errors = 'none'; SET plpgsql.extra_warnings = 'none'; SET plpgsql.check_asserts = on;`

// catalogFirst keeps other schemas from hiding built-in functions and types, which they can
// where search_path names pg_catalog. The rest of the path stays, for the operator's triggers.
const catalogFirst = `SELECT pg_catalog.set_config('search_path', pg_catalog.concat('pg_catalog, ', p), FALSE)
	FROM pg_catalog.current_setting('search_path') AS p WHERE p OPERATOR(pg_catalog.~*) 'pg_catalog';`

// noTransactionTimeout is for PostgreSQL 17 and later; older servers lack the setting.
const noTransactionTimeout = `SELECT set_config('transaction_timeout', '0', FALSE)
	WHERE current_setting('transaction_timeout', TRUE) <> '0';`

// originRole switches triggers and cascading deletes back on. That takes a privilege,
// so it is tried only where they are off.
const originRole = `SELECT set_config('session_replication_role', 'origin', FALSE)
	WHERE current_setting('session_replication_role') = 'replica';`

// ErrReplicaRole says that sessions start with triggers switched off and may not change that.
var ErrReplicaRole = errors.New("session_replication_role is replica, which switches off triggers and cascading deletes; " +
	"have a superuser run ALTER ROLE ... SET session_replication_role = origin for this role")

// sessionSettings is what every session needs: the pinned settings; keepalives, so that
// a dead client frees its locks (a Unix socket ignores them); and limits of the server's own.
func (c Config) sessionSettings(serverEncoding string) string {
	var b strings.Builder
	b.WriteString(pinned + catalogFirst + noTransactionTimeout + originRole)
	// A database in another encoding holds our text unconverted. Converting would change
	// every stored name that is not ASCII, and reject most characters.
	if serverEncoding == "UTF8" {
		b.WriteString("SET client_encoding = 'UTF8';")
	}
	fmt.Fprintf(&b, "SET tcp_keepalives_idle = %d; SET tcp_keepalives_interval = %d; SET tcp_keepalives_count = %d;",
		int(keepaliveIdle.Seconds()), int(keepaliveInterval.Seconds()), keepaliveCount)
	b.WriteString("SET idle_in_transaction_session_timeout = '10s';")
	_, server := c.limits()
	fmt.Fprintf(&b, "SET statement_timeout = %d;", server.Milliseconds())
	if c.EmptiedSearchPath {
		b.WriteString("SET search_path = '';")
	}
	return b.String()
}

// prepareSession makes sure that the session is ours alone, and applies the settings
// in one round trip.
func (db *DB) prepareSession(ctx context.Context, conn *pgx.Conn) error {
	acceptUUIDs(conn.TypeMap())
	acceptArrays(conn.TypeMap())
	if err := db.pooler.check(ctx, conn.PgConn(), &db.conn.Config); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	err := set(ctx, conn, db.cfg.sessionSettings(conn.PgConn().ParameterStatus("server_encoding")), checkInterval)
	if sqlState(err) == codePrivilege { // no other setting needs one
		return fmt.Errorf("%w: %w", ErrReplicaRole, err)
	}
	if err != nil {
		return fmt.Errorf("set session parameters: %w", err)
	}
	return nil
}

// set applies both texts, or only the first where the server does not know the
// value of the optional one. The texts are one transaction: a refusal undoes all.
func set(ctx context.Context, conn *pgx.Conn, required, optional string) error {
	_, err := conn.PgConn().Exec(ctx, required+optional).ReadAll()
	if sqlState(err) == codeInvalidParameter {
		_, err = conn.PgConn().Exec(ctx, required).ReadAll()
	}
	return err
}
