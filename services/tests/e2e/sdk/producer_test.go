package sdk

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestProducerLosesNothingWhenTheBrokerAndTheDatabaseRestart(t *testing.T) {
	t.Parallel()
	s := harness.StartSetup(t, harness.Setup{Brokers: 1, Server: true})
	p, err := connect(t, s.Broker).NewProducer(client.ProducerConfig{MaxBufferedMessages: 64})
	require.NoError(t, err)

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	want := make([][]string, 8)
	var senders sync.WaitGroup
	for partition := range want {
		senders.Go(func() {
			for i := 0; p.Produce(ctx, client.Outgoing{Queue: "q", Partition: strconv.Itoa(partition), Payload: i}, nil) == nil; i++ {
				want[partition] = append(want[partition], strconv.Itoa(i))
			}
		})
	}
	awaitTraffic := func() {
		for range 5 {
			_, err := p.Send(ctx, client.Outgoing{Queue: "probe"})
			require.NoError(t, err)
		}
	}
	awaitTraffic()
	s.Kill()
	s.Restart(t)
	awaitTraffic()
	require.NoError(t, s.Server.Restart(t.Context(), "immediate"))
	awaitTraffic()
	stop()
	senders.Wait()
	require.NoError(t, p.Close(t.Context()))

	for partition := range want {
		var got []string
		harness.Eventually(t, time.Minute, "all messages are delivered", func() bool {
			path := harness.PopPartitionPath("q", strconv.Itoa(partition), "batch=10000&autoAck=true")
			if popped, err := s.TryPop(t.Context(), path); err == nil {
				got = append(got, popped.Payloads()...)
			}
			return len(got) >= len(want[partition])
		})
		require.Equal(t, want[partition], got)
	}
}

func TestProducerIsolatesWhatTheBrokerRejects(t *testing.T) {
	t.Parallel()
	b, open, full := harness.Shared(t), t.Name()+"-open", t.Name()+"-full"
	c := connect(t, b)
	b.Configure(t, full, `{"maxSize":1}`)
	once := connect(t, b, func(config *client.Config) { config.MaxAttempts = 1 })
	harness.Eventually(t, time.Minute, "the queue is full", func() bool {
		_, err := once.Push(t.Context(), client.Outgoing{Queue: full})
		return err != nil
	})
	p, err := c.NewProducer(client.ProducerConfig{MaxRequests: 1})
	require.NoError(t, err)

	require.NoError(t, p.Produce(t.Context(), client.Outgoing{Queue: full}, nil))
	bad := client.Outgoing{Queue: open, Payload: 1, Headers: map[string]string{"": "no name"}}
	require.NoError(t, p.Produce(t.Context(), bad, func(_ client.PushResult, err error) { assert.ErrorIs(t, err, client.ErrInvalid) }))
	result, err := p.Send(t.Context(), client.Outgoing{Queue: open, Payload: 2})
	require.NoError(t, err)
	require.Equal(t, client.Queued, result.Status)
	require.Equal(t, []string{"2"}, b.Pop(t, open, "batch=10&wait=true").Payloads())

	b.Configure(t, full, `{"maxSize":0}`)
	require.NoError(t, p.Close(t.Context()))
}

func TestProducerLeavesNoGapBehindARejectedMessage(t *testing.T) {
	t.Parallel()
	b, ctx := harness.Shared(t), t.Context()
	p, err := connect(t, b).NewProducer(client.ProducerConfig{StopPartitionOnFailure: true})
	require.NoError(t, err)
	numbered := func(n int) client.Outgoing { return client.Outgoing{Queue: t.Name(), Payload: n} }
	bad := numbered(1)
	bad.Headers = map[string]string{"": "no name"}

	require.NoError(t, p.Produce(ctx, numbered(0), nil))
	require.NoError(t, p.Produce(ctx, bad, nil))
	_, err = p.Send(ctx, numbered(2))
	require.ErrorIs(t, err, client.ErrPartitionStopped)
	require.ErrorIs(t, p.Flush(ctx), client.ErrInvalid)

	p.ResumePartition(t.Name(), "")
	require.NoError(t, p.Produce(ctx, numbered(1), nil))
	require.NoError(t, p.Produce(ctx, numbered(2), nil))
	require.NoError(t, p.Close(ctx))
	require.Equal(t, []string{"0", "1", "2"}, b.Pop(t, t.Name(), "batch=10&wait=true").Payloads())
}
