package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// rejectPayload gives a status to the requests that contain the payload.
func rejectPayload(payload string, status int) func([]mockItem) int {
	return func(items []mockItem) int {
		if slices.ContainsFunc(items, func(item mockItem) bool { return string(item.Payload) == payload }) {
			return status
		}
		return 0
	}
}

func TestAFailedMessageStopsItsPartition(t *testing.T) {
	for name, breakBroker := range map[string]func(*pushMock){
		"invalid":       func(m *pushMock) { m.reject = rejectPayload("2", http.StatusBadRequest) },
		"forbidden":     func(m *pushMock) { m.reject = rejectPayload("2", http.StatusForbidden) },
		"full queue":    func(m *pushMock) { m.reject = rejectPayload("2", http.StatusTooManyRequests) },
		"lost response": func(m *pushMock) { m.reject = rejectPayload("2", lostResponse) },
		"failed item":   func(m *pushMock) { m.fails = func(item mockItem) bool { return string(item.Payload) == "2" } },
	} {
		producerTest(t, ProducerConfig{StopPartitionOnFailure: true}, func(t *testing.T, p *Producer, m *pushMock) {
			breakBroker(m)
			var results []PushResult
			var errs []error
			for i := range 5 {
				require.NoError(t, p.Produce(t.Context(), Outgoing{Queue: "q", Payload: i}, func(result PushResult, err error) {
					results, errs = append(results, result), append(errs, err)
				}))
			}
			require.NoError(t, p.Flush(t.Context()))
			require.NoError(t, errors.Join(errs[:2]...), name)
			require.Error(t, errs[2], name)
			require.NotErrorIs(t, errs[2], ErrPartitionStopped, name)
			for _, err := range []error{errs[3], errs[4], p.TryProduce(t.Context(), Outgoing{Queue: "q"}, nil)} {
				require.ErrorIs(t, err, ErrPartitionStopped, name)
				require.False(t, Temporary(err), name)
			}
			require.NotContains(t, m.stored["q/Default"], "3", name)
			require.NoError(t, errorOf(p.Send(t.Context(), Outgoing{Queue: "q", Partition: "other"})))

			m.reject, m.fails = nil, nil
			p.ResumePartition("q", "")
			for i := 2; i < 5; i++ {
				require.NoError(t, errorOf(p.Send(t.Context(), Outgoing{Queue: "q", TransactionID: results[i].TransactionID, Payload: i})))
			}
			require.Equal(t, []string{"0", "1", "2", "3", "4"}, m.stored["q/Default"], name)
		})
	}
}

func TestAMessageThatTheSDKRejectsStopsItsPartition(t *testing.T) {
	for _, bad := range []Outgoing{
		{Payload: make(chan int)}, {Payload: strings.Repeat("x", 1000)}, {TransactionID: "\xff"}, {TransactionID: "unwanted"},
	} {
		producerTest(t, ProducerConfig{StopPartitionOnFailure: true, MaxBufferedBytes: 1000}, func(t *testing.T, p *Producer, m *pushMock) {
			p.client.config.OnSend = func(_ context.Context, message *Outgoing) error {
				if message.Queue = "renamed"; message.TransactionID == "unwanted" {
					return errors.New("not wanted")
				}
				return nil
			}
			produceTo(t, p, "q", "", 0)
			produceTo(t, p, "q", "", 1)
			require.Error(t, p.Produce(t.Context(), bad, nil))
			require.ErrorIs(t, p.Produce(t.Context(), Outgoing{Queue: "q"}, nil), ErrPartitionStopped)
			require.NoError(t, p.Flush(t.Context()))
			require.Equal(t, []string{"0", "1"}, m.stored["renamed/Default"])
		})
	}
}

func TestResumingSendsNoMessageFromBeforeTheFailure(t *testing.T) {
	producerTest(t, ProducerConfig{StopPartitionOnFailure: true}, func(t *testing.T, p *Producer, m *pushMock) {
		m.reject = rejectPayload("0", http.StatusBadRequest)
		require.NoError(t, p.Produce(t.Context(), Outgoing{Queue: "q", Payload: 0}, func(PushResult, error) { p.ResumePartition("q", "") }))
		later := produceTo(t, p, "q", "", 1)
		require.NoError(t, p.Flush(t.Context()))
		require.ErrorIs(t, *later, ErrPartitionStopped)
		require.Empty(t, m.stored)
	})
}

func TestAFullBufferStopsNoPartition(t *testing.T) {
	producerTest(t, ProducerConfig{StopPartitionOnFailure: true, MaxBufferedMessages: 1}, func(t *testing.T, p *Producer, m *pushMock) {
		m.reject = rejectPayload("1", http.StatusBadRequest)
		produceTo(t, p, "q", "", 0)
		require.ErrorIs(t, p.TryProduce(t.Context(), Outgoing{Queue: "q", Payload: 1}, nil), ErrBufferFull)
		produceTo(t, p, "q", "", 1)
		require.ErrorIs(t, p.Produce(t.Context(), Outgoing{Queue: "q", Payload: 2}, nil), ErrPartitionStopped, "it waited for room during the failure")
	})
}

func TestABacklogThatIsSentOneByOneDoesNotTimeOut(t *testing.T) {
	producerTest(t, ProducerConfig{StopPartitionOnFailure: true, DeliveryTimeout: 10 * pushLatency}, func(t *testing.T, p *Producer, m *pushMock) {
		for i := range 1000 {
			require.NoError(t, p.Produce(t.Context(), Outgoing{Queue: "q", Partition: strconv.Itoa(i % 20)}, nil))
		}
		require.NoError(t, p.Flush(t.Context()))
		require.Less(t, len(m.sizes), 500, "partitions share requests")
	})
}

func TestCloseFailsTheMessagesBehindAnUnconfirmedOne(t *testing.T) {
	producerTest(t, ProducerConfig{StopPartitionOnFailure: true}, func(t *testing.T, p *Producer, m *pushMock) {
		m.reject = rejectPayload("0", http.StatusServiceUnavailable)
		first, second := produceTo(t, p, "q", "p", 0), produceTo(t, p, "q", "p", 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Error(t, p.Close(ctx))
		require.ErrorIs(t, *first, ErrProducerClosed)
		require.ErrorIs(t, *second, ErrProducerClosed)
		require.ErrorIs(t, *second, ErrPartitionStopped)
	})
}

func TestTooManyStoppedPartitionsStopTheProducer(t *testing.T) {
	producerTest(t, ProducerConfig{StopPartitionOnFailure: true}, func(t *testing.T, p *Producer, _ *pushMock) {
		stop := func(i int) {
			_ = p.Produce(t.Context(), Outgoing{Queue: "q", Partition: strconv.Itoa(i), TransactionID: "\xff"}, nil)
		}
		for i := range MaxStoppedPartitions {
			stop(i)
		}
		stop(0)
		require.NoError(t, p.Produce(t.Context(), Outgoing{Queue: "q"}, nil))
		stop(MaxStoppedPartitions)
		require.ErrorIs(t, p.Produce(t.Context(), Outgoing{Queue: "q"}, nil), ErrPartitionStopped)
	})
}
