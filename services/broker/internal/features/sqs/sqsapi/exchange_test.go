package sqsapi

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/entry"
	"github.com/queenmq/queen/services/broker/internal/features/sqs"
	"github.com/queenmq/queen/services/broker/internal/httpapi/fastpath"
	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
)

func TestADisconnectCancelsAWaitingReceive(t *testing.T) {
	t.Parallel()
	for _, fast := range []bool{false, true} {
		f := setup(t, func(cfg *Config, _ *Deps) { cfg.FastPath = fast })
		waiting, proceed := make(chan context.Context), make(chan struct{})
		defer close(proceed)
		f.engine.during = func(ctx context.Context, _ *entry.Call) error {
			waiting <- ctx
			<-proceed
			return nil
		}
		f.listen()
		conn, err := net.Dial("tcp", f.Server.Addr())
		require.NoError(t, err)
		begin := func() context.Context {
			require.NoError(t, jsonRequest("ReceiveMessage", `{"QueueUrl":"q"}`).Write(conn))
			return <-waiting
		}
		for range fastpath.Streak + 2 {
			require.NoError(t, begin().Err())
			proceed <- struct{}{}
			res, err := http.ReadResponse(bufio.NewReader(conn), nil)
			require.NoError(t, err)
			require.NoError(t, res.Body.Close())
		}
		ctx := begin()
		require.Equal(t, fast, f.Server.FastConnections() == 1)
		require.Zero(t, f.heldBytes(), "a waiting receive holds no budget")
		require.NoError(t, conn.Close())
		require.Eventually(t, func() bool { return ctx.Err() != nil }, time.Minute, time.Millisecond)
	}
}

func TestOnlyAReceiveEndsWithItsClient(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.engine.during = func(ctx context.Context, _ *entry.Call) error { return ctx.Err() }
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	require.Equal(t, "200", f.do(getRequest("/q?Action=DeleteMessage").WithContext(gone)).outcome())
	require.Equal(t, "400 RequestAbortedException", f.do(getRequest("/q?Action=ReceiveMessage").WithContext(gone)).outcome())
}

func TestASlowBodyEndsItsConnection(t *testing.T) {
	t.Parallel()
	f := setup(t)
	f.bodies.Timeout = time.Millisecond
	f.listen()
	conn, err := net.Dial("tcp", f.Server.Addr())
	require.NoError(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nAction=")
	require.NoError(t, err)
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	require.Equal(t, http.StatusRequestTimeout, res.StatusCode)
	require.True(t, res.Close)
}

// observedWriter calls onWrite instead of sending a body.
type observedWriter struct {
	http.ResponseWriter
	onWrite func()
}

func (w observedWriter) Write(p []byte) (int, error) {
	w.onWrite()
	return len(p), nil
}

func TestMessagesAreChargedToTheBudgets(t *testing.T) {
	t.Parallel()
	f := setup(t)
	const size = 100_000
	var held int64
	f.engine.received = []sqs.Received{{Body: strings.Repeat("<", size)}}
	f.ServeHTTP(observedWriter{httptest.NewRecorder(), func() { held = f.heldBytes() }}, getRequest("/q?Action=ReceiveMessage"))
	require.Greater(t, held, int64(len("&lt;")*size))

	f.engine.during = func(context.Context, *entry.Call) error {
		held = f.heldBytes()
		return nil
	}
	f.do(jsonRequest("SendMessage", `{"QueueUrl":"q","MessageBody":"`+strings.Repeat("a", size)+`"}`))
	require.InEpsilon(t, 3*size, held, 0.01)
}

func TestARequestContinuesTheTraceOfItsClient(t *testing.T) {
	t.Parallel()
	spans := telemetrytest.New(t)
	ctx, client := spans.Request("client")
	f := setup(t, func(_ *Config, deps *Deps) {
		deps.Tracer, deps.Propagator = client.TracerProvider().Tracer(traceScope), propagation.TraceContext{}
	})
	var inEngine trace.SpanContext
	f.engine.during = func(ctx context.Context, _ *entry.Call) error {
		inEngine = trace.SpanContextFromContext(ctx)
		return errors.New("broken")
	}
	r := getRequest("/?Action=ListQueues")
	f.Propagator.Inject(ctx, propagation.HeaderCarrier(r.Header))
	f.do(r)
	span := spans.Only("SQS.ListQueues")
	require.Equal(t, client.SpanContext().SpanID(), span.Parent().SpanID())
	require.Equal(t, span.SpanContext(), inEngine)
	require.Equal(t, codes.Error, span.Status().Code)
}

func BenchmarkJSONRequest(b *testing.B) {
	text := strings.Repeat("a", 256)
	for action, member := range map[string]string{
		"SendMessage": `"MessageBody":"` + text + `"`, "ReceiveMessage": `"WaitTimeSeconds":20`, "DeleteMessage": `"ReceiptHandle":"h"`,
	} {
		b.Run(action, func(b *testing.B) {
			f := setup(b, func(_ *Config, deps *Deps) {
				deps.Log, deps.Meter = slog.New(slog.DiscardHandler), sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader())).Meter("")
			})
			f.engine.received = []sqs.Received{{Body: text}}
			body := `{"QueueUrl":"` + account + `q",` + member + "}"
			w, r := observedWriter{httptest.NewRecorder(), func() {}}, jsonRequest(action, body)
			b.ReportAllocs()
			for b.Loop() {
				r.Body = io.NopCloser(strings.NewReader(body))
				f.ServeHTTP(w, r)
			}
		})
	}
}
