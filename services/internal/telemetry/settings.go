package telemetry

import (
	"fmt"
	"net/url"
)

// Settings are the standard OpenTelemetry variables that control export and sampling. The SDK reads
// these and others directly, so this struct only serves to log them. CleanEnvironment has already
// removed invalid values.
type Settings struct {
	Disabled bool `envconfig:"OTEL_SDK_DISABLED" default:"false"`
	// TracesExporter and MetricsExporter are otlp, console or none. If they are unset, setting an
	// endpoint enables otlp.
	TracesExporter  string   `envconfig:"OTEL_TRACES_EXPORTER"`
	MetricsExporter string   `envconfig:"OTEL_METRICS_EXPORTER"`
	Endpoint        Endpoint `envconfig:"OTEL_EXPORTER_OTLP_ENDPOINT"`
	// Propagators selects the headers that carry a caller's trace context. The default is
	// tracecontext and baggage.
	Propagators string `envconfig:"OTEL_PROPAGATORS"`
	// Sampler decides which traces are recorded. The parentbased samplers follow the caller's
	// decision if there is one.
	Sampler string `envconfig:"OTEL_TRACES_SAMPLER" default:"parentbased_always_on" allowed:"always_on,always_off,traceidratio,parentbased_always_on,parentbased_always_off,parentbased_traceidratio"`
	// Ratio is the fraction of traces that a traceidratio sampler records.
	Ratio float64 `envconfig:"OTEL_TRACES_SAMPLER_ARG" default:"1"`
}

// Validate checks the ratio.
func (s Settings) Validate() error {
	if s.Ratio >= 0 && s.Ratio <= 1 {
		return nil
	}
	return fmt.Errorf("OTEL_TRACES_SAMPLER_ARG=%q: a number between 0 and 1 is allowed", fmt.Sprint(s.Ratio))
}

// Endpoint is an address that may hold a password.
type Endpoint string

// String returns the address with the password masked.
func (e Endpoint) String() string {
	u, err := url.Parse(string(e))
	if err != nil {
		return "<unreadable>"
	}
	return u.Redacted()
}
