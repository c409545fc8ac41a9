package httpapi

import (
	"log/slog"
	"strings"
	"time"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/wire"
)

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
