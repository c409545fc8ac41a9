package produce_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"

	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/broker/internal/produce"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/testing/telemetrytest"
)

func TestAFlushIsLinkedWithItsRequests(t *testing.T) {
	t.Parallel()
	r, rec := newRig(t, true, produce.BundleMaxDefault, limits.AdmissionConfig{}), telemetrytest.New(t)
	pushAs := func(ctx context.Context, parts ...produce.Part) {
		r.pending.Go(func() { r.fuser.Push(ctx, parts) })
	}
	pushAs(context.Background(), part("a", "1"))
	first := r.next()
	one, a := rec.Request("one")
	pushAs(one, part("a", "2", "x"))
	r.accumulated(2)
	pushAs(context.Background(), part("a", "3"))
	r.accumulated(3) // not recorded
	two, b := rec.Request("two")
	pushAs(two, part("a", "4"))
	r.accumulated(4)
	first.commit()
	r.next().commit()
	r.pending.Wait()

	require.Eventually(t, func() bool { return len(rec.Ended()) == 1 }, timeout, tick)
	flush := rec.Only("round")
	rec.RequireShared(flush, a, b)
	require.Subset(t, flush.Attributes(), []attribute.KeyValue{attribute.Int("queen.lanes", 1), attribute.Int("queen.messages", 4)})
}

func TestAFailedFlushMarksItsSpan(t *testing.T) {
	t.Parallel()
	r, rec := newRig(t, false, produce.BundleMaxDefault, limits.AdmissionConfig{}), telemetrytest.New(t)
	r.db.reject = func([]store.PushSegment, store.LockWait) error { return errRigRejected }
	ctx, _ := rec.Request("one")
	r.fuser.Push(ctx, []produce.Part{part("a", "1")})
	require.Eventually(t, func() bool { return len(rec.Ended()) == 1 }, timeout, tick)
	require.Equal(t, codes.Error, rec.Only("round").Status().Code)
}
