package deliver

import (
	"context"
	"fmt"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/queenmq/queen/services/broker/internal/brokertest"
	"github.com/queenmq/queen/services/broker/internal/limits"
	"github.com/queenmq/queen/services/internal/segment"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// fixedStore returns the same segments for every fetch.
type fixedStore struct {
	FetchStore
	fetched []store.Fetched
}

func (s fixedStore) Fetch(context.Context, uuid.UUID, []store.FetchEntry, store.FetchLimits) ([]store.Fetched, int64, error) {
	return s.fetched, 0, nil
}

// asText writes each entry as a line.
type asText struct{}

func (asText) Append(dst []byte, _ bool, m *wire.FetchRecord) []byte {
	return fmt.Appendf(dst, "%d:%s=%s ", m.Offset, m.TransactionID, m.Payload)
}

func (asText) Finish(dst []byte, r *FetchResult) []byte {
	for _, e := range r.Entries {
		dst = append(append(dst, e.Records...), '\n')
	}
	return dst
}

func TestResultHoldsEachEntrysShareUntilRelease(t *testing.T) {
	t.Parallel()
	packer, err := segment.NewPacker(3)
	require.NoError(t, err)
	var stored fixedStore
	for i, share := range []int64{1 << 10, 1} {
		blob, _, err := packer.Pack([]segment.Frame{
			{TransactionID: fmt.Sprint("a", i), Payload: fmt.Append(nil, 10+i)}, {TransactionID: fmt.Sprint("b", i), Payload: fmt.Append(nil, 20+i)},
		})
		require.NoError(t, err)
		stored.fetched = append(stored.fetched, store.Fetched{State: store.FetchReady, Share: share, Segments: []store.FetchedSegment{{End: 1, Blob: blob}}})
	}
	reader, err := segment.NewReader(0)
	require.NoError(t, err)
	gate := brokertest.Admission(limits.AdmissionConfig{Slots: 2})
	memory := limits.NewBudget(1 << 20)
	s := NewFetcher(FetchDeps{Store: stored, Reader: reader, Admission: gate, Replies: NewBufferPool(memory), Maintenance: func() bool { return false }, Meter: noop.Meter{}})

	r, err := s.Fetch(t.Context(), uuid.Nil, wire.Fetch{Entries: make([]wire.FetchEntry, 2)}, asText{})
	require.NoError(t, err)
	clear(s.Replies.Get(leastFetchResponse)[:leastFetchResponse]) // another request reuses the buffer that the fetch has returned
	require.Equal(t, "0:a0=10 1:b0=20 \n0:a1=11 \n", string(r.Buffer.Bytes))
	require.Positive(t, memory.Used())
	r.Release()
	require.Zero(t, memory.Used())
}
