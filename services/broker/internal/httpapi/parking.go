package httpapi

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/broker/internal/httpapi/listener"
)

// ParkAfter is how long a pop stays in its handler although many requests wait. On a busy queue
// most pops finish sooner.
const ParkAfter = 50 * time.Millisecond

// ErrParked is what a handler returns after Park has succeeded.
var ErrParked = errors.New("parked")

// WaitingPop is a pop whose result is still to come.
type WaitingPop interface {
	// OnResult calls f once with the result, at once if it is available.
	OnResult(f func(body deliver.Buffer, err error))
	// Cancel ends the wait because the client has disconnected.
	Cancel()
}

// CanPark reports whether Park may be called. A span would have to stay open until the response, and a
// parked pop keeps no headers of CORS.
func (c *Exchange) CanPark() bool {
	return listener.CanPark(c.Request()) && !trace.SpanFromContext(c.Ctx()).IsRecording() && c.Request().Header["Origin"] == nil
}

// Await lets a pop wait in its handler, and reports whether it finished there. wait returns false when limit is closed first.
// Parking saves memory, but takes the connection off the fast path, so Await gives up only once many requests wait.
func Await(pops *deliver.Service, wait func(limit <-chan struct{}) (finished bool)) bool {
	if wait(pops.Crowded()) {
		return true
	}
	grace, cancel := context.WithTimeout(context.Background(), ParkAfter)
	defer cancel()
	return wait(grace.Done())
}

// Park leaves the response to a pop to the listener, and reports whether that was possible. names
// describes the pop if its failure is logged.
func (c *Exchange) Park(waiting WaitingPop, names func() []slog.Attr, began time.Time) bool {
	p := &parkedPop{WaitingPop: waiting, api: c.api, route: c.Path(), names: names, began: began}
	c.Response().Committed = c.api.Server.Park(c.Response(), c.Request(), p)
	return c.Response().Committed
}

// parkedPop is the listener.Pending of a pop.
type parkedPop struct {
	WaitingPop
	api   *API
	route string
	names func() []slog.Attr
	began time.Time
	body  deliver.Buffer
	err   error
}

func (p *parkedPop) OnReady(f func()) {
	p.OnResult(func(body deliver.Buffer, err error) {
		p.body, p.err = body, err
		f()
	})
}

func (p *parkedPop) Response(header http.Header) (status int, body []byte) {
	status, body = http.StatusOK, p.body.Bytes
	switch {
	case errors.Is(p.err, context.Canceled):
		return 0, nil
	case p.err != nil:
		f := failureOf(context.Background(), p.err)
		p.api.logFailure(context.Background(), http.MethodGet, p.route, p.names, f, p.err)
		if f.retryLater() {
			header.Set(echo.HeaderRetryAfter, retryAfter())
		}
		status, body = f.status, errorJSON(f)
	case body == nil:
		return http.StatusNoContent, nil
	}
	header.Set(echo.HeaderContentType, jsonType)
	header.Set(echo.HeaderContentLength, strconv.Itoa(len(body)))
	return status, body
}

func (p *parkedPop) Reclaim() bool { return p.api.Gate.Memory.Short() }

func (p *parkedPop) End(status int) {
	p.body.Release()
	p.api.account(context.Background(), p.route, http.MethodGet, cmp.Or(status, statusClientGone), time.Since(p.began))
	p.api.metrics.active.Add(-1)
}
