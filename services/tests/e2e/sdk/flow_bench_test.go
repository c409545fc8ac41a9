package sdk

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

// flowWindow is how long each benchmark of this file counts. Run them with -benchtime 1x.
const flowWindow = 10 * time.Second

// flowRig is three brokers with a client each, and the group g of the queue q.
type flowRig struct {
	b       *testing.B
	brokers *harness.Installation
	clients []*client.Client
}

func startFlow(b *testing.B, options string) flowRig {
	r := flowRig{b: b, brokers: harness.StartSetup(b, harness.Setup{Brokers: 3, Sweepers: 1, Proxy: true})}
	for _, broker := range r.brokers.Each {
		r.clients = append(r.clients, connect(b, broker))
	}
	r.brokers.Configure(b, "q", options)
	b.ReportMetric(0, "ns/op")
	return r
}

func (r flowRig) fill(prefix string, partitions, each int) {
	var messages []client.Outgoing
	for i := range partitions * each {
		messages = append(messages, client.Outgoing{Queue: "q", Partition: fmt.Sprint(prefix, i/each), Payload: i})
	}
	for chunk := range slices.Chunk(messages, 1000) {
		_, err := r.clients[0].Push(r.b.Context(), chunk...)
		require.NoError(r.b, err)
	}
}

func (r flowRig) limit(limits client.Limits) {
	_, err := r.clients[0].SetLimits(r.b.Context(), "q", "g", limits)
	require.NoError(r.b, err)
}

// consume runs a consumer with default settings on each broker, until stop is called.
func (r flowRig) consume(handle func(partition string)) (stop func()) {
	ctx, cancel := context.WithCancel(r.b.Context())
	var running sync.WaitGroup
	for _, c := range r.clients {
		consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: "q", Group: "g", FromOldest: true},
			func(_ context.Context, d *client.Delivery[int]) error { handle(d.Partition); return nil })
		require.NoError(r.b, err)
		running.Go(func() { assert.NoError(r.b, consumer.Run(ctx)) })
	}
	return func() { cancel(); running.Wait() }
}

// perSecond returns how fast each counter grows during flowWindow.
func perSecond(counters ...func() int64) []float64 {
	rates, began := make([]float64, len(counters)), time.Now()
	for i, read := range counters {
		rates[i] = float64(read())
	}
	time.Sleep(flowWindow)
	for i, read := range counters {
		rates[i] = (float64(read()) - rates[i]) / time.Since(began).Seconds()
	}
	return rates
}

// idleStatements returns the statements about messages per second, once earlier work has ended.
func (r flowRig) idleStatements() float64 {
	time.Sleep(flowWindow / 2)
	return perSecond(func() int64 { return int64(r.brokers.Proxy.Count("queen.log_")) })[0]
}

func BenchmarkFlowLimitedGroup(b *testing.B) {
	for _, rate := range []float64{20, 500, 5000} {
		b.Run(fmt.Sprint(rate), func(b *testing.B) {
			r := startFlow(b, `{}`)
			r.fill("p", 100, int(rate)/5)
			r.limit(client.Limits{RatePerSecond: rate})
			var handled atomic.Int64
			began := time.Now()
			defer r.consume(func(string) {
				assert.LessOrEqual(b, float64(handled.Add(1)), rate+rate*time.Since(began).Seconds())
			})()
			time.Sleep(3 * time.Second) // the burst
			b.ReportMetric(perSecond(handled.Load)[0]/rate, "of-limit")
		})
	}
}

// Each of 100 partitions gets its next message when its last one is handled, and their limit is never reached.
func BenchmarkFlowSpentPartitions(b *testing.B) {
	for _, spent := range []int{0, 10_000} {
		b.Run(fmt.Sprint(spent), func(b *testing.B) {
			r := startFlow(b, `{}`)
			r.fill("spent", spent, 1)
			r.limit(client.Limits{PartitionRatePerSecond: 0.001, PartitionBurst: 1_000_000})
			var first, free atomic.Int64
			var feeding atomic.Bool
			defer r.consume(func(partition string) {
				if strings.HasPrefix(partition, "spent") {
					first.Add(1)
				} else if free.Add(1); feeding.Load() {
					_, _ = r.clients[0].Push(b.Context(), client.Outgoing{Queue: "q", Partition: partition, Payload: 0}) // a failure shows in the result
				}
			})()
			harness.Eventually(b, time.Minute, "each has a cursor", func() bool { return first.Load() == int64(spent) })
			r.brokers.DB.Exec(b, `UPDATE queen.log_consumers SET limited_until = now() + interval '1000 s'`) // as after the whole burst
			r.fill("spent", spent, 1)
			b.ReportMetric(r.idleStatements(), "idle-statements/s")
			feeding.Store(true)
			r.fill("free", 100, 1)
			time.Sleep(time.Second)
			b.ReportMetric(perSecond(free.Load)[0], "messages/s")
			feeding.Store(false)
			require.EqualValues(b, spent, first.Load())
		})
	}
}

func BenchmarkFlowImport(b *testing.B) {
	for name, options := range map[string]string{"without shares": `{}`, "with shares": `{"fairnessSeparator":"/","fairnessWeights":{"vip":10}}`} {
		b.Run(name, func(b *testing.B) {
			r := startFlow(b, options)
			r.fill("bulk/", 100_000, 1)
			var bulk, vip, small atomic.Int64
			counts := map[string]*atomic.Int64{"bulk": &bulk, "vip": &vip, "small": &small}
			stop := r.consume(func(partition string) { counts[partition[:strings.Index(partition, "/")]].Add(1) })
			harness.Eventually(b, time.Minute, "the import has begun", func() bool { return bulk.Load() > 1000 })
			began := time.Now()
			r.fill("small/", 1, 1)
			for small.Load() == 0 {
				time.Sleep(time.Millisecond)
			}
			b.ReportMetric(float64(time.Since(began).Milliseconds()), "ms-for-one")
			if stop(); options == `{}` {
				return
			}
			r.fill("vip/", 30_000, 1)
			bulk.Store(0)
			defer r.consume(func(partition string) { counts[partition[:strings.Index(partition, "/")]].Add(1) })()
			harness.Eventually(b, time.Minute, "most are handled", func() bool { return vip.Load() > 25_000 })
			b.ReportMetric(float64(vip.Load())/float64(bulk.Load()), "to-1")
		})
	}
}

func BenchmarkFlowAckToWait(b *testing.B) {
	r := startFlow(b, `{}`)
	var took []time.Duration
	for i := range 150 {
		r.fill("p", 1, 1)
		acker := r.brokers.Each[i%3]
		popped := acker.Pop(b, "q", "consumerGroup=g&subscriptionMode=all&wait=true")
		ended := make(chan time.Time)
		go func() {
			state, err := r.clients[(i+1)%3].Wait(b.Context(), "q", "g", client.WaitOptions{Partition: "p0"})
			assert.Equal(b, client.WaitCompleted, state, err)
			ended <- time.Now()
		}()
		time.Sleep(time.Duration(30+i) * time.Millisecond)
		began := time.Now()
		acker.AckOK(b, "g", popped.Acks("completed")...)
		took = append(took, (<-ended).Sub(began))
	}
	slices.Sort(took)
	b.ReportMetric(took[len(took)/2].Seconds()*1000, "median-ms")
	b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms")
}

func BenchmarkFlowIdle(b *testing.B) {
	for name, call := range map[string]func(ctx context.Context, c *client.Client, i int){
		"nothing": func(ctx context.Context, _ *client.Client, _ int) { <-ctx.Done() },
		"pops": func(ctx context.Context, c *client.Client, _ int) {
			_, _ = c.Pop(ctx, client.PopOptions{Queue: "empty", Group: "g", Wait: time.Minute}) // it is cancelled
		},
		"waits": func(ctx context.Context, c *client.Client, i int) {
			_, _ = c.Wait(ctx, "q", "g", client.WaitOptions{Partition: fmt.Sprint("p", i), Timeout: time.Minute}) // it is cancelled
		},
	} {
		b.Run(name, func(b *testing.B) {
			r := startFlow(b, `{}`)
			r.fill("p", 1000, 1)
			r.brokers.Configure(b, "empty", `{}`)
			ctx, cancel := context.WithCancel(b.Context())
			var calls sync.WaitGroup
			for i := range 1000 {
				calls.Go(func() {
					call(ctx, r.clients[i%3], i)
					assert.Error(b, ctx.Err(), "the call has ended early")
				})
			}
			b.ReportMetric(r.idleStatements(), "statements/s")
			cancel()
			calls.Wait()
		})
	}
}
