package core_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/services/broker/internal/config"
	"github.com/queenmq/queen/services/internal/testing/longtest"
	"github.com/queenmq/queen/services/internal/testing/pgtest"
	"github.com/queenmq/queen/services/internal/wire"
)

// consumers pop single messages for one group and record what they complete.
type consumers struct {
	*engine
	reject func(n int) bool // reports whether to fail the n-th delivery

	mu   sync.Mutex          // protects the fields below
	got  map[string][]string // completed ids by partition
	left int
	n    int
	done context.CancelFunc
}

// run consumes until every message is completed.
func (r *consumers) run(ctx context.Context, consumers int) {
	var wg sync.WaitGroup
	for range consumers {
		wg.Go(func() {
			for ctx.Err() == nil {
				ms, err := r.try(ctx, "q", waiting(5*time.Second), batch(1), group("g"))
				if err != nil && !errors.Is(err, context.Canceled) {
					r.t.Error(err)
					return
				}
				for _, m := range ms {
					r.settle(m)
				}
			}
		})
	}
	wg.Wait()
}

// settle records a message before it acknowledges it, so that the next message of its partition
// cannot be recorded first.
func (r *consumers) settle(m message) {
	r.mu.Lock()
	r.n++
	status := wire.AckCompleted
	if r.reject != nil && r.reject(r.n) {
		status = wire.AckFailed
	}
	if status == wire.AckCompleted {
		r.got[m.Partition] = append(r.got[m.Partition], m.TransactionID)
	}
	r.mu.Unlock()
	for _, a := range r.acked(ackOf(m, "g", status)) {
		if !a.Success {
			r.t.Error(a.Error)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if status == wire.AckCompleted {
		r.left--
	}
	if r.left == 0 {
		r.done()
	}
}

// More consumers than partitions pop single messages, with and without the optimizations, and with
// occasional failures.
func TestSingleMessagesKeepTheirOrderAmongManyConsumers(t *testing.T) {
	t.Parallel()
	const partitions = 3
	rounds := longtest.Pick(10, 40)
	for name, c := range map[string]struct {
		variant
		reject func(n int) bool
	}{
		"ordinary":         {variant{}, nil},
		"with failures":    {variant{}, func(n int) bool { return n%7 == 0 }},
		"no segment cache": {variant{pops: config.Flow{SegmentCacheMB: -1}}, nil},
		"acks by hash":     {variant{plain: true}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := assemble(t, pgtest.New(t), c.variant)
			e.configure("q", `{"retryLimit":100}`)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			r := &consumers{engine: e, reject: c.reject, got: make(map[string][]string), left: partitions * rounds, done: cancel}
			want := make(map[string][]string)
			var pushing sync.WaitGroup
			pushing.Go(func() {
				for n := 0; n < rounds; {
					some := min(1+rand.IntN(4), rounds-n)
					var all []wire.PushItem
					for l := range partitions {
						partition := fmt.Sprint("p", l)
						for i := range some {
							all = append(all, item("q", partition, fmt.Sprint(n+i)))
							want[partition] = append(want[partition], fmt.Sprint(n+i))
						}
					}
					e.queued(all...)
					n += some
				}
			})
			r.run(ctx, 3*partitions)
			pushing.Wait()
			require.Equal(t, want, r.got)
		})
	}
}

func TestADeletedSubscriptionIsRegisteredAgainUnderTraffic(t *testing.T) {
	t.Parallel()
	messages := longtest.Pick(60, 200)
	e := setup(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	want := map[string][]string{"late": {"late"}}
	var all []wire.PushItem
	for n := range messages {
		all, want["a"] = append(all, item("q", "a", fmt.Sprint(n))), append(want["a"], fmt.Sprint(n))
	}
	e.queued(all...)
	flowing, deleted := make(chan struct{}), make(chan struct{})
	r := &consumers{engine: e, got: make(map[string][]string), left: messages + 1, done: cancel, reject: func(n int) bool {
		if n == messages/2 {
			close(flowing)
			<-deleted
		}
		return false
	}}
	var consuming sync.WaitGroup
	consuming.Go(func() { r.run(ctx, 3) })
	<-flowing
	e.exec(`DELETE FROM queen.consumer_groups_metadata`)
	close(deleted)
	e.registered("q", "g")
	e.queued(item("q", "late", "late"))
	consuming.Wait()
	require.Equal(t, want, r.got)
}
