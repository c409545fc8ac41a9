package webhooks

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/limits"
)

// filledShare takes messages of one size until there is no room, as a webhook does whose endpoint hangs.
func filledShare(m *memory, size int64) *share {
	s := new(m.share())
	for s.tryGrow(s.hold.Bytes() + size) {
		s.set(s.hold.Bytes())
	}
	return s
}

func TestHangingWebhooksLeaveMemoryToClientsAndToEachOther(t *testing.T) {
	t.Parallel()
	responses := limits.NewBudget(208 << 20)
	m := newMemory(responses)
	shares := []*share{filledShare(m, requestBytes)}
	require.GreaterOrEqual(t, responses.Used(), int64(maxConcurrency*requestBytes), "the default budget allows the highest concurrency")
	require.Less(t, responses.Used(), responses.Size()*3/10)
	for range 100 {
		s := filledShare(m, requestBytes)
		require.Positive(t, s.hold.Bytes())
		shares = append(shares, s)
	}
	for range 1000 {
		shares = append(shares, filledShare(m, requestBytes))
	}
	require.Less(t, responses.Used(), responses.Size()*6/10)
	for _, s := range shares {
		s.set(0)
	}
	require.Zero(t, responses.Used())
}

func TestMessagesBeyondTheMemoryOfWebhooksAreSentOneAtATime(t *testing.T) {
	t.Parallel()
	m := newMemory(limits.NewBudget(64 << 20))
	first := filledShare(m, 40<<20)
	require.EqualValues(t, 40<<20, first.hold.Bytes())
	require.Zero(t, filledShare(m, 40<<20).hold.Bytes())
	require.Positive(t, filledShare(m, requestBytes).hold.Bytes())
	first.set(0)
	require.Positive(t, filledShare(m, 40<<20).hold.Bytes())
}
