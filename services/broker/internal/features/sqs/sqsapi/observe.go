package sqsapi

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	label "go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	semconv "go.opentelemetry.io/otel/semconv/v1.37.0"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/pkg/logging"
	"github.com/queenmq/queen/pkg/store"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
)

// TraceScope names the tracer for Deps.
const TraceScope = "github.com/queenmq/queen/services/broker/internal/sqsapi"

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
	requests metric.Int64Counter
	duration metric.Float64Histogram
	labels   sync.Map // outcome to *labels, because building them costs more than recording
}

type outcome struct {
	action string
	code   sqs.Code
}

type labels struct {
	requests []metric.AddOption
	duration []metric.RecordOption
}

func newMetrics(meter metric.Meter) (*metrics, error) {
	requests, counterErr := meter.Int64Counter("queen.sqs.requests",
		metric.WithDescription("Requests to the SQS API, by action and by ok or the type of their error."))
	duration, histogramErr := meter.Float64Histogram("queen.sqs.request.duration", metric.WithUnit("s"),
		metric.WithDescription("Duration of requests to the SQS API, long polls included."),
		metric.WithExplicitBucketBoundaries(.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30))
	return &metrics{requests: requests, duration: duration}, errors.Join(counterErr, histogramErr)
}

func (m *metrics) labelsOf(o outcome) *labels {
	known, ok := m.labels.Load(o)
	if !ok {
		action := label.String(keyAction, o.action)
		known, _ = m.labels.LoadOrStore(o, &labels{
			requests: []metric.AddOption{metric.WithAttributes(action, label.String(keyCode, string(o.code)))},
			duration: []metric.RecordOption{metric.WithAttributes(action)},
		})
	}
	return known.(*labels)
}

func (x *exchange) record(status int, code sqs.Code, took time.Duration) {
	labels := x.metrics.labelsOf(outcome{x.name, code})
	x.metrics.requests.Add(x.ctx, 1, labels.requests...)
	x.metrics.duration.Record(x.ctx, took.Seconds(), labels.duration...)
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
	case f.senderFault(), rejected, overloaded(err), store.Suspended(err):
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
	if status >= http.StatusInternalServerError {
		span.SetStatus(codes.Error, string(code))
	}
	span.End()
}
