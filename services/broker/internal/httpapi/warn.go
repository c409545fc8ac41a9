package httpapi

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/wire"
)

// A client repeats its mistake with every request, so the log shows only samples.
const (
	warningLogInterval = 10 * time.Second
	warningLogBurst    = 5
)

// warnings counts and logs requests that were served although part of them was not understood.
type warnings struct {
	requests metric.Int64Counter
	log      *rate.Limiter
}

func newWarnings(meter metric.Meter) (warnings, error) {
	requests, err := meter.Int64Counter("queen.http.request_warnings",
		metric.WithDescription("Requests that got the header "+wire.HeaderWarning+", mostly for an unknown member, parameter or word."))
	if err != nil {
		return warnings{}, fmt.Errorf("create the counter of warnings: %w", err)
	}
	return warnings{requests, rate.NewLimiter(rate.Every(warningLogInterval), warningLogBurst)}, nil
}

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
		c.api.warnings.requests.Add(ctx, 1, metric.WithAttributes(attribute.String("http.route", c.Path())))
	}
	if c.api.warnings.log.Allow() {
		c.api.Log.WarnContext(ctx, "part of a request was not understood", slog.String(logging.KeyMethod, c.Request().Method),
			slog.String(logging.KeyRoute, c.Path()), slog.String(logging.KeyReason, text))
	}
}
