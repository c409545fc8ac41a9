package dbcall

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/queenmq/queen/services/internal/pgdb"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// Texts for errors that do not come from the database server.
const (
	PoolText    = "pool"
	TimeoutText = "the database did not answer in time"
)

// coded is an error from the database server.
type coded interface {
	error
	SQLState() string
}

// ErrorText returns the client's text for an error. For a server error that is the server's message,
// without the context that callers wrapped around it.
func ErrorText(err error) string {
	text, answered := ServerText(err)
	switch {
	case answered:
		return text
	case errors.Is(err, pgdb.ErrPool):
		return PoolText
	case errors.Is(err, pgdb.ErrStandbyWait), errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return TimeoutText
	default:
		return err.Error()
	}
}

// ServerText returns the server's message if err comes from the database server.
func ServerText(err error) (text string, ok bool) {
	var db coded
	if !errors.As(err, &db) {
		return "", false
	}
	return serverMessage(db), true
}

// Canceled reports whether the database cancelled a statement that took too long.
func Canceled(err error) bool {
	var db coded
	return errors.As(err, &db) && db.SQLState() == "57014"
}

// serverMessage strips the prefix ("ERROR: ") and the suffix (" (SQLSTATE ...)") that the driver adds to
// the server's message.
func serverMessage(err coded) string {
	text := strings.TrimSuffix(err.Error(), " (SQLSTATE "+err.SQLState()+")")
	if severity, rest, ok := strings.Cut(text, ": "); ok && strings.ToUpper(severity) == severity {
		return rest
	}
	return text
}

// CallError is a failed database call. Its text is meant for the client.
type CallError struct {
	verb string
	err  error
}

func (e *CallError) Error() string { return fmt.Sprintf("%s failed: %v", e.verb, e.err) }
func (e *CallError) Unwrap() error { return e.err }

// Failed wraps the error of the database call that verb names. It returns nil if err is nil.
func Failed(verb string, err error) error {
	if err == nil {
		return nil
	}
	return &CallError{verb, err}
}

// Outage reports whether a call failed because the database cannot be reached or
// cannot do any work: it is stopped, out of connections or disk space, read-only, or without its
// synchronous standby.
func Outage(err error) bool { return outageCause(err) != "" }

// Unconfirmed reports whether the primary has run a call, but a failover may take it back.
func Unconfirmed(err error) bool {
	return errors.Is(err, pgdb.ErrStandbyWait) || pgdb.SQLState(err) == "08007" // from pgdb.AwaitStandby
}

// Unavailable reports whether a call failed for a reason that lies with the database
// and not with the request, so that the same request may succeed later. That is an
// outage, a timeout, a conflict that outlasted the retries, or a broken schema.
func Unavailable(err error) bool { return Cause(err) != "" }

// Detail explains an Unavailable error or a suspension to a client, and is empty for any other. It
// never names a host or a role, which the driver's own messages do.
func Detail(err error) string { return DetailAfter(false, err) }

// DetailAfter is Detail for the last of several attempts. unsure says that an earlier one may have
// committed.
func DetailAfter(unsure bool, err error) string {
	text := Cause(err)
	if sqlcall.Suspended(err) {
		text = "an operator has suspended the tenant, or is moving it to another database"
	}
	if text != "" && (unsure || sqlcall.Ambiguous(err)) {
		text += "; it may have committed the request all the same"
	}
	return text
}

func outageCause(err error) string {
	var network *net.OpError
	switch state := pgdb.SQLState(err); {
	case errors.Is(err, pgdb.ErrStandbyWait):
		return "the database waits for a synchronous standby"
	case state == "53100":
		return "the disk of the database is full"
	case state == "53300":
		return "the database has no connection left"
	case state == "25006":
		return "the database is read-only"
	case errors.Is(err, pgdb.ErrExhausted):
		return "the connections of this broker to the database are busy"
	case errors.Is(err, pgdb.ErrPool):
		return "the database cannot be reached"
	case state == "57014", state == "" && timedOut(err):
		return "" // one slow statement is not an outage
	case hasClass(state, "53"):
		return "the database is out of resources"
	case hasClass(state, "58"):
		return "the database reports a system error"
	case hasClass(state, "08"), hasClass(state, "57"),
		errors.As(err, &network), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF), sqlcall.NotSent(err):
		return "the connection to the database was lost"
	}
	return ""
}

// Cause is Detail for a read, which commits nothing.
func Cause(err error) string {
	if text := outageCause(err); text != "" {
		return text
	}
	switch state := pgdb.SQLState(err); {
	case state == "57014", timedOut(err):
		return "the database did not respond in time"
	case state == "55P03", hasClass(state, "40"):
		return "other transactions in the database blocked the request"
	case hasClass(state, "42"), state == "3F000":
		return "the schema in the database is incomplete, or the broker's role lacks a privilege"
	case hasClass(state, "XX"):
		return "the database reports an internal error"
	}
	return ""
}

func timedOut(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

func hasClass(state, class string) bool { return strings.HasPrefix(state, class) }
