package httpapi_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/propagation"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// tracing lists the tracing configurations to compare.
var tracing = []struct {
	name    string
	sampler sdktrace.Sampler // nil disables tracing
}{
	{"untraced", nil},
	{"unsampled", sdktrace.ParentBased(sdktrace.TraceIDRatioBased(0))},
	{"sampled", sdktrace.AlwaysSample()},
}

// BenchmarkTracing reports the relative cost of tracing for a push to an API with a fake engine,
// with and without a network connection.
func BenchmarkTracing(b *testing.B) {
	for name, send := range map[string]func(*bundle) func(){"http": overHTTP, "handler": withoutNetwork} {
		b.Run(name, func(b *testing.B) { compareTracing(b, send) })
	}
}

func compareTracing(b *testing.B, sender func(*bundle) func()) {
	requests := make([]func(), len(tracing))
	for i, way := range tracing {
		requests[i] = sender(apiWithSampler(b, way.sampler))
	}
	took := make([][]time.Duration, len(tracing))
	for b.Loop() {
		// Alternate between the variants, so that background load affects them equally.
		for i, send := range requests {
			began := time.Now()
			send()
			took[i] = append(took[i], time.Since(began))
		}
	}
	untraced := median(took[0])
	for i, way := range tracing {
		m := median(took[i])
		b.ReportMetric(float64(m.Nanoseconds()), "ns/"+way.name)
		b.ReportMetric(float64(m)/float64(untraced), "x/"+way.name)
	}
}

func median(took []time.Duration) time.Duration {
	slices.Sort(took)
	return took[len(took)/2]
}

// apiWithSampler builds an API that traces requests with the given sampler.
func apiWithSampler(b *testing.B, sampler sdktrace.Sampler) *bundle {
	return setup(b, func(d *parts) {
		d.Tracers, d.Propagator = nil, propagation.TraceContext{}
		if sampler != nil {
			d.Tracers = provider(b, sampler)
		}
	})
}

const oneMessage = `{"items":[{"queue":"q","partition":"p","payload":{"a":1}}]}`

func overHTTP(b *bundle) func() {
	return func() {
		res, _ := b.call(http.MethodPost, "/api/v1/push", oneMessage)
		require.Equal(b.t, http.StatusCreated, res.StatusCode)
	}
}

func withoutNetwork(b *bundle) func() {
	return func() {
		req := httptest.NewRequestWithContext(b.t.Context(), http.MethodPost, "/api/v1/push", strings.NewReader(oneMessage))
		res := httptest.NewRecorder()
		b.api.ServeHTTP(res, req)
		require.Equal(b.t, http.StatusCreated, res.Code)
	}
}

func provider(t testing.TB, sampler sdktrace.Sampler, opts ...sdktrace.TracerProviderOption) trace.TracerProvider {
	p := sdktrace.NewTracerProvider(append(opts, sdktrace.WithSampler(sampler))...)
	t.Cleanup(func() { require.NoError(t, p.Shutdown(context.WithoutCancel(t.Context()))) })
	return p
}
