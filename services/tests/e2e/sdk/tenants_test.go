package sdk

import (
	"context"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/pkg/longtest"
	"github.com/queenmq/queen/services/tests/internal/harness"
)

func TestASuspensionLosesRepeatsAndReordersNothing(t *testing.T) {
	t.Parallel()
	const partitions, each = 4, 40
	b, id := harness.Start(t, harness.TenancyByHeader()...), uuid.NewString()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	operator, c := connect(t, b), connect(t, b, func(c *client.Config) {
		c.Header, c.Logger = http.Header{"X-Queen-Tenant": {id}}, slog.New(slog.DiscardHandler)
	})
	producer, err := c.NewProducer(client.ProducerConfig{})
	require.NoError(t, err)
	want := map[string][]int{}
	produce := func(from, to int) {
		for n := from * partitions; n < to*partitions; n++ {
			partition := strconv.Itoa(n % partitions)
			want[partition] = append(want[partition], n)
			require.NoError(t, producer.Produce(ctx, client.Outgoing{Queue: "in", Partition: partition, Payload: n}, nil))
		}
	}
	produce(0, each/2)
	require.NoError(t, producer.Flush(ctx))

	var mu sync.Mutex // protects got
	got, handled, suspended := map[string][]int{}, make(chan struct{}, 2*partitions*each), make(chan struct{})
	consumer, err := client.NewConsumer(c, client.ConsumerConfig{Queue: "in"}, func(ctx context.Context, d *client.Delivery[int]) (err error) {
		mu.Lock()
		got[d.Partition] = append(got[d.Partition], d.Value)
		mu.Unlock()
		handled <- struct{}{}
		<-suspended
		if d.Value%2 == 0 { // The consumer acknowledges the other partitions.
			_, err = c.Commit(ctx, client.Transaction{Acks: []client.Ack{d.Ack(client.AckCompleted)}, Pushes: []client.Outgoing{{Queue: "out", Payload: d.Value}}})
		}
		return err
	})
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- consumer.Run(ctx) }()
	harness.Eventually(t, time.Minute, "every partition has a running handler", func() bool { return len(handled) == partitions })

	tenant, err := operator.SuspendTenant(ctx, id)
	close(suspended)
	require.NoError(t, err)
	require.Equal(t, []any{client.TenantSuspended, client.CauseOperator}, []any{tenant.State, tenant.Cause})
	produce(each/2, each)
	// The suspension outlasts the attempts of an ordinary call.
	_, err = c.Push(ctx, client.Outgoing{Queue: "in", Payload: -1})
	require.ErrorIs(t, err, client.ErrTenantSuspended)
	time.Sleep(longtest.Pick(time.Second, 20*time.Second))
	_, err = operator.ResumeTenant(ctx, id, client.ResumeTenantOptions{})
	require.NoError(t, err)

	require.NoError(t, producer.Close(ctx))
	harness.Eventually(t, time.Minute, "all messages are acknowledged", func() bool {
		return harness.Value[int](t, b.DB, `SELECT count(*) FROM queen.log_consumers WHERE committed = $1`, each-1) == partitions
	})
	cancel()
	require.NoError(t, <-ended)
	require.Equal(t, want, got)
	require.Len(t, b.WithTenantHeader(id).Pop(t, "out", "batch=1000").Messages, partitions*each/2)
}
