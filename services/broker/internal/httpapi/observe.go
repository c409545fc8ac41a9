package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

const (
	unmatched   = "unmatched"
	otherMethod = "other"
)

// observe is the middleware around every request. It runs the guard, turns errors and panics into
// responses, and records the request metrics.
func (a *API) observe(next echo.HandlerFunc) echo.HandlerFunc {
	return func(routed echo.Context) error {
		c := &Exchange{Context: routed, Call: a.Gate.Begin(nil), api: a}
		c.Call.Parsed = true
		defer c.end()
		began := time.Now()
		a.metrics.active.Add(1)
		a.metrics.requests.Add(1)
		left := int64(1)
		defer func() { a.metrics.active.Add(-left) }()
		err := a.recovering(c, a.routeOf(c), next)
		if errors.Is(err, ErrParked) {
			left = 0 // parkedPop records the metrics
			return nil
		}
		if err != nil {
			c.size = limits.Ordinary // no engine has charged the text of an error
			c.fail(c.inRouteFormat(err))
		}
		a.account(c.Ctx(), c.Path(), c.Request().Method, c.Response().Status, time.Since(began))
		return nil
	}
}

// recovering runs the guard and the handler and recovers from a panic, so that only the request fails.
func (a *API) recovering(c *Exchange, route *Route, next echo.HandlerFunc) (err error) {
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if cause, ok := p.(error); ok && errors.Is(cause, http.ErrAbortHandler) {
			panic(p)
		}
		a.Log.ErrorContext(c.Ctx(), "request handler panicked", slog.String(logging.KeyMethod, c.Request().Method),
			slog.String(logging.KeyRoute, c.Path()), slog.Any(logging.KeyPanic, p), slog.String(logging.KeyStack, string(debug.Stack())))
		if c.Response().Committed {
			panic(http.ErrAbortHandler) // a partial response must not look complete
		}
		err = fmt.Errorf("%w: %v", errPanic, p)
	}()
	if err := a.guard(c, route); err != nil {
		return err
	}
	return c.serve(route, next)
}

func (a *API) account(ctx context.Context, route, method string, status int, took time.Duration) {
	if route == "" {
		route = unmatched
	}
	method = knownMethod(method)
	a.metrics.record(ctx, route, method, status, took)
	if a.Log.Enabled(ctx, slog.LevelDebug) {
		a.Log.DebugContext(ctx, "request", slog.String(logging.KeyMethod, method), slog.String(logging.KeyRoute, route),
			slog.Int(logging.KeyStatus, status), slog.Duration(logging.KeyElapsed, took))
	}
}

// knownMethod maps unknown methods to one value, so that clients cannot create label values.
func knownMethod(method string) string {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete, http.MethodOptions:
		return method
	}
	return otherMethod
}
