package dbcall_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/queenmq/queen/services/broker/internal/dbcall"
	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
)

// unrecorded returns the context of a request that was not sampled.
func unrecorded() context.Context {
	return trace.ContextWithSpanContext(context.Background(), trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2},
	}))
}

func TestASharedSpanIsLinkedWithItsRequests(t *testing.T) {
	t.Parallel()
	r := telemetrytest.New(t)
	var set dbcall.SpanSet
	set.Add(dbcall.RecordedSpan(unrecorded()))
	set.Add(nil)
	one, a := r.Request("a")
	_, b := r.Request("b")
	for range 2 {
		set.Add(dbcall.RecordedSpan(one))
		set.Add(b)
	}
	set.Add(trace.SpanFromContext(unrecorded()))

	ctx, shared := set.Start(unrecorded(), "flush")
	require.Equal(t, shared, trace.SpanFromContext(ctx))
	shared.End()
	r.RequireShared(r.Only("flush"), a, b)
	require.Contains(t, r.Only("flush").Attributes(), dbcall.RequestsKey.Int(2))
}

func TestWithoutARecordedRequestThereIsNoSpan(t *testing.T) {
	t.Parallel()
	r := telemetrytest.New(t)
	unrelated, _ := r.Request("unrelated request")
	for name, ctx := range map[string]context.Context{
		"no tracer": context.Background(), "not sampled": unrecorded(), "of another request": unrelated,
	} {
		var none dbcall.SpanSet
		ctx, span := none.Start(ctx, "flush")
		require.False(t, span.IsRecording(), name)
		require.False(t, trace.SpanFromContext(ctx).IsRecording(), name)
		dbcall.FailSpan(ctx, errors.New("boom"))
		span.End()
	}
	require.Empty(t, r.Ended())
}

func TestUnsampledRequestsDoNotAllocate(t *testing.T) {
	ctx := unrecorded()
	require.Zero(t, testing.AllocsPerRun(100, func() {
		var set dbcall.SpanSet
		set.Add(dbcall.RecordedSpan(ctx))
		_, span := set.Start(ctx, "flush")
		span.End()
	}))
}

func TestFailSpanSetsErrorStatus(t *testing.T) {
	t.Parallel()
	r := telemetrytest.New(t)
	ctx, span := r.Request("a")
	dbcall.FailSpan(ctx, nil)
	dbcall.FailSpan(ctx, errors.New("boom"))
	span.End()
	require.Equal(t, codes.Error, r.Only("a").Status().Code)
	require.Equal(t, "boom", r.Only("a").Status().Description)
}
