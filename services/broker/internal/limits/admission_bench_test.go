package limits_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

// Every transaction takes a slot, so Acquire must be very cheap.
func BenchmarkAcquire(b *testing.B) {
	g, err := limits.NewAdmission(limits.AdmissionConfig{}, noop.Meter{})
	require.NoError(b, err)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			release, err := g.Acquire(b.Context(), limits.ClassPush)
			if err != nil {
				b.Error(err)
				return
			}
			g.Commit()
			release()
		}
	})
}
