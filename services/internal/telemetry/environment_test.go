package telemetry_test

import (
	"bytes"
	"log/slog"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/internal/config"
	"github.com/queenmq/queen/services/internal/telemetry"
	"github.com/queenmq/queen/services/internal/testing/configtest"
)

// start sets up telemetry as main does, under the given variables. It also returns the warnings.
func start(t *testing.T, pairs ...string) (*telemetry.Telemetry, string) {
	t.Helper()
	configtest.Environment(t, []string{"OTEL_"}, pairs...)
	var out bytes.Buffer
	telemetry.CleanEnvironment().Warn(t.Context(), slog.New(slog.NewTextHandler(&out, nil)))
	require.NoError(t, config.Load(&telemetry.Settings{}))
	return newTelemetry(t), out.String()
}

func requireWarning(t *testing.T, log, variable string, want bool) {
	t.Helper()
	if want {
		require.Contains(t, log, `level=WARN msg="invalid value is ignored" variable=`+variable+" reason=")
	} else {
		require.Empty(t, log)
	}
	require.NotContains(t, log, "sesame")
}

func TestOnlyTrueDisablesTheSDK(t *testing.T) {
	for value, want := range map[string]struct{ tracing, warning bool }{
		"true": {}, "TRUE": {}, "True\r": {},
		"": {tracing: true}, "False": {tracing: true},
		"1": {true, true}, "yes": {true, true}, "maybe": {true, true},
	} {
		tel, log := start(t, "OTEL_TRACES_EXPORTER", "console", "OTEL_SDK_DISABLED", value)
		require.Equal(t, want.tracing, tel.Tracing, value)
		requireWarning(t, log, "OTEL_SDK_DISABLED", want.warning)

		counter, err := tel.Meters.Meter("m").Int64Counter("queen.things")
		require.NoError(t, err)
		counter.Add(t.Context(), 3)
		require.Contains(t, scrape(t, tel).Body.String(), "\nqueen_things_total 3\n", "scraping works in every case")
	}
}

func TestPropagatorsAreChosenByName(t *testing.T) {
	usual := []string{"traceparent", "tracestate", "baggage"}
	for value, want := range map[string]struct {
		headers []string
		warning bool
	}{
		"":                           {headers: usual},
		"none":                       {},
		"Baggage, JAEGER,baggage,\r": {headers: []string{"baggage", "uber-trace-id"}},
		"xray":                       {headers: []string{"X-Amzn-Trace-Id"}},
		"pigeon,baggage":             {[]string{"baggage"}, true},
		"pigeon":                     {usual, true},
	} {
		tel, log := start(t, "OTEL_PROPAGATORS", value)
		require.ElementsMatch(t, want.headers, tel.Propagator.Fields(), value)
		requireWarning(t, log, "OTEL_PROPAGATORS", want.warning)
	}
}

func TestMalformedResourceAttributesAreDiscardedAsAWhole(t *testing.T) {
	tel, log := start(t, "OTEL_RESOURCE_ATTRIBUTES", "team=a%2Cb, zone = c\r")
	require.Regexp(t, `target_info\{.*team="a,b".*zone="c"`, scrape(t, tel).Body.String())
	require.Empty(t, log)

	for _, value := range []string{"team=a,sesame", "team=a,=b", "team=a,,zone=c", "team=a,load=100%", "team=a,zone=%ff"} {
		tel, log := start(t, "OTEL_RESOURCE_ATTRIBUTES", value, "OTEL_SERVICE_NAME", "mine")
		body := scrape(t, tel).Body.String()
		require.NotContains(t, body, "team=", value)
		require.Contains(t, body, `service_name="mine"`, value)
		requireWarning(t, log, "OTEL_RESOURCE_ATTRIBUTES", true)
	}
}

func TestInvalidValuesDoNotFailStartup(t *testing.T) {
	for _, tc := range []struct {
		variable, value, kept string
		warning               bool
	}{
		{"OTEL_TRACES_EXPORTER", "OTLP\r", "otlp", false},
		{"OTEL_TRACES_EXPORTER", "pigeon", "", true},
		{"OTEL_TRACES_EXPORTER", "console,otlp", "console", true},
		{"OTEL_METRICS_EXPORTER", "pigeon", "", true},
		{"OTEL_METRICS_PRODUCERS", "pigeon", "", true},
		{"OTEL_TRACES_SAMPLER", "jaeger_remote", "", true},
		{"OTEL_TRACES_SAMPLER_ARG", "1", "1", false},
		{"OTEL_TRACES_SAMPLER_ARG", "1.5", "", true},
		{"OTEL_TRACES_SAMPLER_ARG", "NaN", "", true},
		{"OTEL_BSP_MAX_QUEUE_SIZE", "1", "1", false},
		{"OTEL_BSP_MAX_QUEUE_SIZE", "0", "", true},
		{"OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "-1", "", true},
		{"OTEL_SPAN_LINK_COUNT_LIMIT", "many", "", true},
		{"OTEL_EXPORTER_OTLP_PROTOCOL", "HTTP/Protobuf", "http/protobuf", false},
		{"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "http/json", "", true},
		{"OTEL_EXPORTER_OTLP_TIMEOUT", "10s", "", true},
		{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://me:sesame%zz@127.0.0.1", "", true},
		{"OTEL_EXPORTER_OTLP_HEADERS", "a=b,Bearer sesame", "a=b", true},
	} {
		// No span is ever recorded, so the exporter sends nothing.
		_, log := start(t, "OTEL_TRACES_EXPORTER", "otlp", tc.variable, tc.value)
		require.Equal(t, tc.kept, os.Getenv(tc.variable), tc)
		requireWarning(t, log, tc.variable, tc.warning)
	}
}
