package telemetry

import (
	"bytes"
	"log/slog"
	"net/http"
	"strconv"

	"github.com/prometheus/common/expfmt"

	"github.com/queenmq/queen/services/internal/logging"
)

// contentType is exactly the value that the original Queen sends. The standard handler would add
// parameters.
const contentType = "text/plain; version=0.0.4; charset=utf-8"

// Handler serves the metrics as text. If a collector fails, only its own families are missing.
func (t *Telemetry) Handler(log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		families, err := t.Registry.Gather()
		if err != nil {
			log.WarnContext(r.Context(), "metrics are incomplete", logging.Err(err))
		}
		var body bytes.Buffer
		enc := expfmt.NewEncoder(&body, expfmt.NewFormat(expfmt.TypeTextPlain))
		for _, family := range t.idle.complete(families) {
			if err := enc.Encode(family); err != nil {
				log.WarnContext(r.Context(), "metrics are incomplete", logging.Err(err))
			}
		}
		header := w.Header()
		header.Set("Content-Type", contentType)
		header.Set("Cache-Control", "no-cache")
		header.Set("Content-Length", strconv.Itoa(body.Len()))
		_, _ = w.Write(body.Bytes())
	})
}
