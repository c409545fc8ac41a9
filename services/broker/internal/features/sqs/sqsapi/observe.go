package sqsapi

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/broker/internal/httpapi"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/sqlcall"
)

// traceScope names the tracer. Spans show it, so it stays as it was released.
const traceScope = "github.com/queenmq/queen/services/broker/internal/sqsapi"

const (
	// unknownAction stands for any name that is not in the table, so that clients cannot create label values.
	unknownAction          = "unknown"
	codeOK        sqs.Code = "ok"

	keyAction    = "action"
	keyCode      = "code"
	keyRequestID = "request_id"

	// outageLogInterval limits logging during an outage, when every request fails in the same way.
	outageLogInterval = time.Second
)

type metrics struct {
	requests meters.Counter
	duration meters.Histogram[float64]
	series   sync.Map // outcome to *metrics with its labels, because building them costs more than recording
}

type outcome struct {
	action string
	code   sqs.Code
}

func newMetrics(meter metric.Meter) *metrics {
	return &metrics{
		requests: meters.NewCounter(meter, "queen.sqs.requests", "", "Requests to the SQS API, by action and by ok or the type of their error."),
		duration: meters.NewSeconds(meter, "queen.sqs.request.duration", "Duration of requests to the SQS API, long polls included.",
			.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30),
	}
}

func (m *metrics) of(o outcome) *metrics {
	known, ok := m.series.Load(o)
	if !ok {
		known, _ = m.series.LoadOrStore(o, &metrics{
			requests: m.requests.With(keyAction, o.action, keyCode, string(o.code)), duration: m.duration.With(keyAction, o.action),
		})
	}
	return known.(*metrics)
}

func (x *exchange) record(status int, code sqs.Code, took time.Duration) {
	series := x.metrics.of(outcome{x.name, code})
	series.requests.Add(x.ctx, 1)
	series.duration.Record(x.ctx, took.Seconds())
	if x.Log.Enabled(x.ctx, slog.LevelDebug) {
		x.Log.LogAttrs(x.ctx, slog.LevelDebug, "request",
			append(x.describe(status), slog.String(keyCode, string(code)), slog.Duration(logging.KeyElapsed, took))...)
	}
}

// describe leaves out the URL, which may hold a message or a signature.
func (x *exchange) describe(status int) []slog.Attr {
	return []slog.Attr{
		slog.String(logging.KeyAddr, x.r.RemoteAddr), slog.String(keyAction, x.name),
		slog.String(keyRequestID, x.id), slog.Int(logging.KeyStatus, status),
	}
}

// logFailure logs the errors of the broker and the database. Deliberate rejections are only counted.
func (x *exchange) logFailure(f failure, err error) {
	line := func() {
		queue := slog.String(logging.KeyQueue, fmt.Sprintf("%.100s", x.queue)) // it may not have been validated
		x.Log.LogAttrs(x.ctx, slog.LevelError, "request failed", append(x.describe(f.status), queue, logging.Err(err))...)
	}
	switch _, rejected := errors.AsType[*sqs.Error](err); {
	case f.senderFault(), rejected, overloaded(err), sqlcall.Suspended(err):
	case f.code == sqs.ServiceUnavailable:
		x.outage.Do(line)
	default:
		line()
	}
}

// endCall ends the Call, and describes the request for the audit log.
func (x *exchange) endCall(status int) {
	var how []slog.Attr
	if x.call.Audited() {
		how = x.describe(status)
	}
	x.call.End(x.ctx, how...)
}

// startSpan returns nil unless the request is sampled. Its parent is taken from the headers.
func (x *exchange) startSpan() trace.Span {
	if x.Tracer == nil {
		return nil
	}
	ctx, span := x.Tracer.Start(x.Propagator.Extract(x.ctx, propagation.HeaderCarrier(x.r.Header)), "request", trace.WithSpanKind(trace.SpanKindServer))
	if !span.IsRecording() {
		return nil
	}
	x.ctx = ctx
	return span
}

func (x *exchange) endSpan(span trace.Span, status int, code sqs.Code) {
	if span == nil {
		return
	}
	peer, _, _ := net.SplitHostPort(x.r.RemoteAddr)
	span.SetName("SQS." + x.name)
	span.SetAttributes(semconv.RPCSystemKey.String("aws-api"), semconv.RPCService("SQS"), semconv.RPCMethod(x.name), semconv.AWSRequestID(x.id),
		semconv.URLScheme(x.scheme()), semconv.NetworkPeerAddress(peer), semconv.HTTPResponseStatusCode(status))
	if x.action.operation.Valid() {
		span.SetAttributes(semconv.MessagingSystemAWSSQS, semconv.MessagingOperationName(x.name), x.action.operation, httpapi.ServerAddress(x.r))
		if x.queue != "" {
			span.SetAttributes(semconv.MessagingDestinationName(fmt.Sprintf("%.100s", x.queue))) // it may not have been validated
		}
		if x.batch != nil {
			span.SetAttributes(semconv.MessagingBatchMessageCount(*x.batch))
		}
	}
	if code != codeOK {
		span.SetAttributes(semconv.ErrorTypeKey.String(string(code)))
	}
	if status >= http.StatusInternalServerError {
		span.SetStatus(codes.Error, string(code))
	}
	span.End()
}
