package produce_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// nullStore accepts everything at once.
type nullStore struct{}

func (nullStore) PushBundle(_ context.Context, segments []store.PushSegment, _ store.LockWait) ([]store.PushVerdict, error) {
	results := make([]store.PushVerdict, len(segments))
	for i := range results {
		results[i].Status = store.PushQueued
	}
	return results, nil
}

func (nullStore) SegmentAt(context.Context, uuid.UUID, int64) (store.Segment, bool, error) {
	return store.Segment{}, false, nil
}

func (s nullStore) QueueSettings(context.Context, uuid.UUID, string) (queues.Stored, bool, error) {
	return queues.Stored{}, false, nil
}

func BenchmarkPush(b *testing.B) {
	const messages = 100
	for _, partitions := range []int{1, 64} {
		for _, ids := range []string{"generatedIDs", "given"} {
			b.Run(fmt.Sprintf("partitions=%d/ids=%s", partitions, ids), func(b *testing.B) {
				s := setupWith(b, config.Engine{}, noop.Meter{}, nullStore{}, time.Minute)
				rng := rand.New(rand.NewPCG(1, 2))
				items := make([]wire.PushItem, messages)
				for i := range items {
					payload := []byte(`{"data":"`)
					for len(payload) < 254 {
						payload = append(payload, 'a'+byte(rng.IntN(26)))
					}
					items[i] = item("orders.eu", fmt.Sprint("account-", i%partitions), "", string(payload)+`"}`)
					if ids == "given" {
						items[i].TransactionID = uuid.NewString()
					}
				}
				b.ReportAllocs()
				for b.Loop() {
					s.woken = s.woken[:0]
					rs, err := s.svc.Push(b.Context(), tenant, "", items)
					require.NoError(b, err)
					require.Equal(b, wire.StatusQueued, rs[messages-1].Status)
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/messages, "ns/msg")
			})
		}
	}
}
