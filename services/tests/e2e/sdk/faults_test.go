package sdk

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/pkg/longtest"
	"github.com/queenmq/queen/pkg/pglocal"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

const (
	faultQueue      = "faults"
	faultPartitions = 50
	faultTimeout    = 2 * time.Minute
)

// faultLoad sends 0, 1, 2 and so on to each partition, and checks what handlers get.
type faultLoad struct {
	t *testing.T
	// backlog has an element for each message that is sent and not yet handled.
	backlog chan struct{}
	sent    atomic.Int64
	stored  atomic.Int64

	mu      sync.Mutex       // protects next and handled
	next    map[string]int64 // the first number of each partition that no handler has had
	handled int64
}

// The test is not parallel, because goleak would find the goroutines of other tests.
func TestNothingIsLostOrReorderedWhileBrokersAndPostgreSQLFail(t *testing.T) { //nolint:paralleltest // see above
	// This test may be the one that starts the suite's shared PostgreSQL.
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent(), goleak.IgnoreAnyFunction("github.com/queenmq/queen/pkg/pglocal.(*Server).run"))
	// The subtest's cleanup ends the goroutines of the harness.
	t.Run("under load", func(t *testing.T) {
		inst := harness.StartSetup(t, harness.Setup{Brokers: longtest.Pick(2, 3), Server: true})
		dial := func() *client.Client {
			return connect(t, inst.Broker, func(c *client.Config) {
				c.URLs, c.Logger = nil, slog.New(slog.DiscardHandler)
				for _, b := range inst.Each {
					c.URLs = append(c.URLs, b.URL)
				}
			})
		}
		load := &faultLoad{t: t, backlog: make(chan struct{}, longtest.Pick(300, 5000)), next: map[string]int64{}}
		config := client.ConsumerConfig{Queue: faultQueue, Group: consumerGroup, Lease: 2 * time.Second}
		runConsumer(t, dial(), config, load.handle)
		consumer := runConsumer(t, dial(), config, load.handle)
		sender := dial()
		stopSending := load.send(sender)

		for round := range longtest.Pick(1, 10) {
			for range inst.Each {
				load.advance()
				inUse := inst.Each[slices.IndexFunc(inst.Each, func(b *harness.Broker) bool { return b.URL == sender.URL() })]
				inUse.Kill()
				load.advance()
				inUse.Restart(t)
			}
			load.advance()
			require.NoError(t, inst.Server.Restart(t.Context(), []string{pglocal.ModeImmediate, pglocal.ModeFast}[round%2]))
			load.advance()
			require.NoError(t, consumer.Stop(t.Context()))
			consumer = runConsumer(t, dial(), config, load.handle)
		}
		stopSending()

		sent := load.sent.Load()
		require.Equal(t, sent, load.stored.Load())
		inst.DB.Pool.Reset()
		require.Equal(t, sent, harness.Value[int64](t, inst.DB, `SELECT sum(last_offset + 1)::bigint FROM queen.log_partitions`))
		harness.Eventually(t, faultTimeout, "the acks of all messages", func() bool {
			return sent == harness.Value[int64](t, inst.DB, `SELECT sum(committed + 1)::bigint FROM queen.log_consumers`)
		})
		require.Equal(t, sent, load.count())
	})
}

// send produces messages until the returned function is called, which also closes the producer.
func (l *faultLoad) send(c *client.Client) (stop func()) {
	producer, err := c.NewProducer(client.ProducerConfig{})
	require.NoError(l.t, err)
	ctx, cancel := context.WithCancel(l.t.Context())
	var sending sync.WaitGroup
	sending.Go(func() {
		for i := 0; ; i++ {
			select {
			case l.backlog <- struct{}{}:
			case <-ctx.Done():
				return
			}
			message := client.Outgoing{Queue: faultQueue, Partition: fmt.Sprint("p", i%faultPartitions), Payload: i / faultPartitions}
			err := producer.Produce(context.WithoutCancel(ctx), message, func(_ client.PushResult, err error) {
				if err != nil {
					l.t.Errorf("deliver: %v", err)
					return
				}
				l.stored.Add(1)
			})
			if err != nil {
				l.t.Errorf("produce: %v", err)
				return
			}
			l.sent.Add(1)
		}
	})
	stop = sync.OnceFunc(func() {
		cancel()
		sending.Wait()
		closing, cancelClosing := context.WithTimeout(context.Background(), faultTimeout)
		defer cancelClosing()
		require.NoError(l.t, producer.Close(closing))
	})
	l.t.Cleanup(stop)
	return stop
}

// handle allows a message to return, as it may after a fault, but not to overtake an earlier one.
func (l *faultLoad) handle(_ context.Context, d *client.Delivery[int64]) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := l.next[d.Partition]
	if (d.Value != d.Offset || d.Value > next) && !l.t.Failed() {
		l.t.Errorf("partition %s delivered number %d at offset %d, and the next new number is %d", d.Partition, d.Value, d.Offset, next)
	}
	if d.Value == next {
		l.next[d.Partition]++
		l.handled++
		<-l.backlog
	}
	return nil
}

func (l *faultLoad) count() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.handled
}

// advance waits until more messages have been handled than could have been sent before the call.
func (l *faultLoad) advance() {
	goal := l.count() + int64(cap(l.backlog)) + 1
	harness.Eventually(l.t, faultTimeout, "progress", func() bool { return l.count() >= goal || l.t.Failed() })
}
