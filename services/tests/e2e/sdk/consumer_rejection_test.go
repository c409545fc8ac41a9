package sdk

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

// The consumer tells a final rejection from a database error by its text. If it took one of these
// for temporary, it would repeat the ack for the hour of its lease, and Stop would not return.
func TestConsumerDoesNotRepeatAnAckThatWasRejectedForGood(t *testing.T) {
	t.Parallel()
	changes := map[string]func(context.Context, *consumed) error{
		"seek": func(ctx context.Context, q *consumed) error {
			_, err := q.c.Seek(ctx, client.Scope{Queue: q.queue, Group: consumerGroup}, client.ToEnd())
			return err
		},
		"skip": func(ctx context.Context, q *consumed) error {
			_, err := q.c.Skip(ctx, client.Scope{Queue: q.queue, Group: consumerGroup, Partition: "p"}, 0)
			return err
		},
		"purge": func(ctx context.Context, q *consumed) error {
			_, err := q.c.Purge(ctx, q.queue, client.PurgeOptions{})
			return err
		},
		"deleted group": func(ctx context.Context, q *consumed) error {
			_, err := q.c.DeleteGroup(ctx, consumerGroup, client.DeleteGroupOptions{Queue: q.queue})
			return err
		},
		"deleted queue": func(ctx context.Context, q *consumed) error {
			_, err := q.c.DeleteQueue(ctx, q.queue)
			return err
		},
	}
	for name, change := range changes {
		for outcome, result := range map[string]error{"completed": nil, "failed": errors.New("no"), "given up": client.GiveUp(nil)} {
			t.Run(name+", "+outcome, func(t *testing.T) {
				t.Parallel()
				q := newConsumed(t)
				q.fill(1, "p")
				changed := make(chan error, 1)
				config := client.ConsumerConfig{Concurrency: 1, Lease: time.Hour, Wait: 100 * time.Millisecond}
				consumer := q.start(config, func(ctx context.Context, _ *client.Delivery[int], call int) error {
					if call == 1 {
						changed <- change(ctx, q)
					}
					return result
				})
				require.NoError(t, fromHandler(t, changed))
				ctx, cancel := context.WithTimeout(t.Context(), consumerTimeout)
				defer cancel()
				require.NoError(t, consumer.Stop(ctx))
			})
		}
	}
}
