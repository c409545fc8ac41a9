package client

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// settledSize returns the size of ranges after many of them, in which every failEvery-th message fails.
func settledSize(s *rangeSizer, each time.Duration, failEvery int) int {
	handled := 0
	for range 500 {
		size, left := s.size(500, false, false), failEvery-handled%failEvery
		begun := min(size, left)
		if handled += begun; begun == left {
			s.note(begun-1, true, time.Duration(begun)*each)
		} else {
			s.note(begun, false, time.Duration(begun)*each)
		}
	}
	return s.size(500, false, false)
}

func TestRangesFollowTheirHandlers(t *testing.T) {
	t.Parallel()
	const never = 1 << 30
	require.Equal(t, 500, settledSize(&rangeSizer{}, 0, never))
	require.InDelta(t, 20, settledSize(&rangeSizer{}, 2*time.Millisecond, never), 1)
	require.Equal(t, 1, settledSize(&rangeSizer{}, 200*time.Millisecond, never))
	require.InDelta(t, 14, settledSize(&rangeSizer{}, 0, 50), 4)
}

func TestRangesHaveOneMessageAfterASlowOneAndUnderALimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s rangeSizer
		settledSize(&s, 0, 1<<30)
		require.Equal(t, 1, s.size(500, false, true))
		s.startOver()
		require.Equal(t, 1, settledSize(&s, 0, 1<<30))
		time.Sleep(singleRangesFor)
		require.Greater(t, s.size(500, false, false), 1)
	})
}

func TestProducerRetriesAnUnorderedMessageAlone(t *testing.T) {
	producerTest(t, ProducerConfig{StopPartitionOnFailure: true, MaxRequests: 1}, func(t *testing.T, p *Producer, m *pushMock) {
		m.fails = func(item mockItem) bool { return string(item.Payload) == "0" }
		var failure error
		require.NoError(t, p.Produce(t.Context(), Outgoing{Queue: "q", Unordered: true, Payload: 0}, func(_ PushResult, err error) { failure = err }))
		began := time.Now()
		_, err := p.Send(t.Context(), Outgoing{Queue: "q", Unordered: true, Payload: 1})
		require.NoError(t, err)
		require.Less(t, time.Since(began), time.Second)

		require.NoError(t, p.Flush(t.Context()))
		require.ErrorIs(t, failure, ErrDeliveryTimeout)
		_, err = p.Send(t.Context(), Outgoing{Queue: "q", Payload: 2})
		require.NoError(t, err)
	})
}

func TestCycleRejectsUnorderedSource(t *testing.T) {
	t.Parallel()
	err := Cycle{Source: []*Message{{Unordered: true}}}.addAck(map[string]any{})
	require.ErrorIs(t, err, ErrInvalid)
	require.ErrorContains(t, err, "must be ordered messages")
}
