package dbcall

import (
	"context"
	"errors"
	"strings"

	"github.com/queenmq/queen/pkg/pgdb"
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
