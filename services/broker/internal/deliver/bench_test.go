package deliver_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/broker/internal/deliver"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
)

// payloads is an Encoder that writes only the payloads.
type payloads struct{}

func (payloads) Append(dst []byte, _ *deliver.Result, m *deliver.Message) []byte {
	return append(dst, m.Data...)
}
func (payloads) Finish(dst []byte, _ *deliver.Result) []byte { return dst }

// BenchmarkPop decodes 1000 messages of 256 bytes, out of segments of several
// sizes, under a lease.
func BenchmarkPop(b *testing.B) {
	for _, size := range []int{1, 10, 100, 1000} {
		b.Run(fmt.Sprintf("segments of %d", size), func(b *testing.B) { benchmarkPop(b, 1000, size) })
	}
}

func benchmarkPop(b *testing.B, messages, size int) {
	s := setup(b, config.Flow{})
	s.forget = true
	c := []store.Popped{s.segments(b, messages, size)}
	req := wildcard(query(false, 0))
	req.Encoder = payloads{}
	b.ReportAllocs()
	for b.Loop() {
		s.store.only(c)
		popped, err := s.svc.Pop(b.Context(), req)
		require.NoError(b, err)
		require.NotNil(b, popped)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(messages), "ns/msg")
}

// segments is a claim of whole segments of 256 byte messages.
func (b *fixture) segments(t testing.TB, messages, size int) store.Popped {
	t.Helper()
	c := store.Popped{Partition: "a", PartitionID: uuid.New(), DeliveryAttempt: 1}
	for base := 0; base < messages; base += size {
		frames := make([]segment.Frame, size)
		for i := range frames {
			payload := strings.Repeat(string(rune('a'+(base+i)%26)), 100) + uuid.NewString() + uuid.NewString() + strings.Repeat("x", 70)
			frames[i] = segment.Frame{MessageID: uuid.Must(uuid.NewV7()), TransactionID: uuid.NewString(), Payload: fmt.Appendf(nil, `{"d":%q}`, payload)}
		}
		blob, _, err := b.packer.Pack(frames)
		require.NoError(t, err)
		c.Segments = append(c.Segments, store.PoppedSegment{
			Base: int64(base), Take: size, Count: size, CreatedAt: "2026-03-01T08:00:00.000123Z", Blob: blob,
		})
	}
	return c
}

// Encoding allocates one buffer and a few objects per partition, but nothing per message. The race
// detector makes pools drop items at random.
func TestEncodingAllocatesNothingForAMessage(t *testing.T) {
	count := func(messages, size int) float64 {
		b := setup(t, config.Flow{})
		b.forget = true
		c := []store.Popped{b.segments(t, messages, size)}
		req := wildcard(query(false, 0))
		req.Encoder = payloads{}
		return testing.AllocsPerRun(20, func() {
			b.store.only(c)
			_, err := b.svc.Pop(t.Context(), req)
			require.NoError(t, err)
		})
	}
	few := count(100, 100)
	require.Less(t, few, 50.0)
	require.Less(t, count(1000, 1000)-few, 100.0)
	require.Less(t, count(1000, 10)-few, 500.0)
}

// only makes c the next claim, and forgets the calls. It allocates nothing after the first time.
func (f *fakeStore) only(c []store.Popped) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.claims, f.calls = append(f.claims[:0], c), f.calls[:0]
}
