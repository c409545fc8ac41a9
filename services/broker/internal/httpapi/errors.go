package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/pgdb"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/browse"
	"github.com/queenmq/queen/services/broker/internal/engine/errtext"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
	"github.com/queenmq/queen/services/broker/internal/engine/transact"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// statusClientGone is the status of a request that was given up because its client
// closed the connection. The response is still written: a client that closed only its
// sending half reads on, and would otherwise get the empty 200 of net/http.
const statusClientGone = 499

var (
	errNoRoute = errors.New("no such route")
	errMethod  = errors.New("method not allowed")
	errPanic   = errors.New("panic")
)

// callError is a database call that failed. Its text reaches the client, as the
// wire promises.
type callError struct {
	verb string
	err  error
}

func (e *callError) Error() string { return fmt.Sprintf("%s failed: %v", e.verb, e.err) }
func (e *callError) Unwrap() error { return e.err }

// failure is how an error is answered.
type failure struct {
	status int
	text   string // goes into {"error": text}
	code   string // goes into "code", mostly empty
	detail string // goes into "detail", mostly empty
	// rejection is what the families of keys, timers and switches answer instead.
	rejection *wire.Refusal
}

// retryLater reports whether the response carries Retry-After.
func (f failure) retryLater() bool {
	return f.status == http.StatusTooManyRequests || f.status == http.StatusServiceUnavailable
}

// databaseFailure is 503 during an outage of the database, and 500 otherwise.
func databaseFailure(text string, err error) failure {
	if errtext.Outage(err) {
		return failure{status: http.StatusServiceUnavailable, text: text, detail: errtext.Detail(err)}
	}
	return failure{status: http.StatusInternalServerError, text: text}
}

// failureOf is the one table from errors to statuses.
func failureOf(ctx context.Context, err error) failure {
	var wireErr *wire.Error
	var rejection *wire.Refusal
	var call *callError
	var damaged *pop.DamagedError
	var asked *store.BrowseRefused
	switch {
	case errors.As(err, &rejection) && (ctx.Err() == nil || rejection.Status < http.StatusInternalServerError):
		return failure{status: rejection.Status, rejection: rejection}
	case errors.As(err, &asked):
		return failure{status: http.StatusBadRequest, text: asked.Text}
	case errors.As(err, &wireErr):
		return failure{status: wireErr.Status, text: wireErr.Text}
	case errors.Is(err, errNoRoute):
		return failure{status: http.StatusNotFound, text: http.StatusText(http.StatusNotFound), code: "no_such_route"}
	case errors.Is(err, errMethod):
		return failure{status: http.StatusMethodNotAllowed, text: "method not allowed"}
	case errors.Is(err, errTooLarge):
		return failure{status: http.StatusRequestEntityTooLarge, text: errTooLarge.Error(), detail: err.Error()}
	case errors.Is(err, errSlow):
		return failure{status: http.StatusRequestTimeout, text: errSlow.Error()}
	case errors.Is(err, errCutOff):
		return failure{status: http.StatusBadRequest, text: "bad body: " + errCutOff.Error()}
	case errors.Is(err, errBusy), errors.Is(err, admission.ErrOverloaded):
		return failure{status: http.StatusTooManyRequests, text: "overloaded, try again later"}
	case ctx.Err() != nil:
		return failure{status: statusClientGone, text: "client closed the request"}
	case errors.Is(err, errFraming): // only the client and its line have a part in reading
		return failure{status: http.StatusBadRequest, text: "bad body: " + errFraming.Error()}
	case errors.Is(err, pgdb.ErrPool), errors.Is(err, pop.ErrPool):
		return failure{status: http.StatusServiceUnavailable, text: errtext.Pool, detail: errtext.Detail(err)}
	case errors.As(err, &damaged):
		return failure{status: http.StatusInternalServerError, text: pop.ErrFailed.Error(), code: wire.CodeSegmentCorrupt, detail: damaged.Error()}
	case errors.Is(err, browse.ErrDecode):
		return failure{status: http.StatusInternalServerError, text: browse.ErrDecode.Error(), code: wire.CodeSegmentCorrupt}
	case errors.Is(err, pop.ErrFailed):
		return databaseFailure(pop.ErrFailed.Error(), err)
	case errors.Is(err, transact.ErrFailed):
		return databaseFailure(transact.ErrFailed.Error(), err)
	case errors.Is(err, transact.ErrUnknown):
		return failure{status: http.StatusInternalServerError, text: transact.ErrUnknown.Error()}
	case errors.As(err, &call):
		return databaseFailure(call.Error(), err)
	}
	return failure{status: http.StatusInternalServerError, text: "internal error"}
}

// routingError translates what echo's router found out.
func routingError(err error) error {
	var he *echo.HTTPError
	if !errors.As(err, &he) {
		return err
	}
	switch he.Code {
	case http.StatusNotFound:
		return errNoRoute
	case http.StatusMethodNotAllowed:
		return errMethod
	}
	return err
}
