package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/wire"
	"github.com/queenmq/queen/services/broker/internal/engine/pop"
	"github.com/queenmq/queen/services/broker/internal/limits/admission"
	"github.com/queenmq/queen/services/broker/internal/limits/backlog"
)

const jsonType = "application/json"

// allowPrefix is removed from the Allow header. echo always lists OPTIONS, but the broker responds
// to it with 405.
const allowPrefix = http.MethodOptions + ", "

// respond writes a JSON response.
func respond(c echo.Context, status int, body []byte) error {
	return respondAs(c, status, jsonType, body)
}

// respondAs writes a response of any content type, and charges it to the budget for responses.
// A handler must return its error.
func respondAs(c echo.Context, status int, contentType string, body []byte) error {
	e := exchangeOf(c)
	if err := e.charge(body); err != nil {
		return err
	}
	expectWrite(c, len(body))
	announce(c.Request(), len(body))
	header := c.Response().Header()
	values := []string{contentType, strconv.Itoa(len(body))}
	header[echo.HeaderContentType], header[echo.HeaderContentLength] = values[:1:1], values[1:]
	c.Response().WriteHeader(status)
	e.write(body)
	return nil
}

// write sends a body, unless its client stalls while the memory is needed. An error means that the
// client is gone, so it cannot be reported.
func (e *exchange) write(body []byte) {
	if len(body) <= serverBuffer {
		_, _ = e.Response().Write(body)
		return
	}
	out := e.Response().Writer
	watch := &stallWatch{api: e.api, share: e.share, interrupt: func() { _ = http.NewResponseController(out).SetWriteDeadline(longAgo) }}
	watch.conn, _ = e.Request().Context().Value(connKey{}).(io.Closer)
	_ = watch.write(body, e.Response().Write)
}

// respondIn is like respond, but renders the body into a pooled buffer of about size bytes.
func (a *API) respondIn(c echo.Context, status, size int, write func(dst []byte) []byte) error {
	body := write(a.deps.Replies.Get(size))
	defer a.deps.Replies.Put(body)
	return respond(c, status, body)
}

// noContent responds with 204 and without headers that describe a body. Strict clients fail on a
// Content-Length there.
func noContent(c echo.Context) error {
	expectWrite(c, 0)
	return c.NoContent(http.StatusNoContent)
}

// failedStatus returns the status for err and sets Retry-After if the status calls for it.
// It is for routes that write their own error body.
func failedStatus(c echo.Context, err error) int {
	f := classify(err)
	if f.retryLater() {
		c.Response().Header().Set(echo.HeaderRetryAfter, retryAfter())
	}
	return f.status
}

// responseTimeout is how long a client may pause while it reads a response, in addition to the
// transfer time at the slowest accepted rate.
const responseTimeout = 30 * time.Second

// expectWrite sets the write deadline for a response of the given size. Every response must set it,
// because the connection may still have the deadline of an earlier one.
func expectWrite(c echo.Context, size int) {
	_ = http.NewResponseController(c.Response()).SetWriteDeadline(time.Now().Add(responseTimeout + transferTime(int64(size))))
}

type errorBody struct {
	Error  string `json:"error"`
	Code   string `json:"code,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// fail writes the response for an error, and logs the error if the broker or the database caused
// it.
func (a *API) fail(c echo.Context, err error) {
	ctx := c.Request().Context()
	f := failureOf(ctx, err)
	a.logFailure(ctx, c.Request().Method, c.Path(), func() []slog.Attr { return requestAttrs(c) }, f, err)
	if c.Response().Committed {
		return
	}
	switch {
	case f.rejection != nil && f.code == backlog.CodeQueueFull: // an ephemeral queue has the same code, but no rejection
		setRetryAfter(c, f.rejection)
	case f.rejection != nil:
		reject(c, f.status, f.rejection)
		return
	case f.status == http.StatusMethodNotAllowed:
		allow, _ := c.Get(echo.ContextKeyHeaderAllow).(string)
		c.Response().Header().Set(echo.HeaderAllow, strings.TrimPrefix(allow, allowPrefix))
	case f.status == http.StatusUnauthorized:
		c.Response().Header().Set(echo.HeaderWWWAuthenticate, `Bearer realm="queen"`)
		if c.Path() == identityPath {
			f.code = "auth_required" // dashboards look for it
		}
	case f.retryLater():
		c.Response().Header().Set(echo.HeaderRetryAfter, retryAfter())
	case f.status == http.StatusRequestTimeout, f.status == statusClientGone:
		abandonConnection(c)
	}
	_ = respond(c, f.status, errorJSON(f))
}

// reject writes the error body of the routes for keys and timers.
func reject(c echo.Context, status int, r *wire.Refusal) {
	setRetryAfter(c, r)
	if r.Hint != "" {
		c.Response().Header().Set(headerTimersHint, r.Hint)
	}
	_ = respond(c, status, wire.AppendRefusal(nil, r))
}

// setRetryAfter sets Retry-After if the rejected request may be retried.
func setRetryAfter(c echo.Context, r *wire.Refusal) {
	if seconds := r.RetrySeconds(); seconds > 0 {
		c.Response().Header().Set(echo.HeaderRetryAfter, strconv.Itoa(seconds))
	}
}

// headerTimersHint names the route through which a rejected batch can still cancel its timers.
const headerTimersHint = "x-queen-timers-hint"

// retryAfter returns the default value of the Retry-After header.
func retryAfter() string { return strconv.Itoa(int(admission.RetryAfter / time.Second)) }

func errorJSON(f failure) []byte {
	body, err := json.Marshal(errorBody{Error: f.text, Code: f.code, Detail: f.detail})
	if err != nil { // strings always encode
		return []byte(`{"error":"internal error"}`)
	}
	return body
}

// requestAttrs returns log attributes for the queue, partition and group in the URL of a request.
// Names in the body are logged by the engine.
func requestAttrs(c echo.Context) []slog.Attr {
	var place []slog.Attr
	add := func(key, raw string) {
		if name, err := url.PathUnescape(raw); err == nil && name != "" {
			place = append(place, slog.String(key, name)) //nolint:sloglint // the key is a constant of pkg/logging
		}
	}
	add(logging.KeyQueue, c.Param("queue"))
	if strings.HasPrefix(c.Path(), popPath+"/") {
		add(logging.KeyPartition, c.Param("*"))
	}
	add(logging.KeyPartitionID, c.Param("partitionId"))
	add(logging.KeyGroup, c.Param("group"))
	if queue := c.QueryParam("queue"); queue != "" && c.Param("queue") == "" {
		place = append(place, slog.String(logging.KeyQueue, queue))
	}
	if group := c.QueryParam("consumerGroup"); group != "" {
		place = append(place, slog.String(logging.KeyGroup, group))
	}
	return place
}

// popAttrs is like requestAttrs for a parsed pop.
func popAttrs(req *pop.Request) []slog.Attr {
	return []slog.Attr{
		slog.String(logging.KeyQueue, req.Queue), slog.String(logging.KeyPartition, req.Partition), slog.String(logging.KeyGroup, req.Query.Group),
	}
}

// logFailure logs 5xx responses as errors. During a database outage every request fails in the same
// way, so those lines are rate-limited.
func (a *API) logFailure(ctx context.Context, method, route string, place func() []slog.Attr, f failure, err error) {
	if f.status < http.StatusInternalServerError || errors.Is(err, errPanic) || f.code == wire.CodeEphemeralDisabled {
		return
	}
	line := func() {
		attrs := []slog.Attr{slog.String(logging.KeyMethod, method), slog.String(logging.KeyRoute, route), slog.Int(logging.KeyStatus, f.status)}
		a.deps.Log.LogAttrs(ctx, slog.LevelError, "request failed", append(append(attrs, place()...), logging.Err(err))...)
	}
	if f.rejection != nil && f.status == http.StatusServiceUnavailable {
		if f.rejection.Cause != nil { // without a cause, the feature was paused on purpose
			a.outage.Do(line)
		}
		return
	}
	if f.status == http.StatusServiceUnavailable || errors.Is(err, pop.ErrFailed) {
		a.outage.Do(line)
		return
	}
	line()
}
