package sqlcall

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/queenmq/queen/services/internal/pgdb"
)

// Class tells a caller whether retrying a failed call can help.
type Class int

// The error classes (invariant sqlstate-classes).
const (
	// Permanent errors recur on every retry.
	Permanent Class = iota
	// Transient errors affect only this attempt, such as a lost race, a restarting server or an
	// exhausted pool.
	Transient
	// RetryLater errors concern the schema, which may be in the middle of an upgrade. They do not
	// count as an attempt.
	RetryLater
)

// Classify maps an error to its class by SQLSTATE. An error without a SQLSTATE means a lost
// connection or an expired deadline, and is transient.
func Classify(err error) Class {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) {
		if err == nil || errors.Is(err, ErrUnreadable) || isRejected(err) {
			return Permanent
		}
		return Transient
	}
	switch pg.Code {
	case "40001", // serialization_failure; also raised when a partition is deleted mid-call
		"40003",         // statement_completion_unknown
		"40P01",         // deadlock_detected
		"55P03",         // lock_not_available
		codeMustEncrypt, // the writer encrypts before it tries again
		"25006":         // read_only_sql_transaction: a demoted primary
		return Transient
	}
	switch class(pg) {
	case "08", "53", "57", "58": // connection, resources, operator, system
		return Transient
	case "42": // syntax error or access rule: the schema is not what we expect
		return RetryLater
	}
	return Permanent
}

// Ambiguous reports whether a failed call may have committed, because its response was lost or
// unreadable (invariant ambiguous-commits), or no synchronous standby has confirmed it. A server that
// returned an error has rolled back, unless it was shutting down. A call that got no connection, or
// failed before sending anything, did nothing.
func Ambiguous(err error) bool {
	if err == nil || isRejected(err) || errors.Is(err, pgdb.ErrPool) || pgconn.SafeToRetry(err) {
		return false
	}
	var pg *pgconn.PgError
	if errors.As(err, &pg) {
		// 57014 is a cancelled statement, which is always rolled back. The other errors of classes
		// 57 and 08 end the session, before or after its commit. 40003 means that the server itself
		// does not know, and a PANIC can come while the commit is being written.
		return pg.Code == "40003" || pg.SeverityUnlocalized == "PANIC" || pg.Code != "57014" && (class(pg) == "57" || class(pg) == "08")
	}
	return true
}

// ErrRejected matches an error that says that a call did nothing because its request was invalid.
var ErrRejected = errors.New("rejected")

func isRejected(err error) bool { return errors.Is(err, ErrRejected) || errors.Is(err, ErrNoTenant) }

func class(pg *pgconn.PgError) string {
	if len(pg.Code) < 2 {
		return ""
	}
	return strings.ToUpper(pg.Code[:2])
}

// ErrUnreadable marks a procedure result that could not be decoded.
var ErrUnreadable = errors.New("unreadable result")

// Unreadable reports whether a call succeeded but its result could not be decoded.
func Unreadable(err error) bool { return errors.Is(err, ErrUnreadable) }

// Locked reports whether a call timed out waiting for a row lock (lock_not_available).
func Locked(err error) bool {
	var pg *pgconn.PgError
	return errors.As(err, &pg) && pg.Code == "55P03"
}

// NotSent reports whether a call failed on its connection before any of it was sent.
func NotSent(err error) bool { return pgconn.SafeToRetry(err) }
