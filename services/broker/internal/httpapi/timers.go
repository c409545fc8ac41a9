package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"
	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/timers"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
)

// Timers stores messages for later delivery. Its errors are *wire.Refusal.
type Timers interface {
	Apply(ctx context.Context, tenant uuid.UUID, producerSub string, ops json.RawMessage) (store.RawJSON, error)
	Cancel(ctx context.Context, tenant uuid.UUID, queue, key, txn string) (store.RawJSON, error)
	Peek(ctx context.Context, tenant uuid.UUID, queue, key string) (store.RawJSON, error)
	List(ctx context.Context, tenant uuid.UUID, queue, after string, limit int) (store.RawJSON, error)
	Count(ctx context.Context, tenant uuid.UUID, queue, prefix string) (int64, error)
}

func (a *API) addTimerRoutes() {
	a.route(http.MethodPost, "/api/v1/timers", WriteOnly, a.applyTimers)
	a.addRead("/api/v1/timers/:queue", ReadOnly, a.listTimers)
	a.readWith("/api/v1/resources/timers", ReadOnly, wire.NewNames("after", "limit"), a.listTimerQueues)
	a.readWith("/api/v1/resources/timers/stuck", ReadOnly, wire.NewNames("queue", "limit"), a.listStuckTimers)
	// A key may hold slashes, escaped or not.
	a.read("/api/v1/timers/:queue/*", ReadOnly, a.peekTimer)
	a.add(http.MethodDelete, "/api/v1/timers/:queue/*", ReadWrite, a.cancelTimer)
}

var (
	listTimerNames   = wire.NewNames("mode", "after", "limit", "prefix")
	cancelTimerNames = wire.NewNames("txn").Strict()
)

// Limits on the path and the query of the timer routes.
const (
	maxTimerKeyBytes    = 1024
	maxTimerPrefixBytes = 128
	timersLimitDefault  = 100
	timersLimitMax      = 1000
)

// Reasons for rejecting a request on timers before it reaches the engine.
const (
	reasonBadQuery       = "timers_bad_query"
	reasonTimerCondition = "timers_bad_condition"
	reasonBadName        = "timers_bad_name"
	reasonBodyTooLarge   = "timers_body_too_large"
	reasonBodies         = "timers_bodies_in_flight"
	reasonModeUnknown    = "timers_read_mode_unknown"
	reasonPrefixRequired = "timers_count_prefix_required"
	reasonPrefixInvalid  = "timers_count_prefix_invalid"
	reasonPrefixTooLong  = "timers_count_prefix_too_long"
	reasonCountPage      = "timers_count_not_paged"
)

// rejectTimers returns a timers_bad_request error.
func rejectTimers(reason, format string, args ...any) error {
	return &wire.Refusal{Code: timers.CodeBadRequest, Reason: reason, Detail: fmt.Sprintf(format, args...)}
}

// applyTimers handles POST /api/v1/timers.
func (a *API) applyTimers(c echo.Context) error {
	if problem := unsupportedCondition(c); problem != "" {
		return rejectTimers(reasonTimerCondition, "%s", problem)
	}
	b, err := a.bodies.read(c.Response(), c.Request(), classPush)
	if err != nil {
		return timersBodyError(err)
	}
	defer b.release()
	ops, warnings, err := wire.ReadTimerOperations(b.bytes())
	if err != nil {
		return timersBodyError(err)
	}
	if problem := unwantedQuery(c); problem != "" && ops.Deletes {
		return rejectTimers(reasonBadQuery, "%s", problem)
	}
	a.warn(c, warnings)
	results, err := a.deps.Timers.Apply(c.Request().Context(), a.tenant(c), a.producer(c), ops.Array)
	if err != nil {
		return err
	}
	return a.respondIn(c, http.StatusOK, len(results)+len(`{"results":}`), func(dst []byte) []byte {
		return wire.AppendResults(dst, results)
	})
}

// timersBodyError converts an error about the body to the format of the timer routes.
func timersBodyError(err error) error {
	var bad *wire.Error
	switch {
	case errors.As(err, &bad):
		return rejectTimers(timers.ReasonBadBody, "%s", bad.Text)
	case errors.Is(err, errEncoding):
		return &wire.Refusal{Code: timers.CodeBadRequest, Reason: timers.ReasonBadBody, Detail: err.Error(), Cause: err}
	case errors.Is(err, errCutOff), errors.Is(err, errFraming):
		return rejectTimers(timers.ReasonBadBody, "bad body: %v", err)
	case errors.Is(err, errTooLarge):
		return &wire.Refusal{Code: wire.CodePayloadTooLarge, Reason: reasonBodyTooLarge, Detail: err.Error()}
	case errors.Is(err, errBusy):
		return &wire.Refusal{Code: wire.CodeRateLimited, Reason: reasonBodies, Detail: err.Error(), RetryAfter: admission.RetryAfter}
	}
	return err
}

// cancelTimer handles DELETE /api/v1/timers/:queue/*.
func (a *API) cancelTimer(c echo.Context) error {
	if problem := unsupportedCondition(c); problem != "" {
		return rejectTimers(reasonTimerCondition, "%s", problem)
	}
	queue, key, err := timerNames(c)
	if err != nil {
		return err
	}
	q, err := timersQuery(c, cancelTimerNames)
	if err != nil {
		return err
	}
	if err := a.rejectingBody(func(echo.Context) error { return nil })(c); err != nil {
		return timersBodyError(err)
	}
	txn := q.Text("txn")
	if err := timerName(wire.KindTransactionID, "txn", txn); err != nil {
		return err
	}
	result, err := a.deps.Timers.Cancel(c.Request().Context(), a.tenant(c), queue, key, txn)
	if err != nil {
		return err
	}
	return respond(c, http.StatusOK, result)
}

// peekTimer handles GET /api/v1/timers/:queue/*.
func (a *API) peekTimer(c echo.Context) error {
	queue, key, err := timerNames(c)
	if err != nil {
		return err
	}
	a.warnOfCondition(c)
	doc, err := a.deps.Timers.Peek(c.Request().Context(), a.tenant(c), queue, key)
	if err != nil {
		return err
	}
	return respond(c, http.StatusOK, doc)
}

// listTimers handles GET /api/v1/timers/:queue, which lists or counts.
func (a *API) listTimers(c echo.Context) error {
	queue, err := timersQueue(c)
	if err != nil {
		return err
	}
	q, err := timersQuery(c, listTimerNames)
	if err != nil {
		return err
	}
	a.warn(c, q.Warnings())
	a.warnOfCondition(c)
	switch mode := q.Word("mode", "list", "count"); {
	case q.Err() != nil:
		return rejectTimers(reasonModeUnknown, "mode must be list or count")
	case mode == "count":
		return a.countTimers(c, queue, q)
	case q.Given("prefix"):
		a.warn(c, wire.Warnings{`parameter "prefix" is ignored without mode=count`})
	}
	limit := q.Clamped("limit", timersLimitDefault, 1, timersLimitMax)
	if q.Err() != nil {
		a.warn(c, wire.Warnings{fmt.Sprintf(`parameter "limit" is not a whole number and counts as %d`, limit)})
	}
	after := q.Text("after")
	if problem := textProblem(after); problem != "" {
		return rejectTimers(reasonBadQuery, "after: %s", problem)
	}
	doc, err := a.deps.Timers.List(c.Request().Context(), a.tenant(c), queue, after, limit)
	if err != nil {
		return err
	}
	return respond(c, http.StatusOK, doc)
}

func (a *API) countTimers(c echo.Context, queue string, q *wire.Fields) error {
	prefix := q.Text("prefix")
	switch {
	case q.Has("after"), q.Has("limit"):
		return rejectTimers(reasonCountPage, "a count takes neither after nor limit")
	case prefix == "":
		return rejectTimers(reasonPrefixRequired, "a count needs a prefix of 1 to %d bytes", maxTimerPrefixBytes)
	case len(prefix) > maxTimerPrefixBytes:
		return rejectTimers(reasonPrefixTooLong, "prefix: longer than %d bytes", maxTimerPrefixBytes)
	}
	if problem := textProblem(prefix); problem != "" {
		return rejectTimers(reasonPrefixInvalid, "prefix: %s", problem)
	}
	n, err := a.deps.Timers.Count(c.Request().Context(), a.tenant(c), queue, prefix)
	if err != nil {
		return err
	}
	return respondValue(c, http.StatusOK, struct {
		Count int64 `json:"count"`
	}{n})
}

// timerNames returns the queue and the key in the path, each decoded once.
func timerNames(c echo.Context) (queue, key string, err error) {
	if queue, err = timersQueue(c); err != nil {
		return "", "", err
	}
	key, err = url.PathUnescape(c.Param("*"))
	if err != nil {
		return "", "", rejectTimers(reasonBadName, "bad timerKey in the path: %v", err)
	}
	problem := textProblem(key)
	switch {
	case key == "":
		problem = "missing in the path"
	case len(key) > maxTimerKeyBytes:
		problem = fmt.Sprintf("longer than %d bytes", maxTimerKeyBytes)
	}
	if problem != "" {
		return "", "", rejectTimers(reasonBadName, "timerKey: %s", problem)
	}
	return queue, key, nil
}

func timersQueue(c echo.Context) (string, error) {
	queue, err := url.PathUnescape(c.Param("queue"))
	switch {
	case err != nil:
		return "", rejectTimers(reasonBadName, "bad queue in the path: %v", err)
	case queue == "":
		return "", rejectTimers(timers.ReasonQueueRequired, "queue: missing in the path")
	}
	return queue, timerName(wire.KindQueue, wire.KindQueue, queue)
}

// timerName validates a name of the given kind. The error refers to it as called.
func timerName(kind, called, value string) error {
	if err := wire.CheckName(kind, value); err != nil {
		return rejectTimers(reasonBadName, "%s: %s", called, strings.TrimPrefix(err.Error(), kind+": "))
	}
	return nil
}

// textProblem returns the reason why s cannot be passed to PostgreSQL as text, or "" if it can.
func textProblem(s string) string {
	switch {
	case len(s) > wire.MaxTextBytes:
		return fmt.Sprintf("longer than %d bytes", wire.MaxTextBytes)
	case !utf8.ValidString(s):
		return "not valid UTF-8"
	case strings.ContainsRune(s, 0):
		return "holds a NUL"
	}
	return ""
}

// timersQuery reads the query, with errors in the envelope of the timer routes.
func timersQuery(c echo.Context, names *wire.Names) (*wire.Fields, error) {
	values, err := query(c)
	if err == nil {
		q := wire.ReadQuery(values, names)
		if err = q.Err(); err == nil {
			return q, nil
		}
	}
	return nil, rejectTimers(reasonBadQuery, "%v", err)
}
