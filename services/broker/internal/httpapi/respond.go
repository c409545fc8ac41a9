package httpapi

import (
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/wire"
)

const jsonType = "application/json"

// Respond writes a JSON response. A handler must return the error of this and the following methods.
func (c *Exchange) Respond(status int, body []byte) error { return c.RespondAs(status, jsonType, body) }

// RespondAs writes a response of any content type, and charges it to the budget for responses.
func (c *Exchange) RespondAs(status int, contentType string, body []byte) error {
	if err := c.charge(body); err != nil {
		return err
	}
	header := c.Response().Header()
	values := []string{contentType, strconv.Itoa(len(body))}
	header[echo.HeaderContentType], header[echo.HeaderContentLength] = values[:1:1], values[1:]
	c.api.Server.Write(c.Response(), c.Request(), status, body, &c.Call.Response)
	return nil
}

// RespondValue is like Respond, but encodes a value.
func (c *Exchange) RespondValue(status int, value any) error {
	body, err := wire.Marshal(value)
	if err != nil {
		return err
	}
	return c.Respond(status, body)
}

// RespondIn is like Respond, but renders the body into a pooled buffer of about size bytes.
func (c *Exchange) RespondIn(status, size int, write func(dst []byte) []byte) error {
	body := write(c.api.Replies.Get(size))
	defer c.api.Replies.Put(body)
	return c.Respond(status, body)
}

// RespondEmpty responds without headers that describe a body. Strict clients fail on a Content-Length
// in a 204.
func (c *Exchange) RespondEmpty(status int) error {
	listener.ExpectWrite(c.Response(), 0)
	return c.NoContent(status)
}

// Result responds with the JSON that a call has returned, unless the call failed.
func (c *Exchange) Result(body []byte, err error) error {
	if err != nil {
		return err
	}
	return c.Respond(http.StatusOK, body)
}

// Procedure runs a read-only call in a management slot, and sends its result to the client unchanged.
// verb names the call in error messages.
func (c *Exchange) Procedure(verb string, call entry.Procedure) error {
	return c.Result(c.api.Gate.Slots.Read(c.Ctx(), verb, entry.ErrProcedure, call))
}

// Lookup is like Procedure, for a call that reports an error if its object does not exist.
func (c *Exchange) Lookup(verb string, call entry.Procedure) error {
	return c.Result(c.api.Gate.Slots.Read(c.Ctx(), verb, entry.ErrNotFound, call))
}

// A client repeats its mistake with every request, so the log shows only samples.
const (
	warningLogInterval = 10 * time.Second
	warningLogBurst    = 5
)

// Warn reports warnings in the response header, the counter and the log. It must be called
// before the response is written, and may be called for the query and again for the body.
func (c *Exchange) Warn(w wire.Warnings) {
	if len(w) == 0 {
		return
	}
	ctx, header, text := c.Request().Context(), c.Response().Header(), w.String()
	if strings.Contains(header.Get(wire.HeaderWarning), text) {
		return // the read was repeated after a wait for memory
	}
	if earlier := header.Get(wire.HeaderWarning); earlier != "" {
		header.Set(wire.HeaderWarning, earlier+"; "+text)
	} else {
		header.Set(wire.HeaderWarning, text)
		c.api.metrics.warnings.With("http.route", c.Path()).Add(ctx, 1)
	}
	if c.api.warningLog.Allow() {
		c.api.Log.WarnContext(ctx, "part of a request was not understood", slog.String(logging.KeyMethod, c.Request().Method),
			slog.String(logging.KeyRoute, c.Path()), slog.String(logging.KeyReason, text))
	}
}
