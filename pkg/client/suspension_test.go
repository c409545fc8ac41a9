package client_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

// suspendedBroker rejects every request between two times, and otherwise passes it on.
type suspendedBroker struct {
	next     http.RoundTripper
	from, to time.Time
}

func (b suspendedBroker) RoundTrip(r *http.Request) (*http.Response, error) {
	if now := time.Now(); now.Before(b.from) || now.After(b.to) {
		return b.next.RoundTrip(r)
	}
	code := "tenant_suspended"
	if time.Until(b.to) < 15*time.Second { // the route has changed, but the new cell's brokers are not ready
		code = "cell_unavailable"
	}
	return &http.Response{
		StatusCode: http.StatusServiceUnavailable, Header: http.Header{"Retry-After": {"1"}},
		Body: io.NopCloser(strings.NewReader(`{"error":"unavailable","code":"` + code + `"}`)),
	}, nil
}

// suspendedClient returns a client with default settings, whose tenant is suspended after a delay.
func suspendedClient(delay, length time.Duration) (*client.Client, *scriptedBroker) {
	b := &scriptedBroker{partitions: 1, each: 1, counts: map[string]int{}, override: always("push", http.StatusCreated, `[{"status":"queued"}]`)}
	from := time.Now().Add(delay)
	c, _ := client.New(client.Config{HTTPClient: &http.Client{Transport: suspendedBroker{b, from, from.Add(length)}}, Logger: slog.New(slog.DiscardHandler)})
	return c, b
}

func TestConsumerOutlastsASuspension(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for name, tc := range map[string]struct {
		delay, length, work time.Duration
		pushes, expires     bool
	}{
		"a pop waits for an hour":             {length: time.Hour},
		"an ack just before a renewal is due": {delay: 19 * s, length: 35 * s, work: 19*s + s/2},
		"a renewal":                           {delay: 19 * s, length: 35 * s, work: 100 * s},
		"a handler's call":                    {delay: 19 * s, length: 35 * s, work: 21 * s, pushes: true},
		"but not beyond its lease":            {delay: 19 * s, length: 90 * s, work: 21 * s, pushes: true, expires: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, b := suspendedClient(tc.delay, tc.length)
			var result error
			consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: "q"}, func(ctx context.Context, _ *client.Delivery[int]) error {
				time.Sleep(tc.work)
				if result = ctx.Err(); tc.pushes {
					_, result = c.Push(ctx, client.Outgoing{Queue: "out", Payload: 1})
				}
				return result
			})
			require.NoError(t, err)
			consumer.UseOwnGate()
			ctx, cancel := context.WithTimeout(t.Context(), tc.length+2*time.Minute)
			defer cancel()
			require.NoError(t, consumer.Run(ctx), name)
			if tc.expires {
				require.ErrorIs(t, result, client.ErrTenantSuspended, name)
				require.Empty(t, b.acks, name)
			} else {
				require.Equal(t, [][]string{{"p0/0 completed"}}, b.acks, name)
			}
		})
	}
}

func TestProducerOutlastsASuspensionThatFailsASingleCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, b := suspendedClient(0, 100*time.Second)
		message := client.Outgoing{Queue: "q", Payload: 1}
		_, err := c.Commit(t.Context(), client.Transaction{Pushes: []client.Outgoing{message}})
		require.ErrorIs(t, err, client.ErrTenantSuspended)
		require.NotErrorIs(t, err, client.ErrOutcomeUnknown)

		producer, err := c.NewProducer(client.ProducerConfig{})
		require.NoError(t, err)
		require.NoError(t, producer.Produce(t.Context(), message, nil))
		require.NoError(t, producer.Close(t.Context()))
		require.Equal(t, 1, b.counts["push"])
	})
}
