package limits_test

import (
	"testing"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/limits"
)

// Every transaction takes a slot, so Acquire must be very cheap.
func BenchmarkAcquire(b *testing.B) {
	g := brokertest.Admission(limits.AdmissionConfig{})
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
