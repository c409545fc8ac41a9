package telemetry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	dto "github.com/prometheus/client_model/go"
	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/contrib/propagators/autoprop"
	"go.opentelemetry.io/otel"
	promexporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/exemplar"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/queenmq/queen/services/internal/logging"
)

// Config names the process.
type Config struct {
	Service  string // such as queen-broker
	Version  string
	Instance string // distinguishes the replicas of a service
}

// Telemetry holds the trace and metric providers of a process.
type Telemetry struct {
	Tracers    trace.TracerProvider
	Meters     metric.MeterProvider
	Propagator propagation.TextMapPropagator
	Tracing    bool                 // true if a span exporter is configured
	Registry   *prometheus.Registry // served by Handler
	idle       *histograms
	shutdowns  []func(context.Context) error
}

// New reads the standard OTEL_* variables. If none is set, nothing is exported and spans are
// no-ops. Metrics can always be scraped, because alerts and autoscalers depend on them.
// OTEL_SDK_DISABLED only stops the exporters.
func New(ctx context.Context, cfg Config) (*Telemetry, error) {
	res, err := newResource(ctx, cfg)
	if err != nil {
		return nil, err
	}
	t := &Telemetry{
		Tracers:    noop.NewTracerProvider(),
		Registry:   prometheus.NewRegistry(),
		idle:       &histograms{byName: map[string]*dto.MetricFamily{}},
		Propagator: autoprop.NewTextMapPropagator(), // OTEL_PROPAGATORS, or tracecontext and baggage
	}
	err = errors.Join(t.startTraces(ctx, res), t.startMetrics(ctx, res))
	if err != nil {
		return nil, errors.Join(err, t.Shutdown(ctx))
	}
	return t, nil
}

func newResource(ctx context.Context, cfg Config) (*resource.Resource, error) {
	// Later detectors win, so OTEL_SERVICE_NAME and OTEL_RESOURCE_ATTRIBUTES take precedence.
	res, err := resource.New(ctx,
		resource.WithAttributes(
			semconv.ServiceName(cfg.Service),
			semconv.ServiceVersion(cfg.Version),
			semconv.ServiceInstanceID(cfg.Instance),
		),
		resource.WithTelemetrySDK(),
		resource.WithFromEnv(),
	)
	if err != nil {
		return nil, fmt.Errorf("read telemetry resource: %w", err)
	}
	return res, nil
}

func (t *Telemetry) startTraces(ctx context.Context, res *resource.Resource) error {
	if !exporting("TRACES") {
		return nil
	}
	exporter, err := autoexport.NewSpanExporter(ctx)
	if err != nil {
		return fmt.Errorf("start trace exporter (OTEL_TRACES_EXPORTER=%q): %w", os.Getenv("OTEL_TRACES_EXPORTER"), err)
	}
	if autoexport.IsNoneSpanExporter(exporter) {
		return nil
	}
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter), sdktrace.WithResource(res))
	t.Tracers, t.Tracing = provider, true
	t.shutdowns = append(t.shutdowns, provider.Shutdown)
	return nil
}

func (t *Telemetry) startMetrics(ctx context.Context, res *resource.Resource) error {
	err := errors.Join(
		t.Registry.Register(collectors.NewGoCollector()),
		t.Registry.Register(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{})),
	)
	if err != nil {
		return fmt.Errorf("register runtime metrics: %w", err)
	}
	scraped, err := promexporter.New(promexporter.WithRegisterer(t.Registry), promexporter.WithoutScopeInfo())
	if err != nil {
		return fmt.Errorf("start prometheus exporter: %w", err)
	}
	// Disable the SDK's cardinality limit, which would move arbitrary series into an overflow
	// series. Each instrument bounds its own labels.
	opts := []sdkmetric.Option{sdkmetric.WithResource(res), sdkmetric.WithReader(scraped), sdkmetric.WithCardinalityLimit(0)}
	if !t.Tracing { // exemplars need traces, and looking one up is a third of the cost of counting
		opts = append(opts, sdkmetric.WithExemplarFilter(exemplar.AlwaysOffFilter))
	}
	if exporting("METRICS") {
		pushed, err := autoexport.NewMetricReader(ctx)
		if err != nil {
			return fmt.Errorf("start metric exporter (OTEL_METRICS_EXPORTER=%q): %w", os.Getenv("OTEL_METRICS_EXPORTER"), err)
		}
		if !autoexport.IsNoneMetricReader(pushed) {
			opts = append(opts, sdkmetric.WithReader(pushed))
		}
	}
	provider := sdkmetric.NewMeterProvider(opts...)
	t.Meters = meters{provider, t.idle}
	t.shutdowns = append(t.shutdowns, provider.Shutdown)
	return nil
}

// exporting reports whether the operator has set an exporter or endpoint for the signal. Without
// this check, autoexport would send to localhost by default.
func exporting(signal string) bool {
	if strings.EqualFold(strings.TrimSpace(os.Getenv("OTEL_SDK_DISABLED")), "true") {
		return false
	}
	for _, name := range []string{
		"OTEL_" + signal + "_EXPORTER", "OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_" + signal + "_ENDPOINT",
	} {
		if os.Getenv(name) != "" {
			return true
		}
	}
	return false
}

// Shutdown exports pending data within the deadline of ctx.
func (t *Telemetry) Shutdown(ctx context.Context) error {
	var problems []error
	for _, stop := range t.shutdowns {
		problems = append(problems, stop(ctx))
	}
	t.shutdowns = nil
	if err := errors.Join(problems...); err != nil {
		return fmt.Errorf("flush telemetry: %w", err)
	}
	return nil
}

// LogErrors logs OpenTelemetry's internal errors, such as an unreachable collector. The handler is
// global, so only main should call this.
func LogErrors(log *slog.Logger) {
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		log.Warn("telemetry error", logging.Err(err))
	}))
}
