package sdk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

func TestBatchHandlersResultBlamesOneMessage(t *testing.T) {
	t.Parallel()
	// call is a call of the handler whose batch has the message 2 at the index at.
	type call struct {
		at, number int
		commit     func(index int) error
	}
	for name, tc := range map[string]struct {
		result        func(call) error
		batches, dead string
	}{
		"success":                 {func(call) error { return nil }, "01234", ""},
		"FailAt":                  {func(c call) error { return client.FailAt(c.at, errDown) }, "01234 2 34", "bank"},
		"FailAt with GiveUp":      {func(c call) error { return client.FailAt(c.at, client.GiveUp(errDown)) }, "01234 34", "bank"},
		"FailAt beyond the batch": {func(call) error { return client.FailAt(5, nil) }, "01234 0 1 2 2 34", "index of FailAt is 5"},
		"a panic":                 {func(call) error { panic("bug") }, "01234 0 1 2 2 34", "panic: bug"},
		"its own ack":             {func(c call) error { return c.commit(4) }, "01234", ""},
		"an error after its own ack of a part": {func(c call) error {
			for i := range c.at {
				_ = c.commit(i)
			}
			return errDown
		}, "01234 2 2 34", "bank"},
		"FailAt before its own ack": {func(c call) error {
			return errors.Join(c.commit(3), client.FailAt(c.at, errDown))
		}, "01234 4", "bank"},
		"FailAt for several messages": {func(c call) error {
			return errors.Join(client.FailAt(c.at+1, errDown), client.FailAt(c.at, errDown))
		}, "01234 0 1 2 2 34", "bank"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := newConsumed(t)
			q.Configure(t, q.queue, `{"retryLimit":1}`)
			q.fill(5, "p")
			var batches []string
			consumer, err := client.NewBatchConsumer(q.c, client.ConsumerConfig{Queue: q.queue, Group: consumerGroup},
				func(ctx context.Context, batch []*client.Delivery[int]) error {
					batches = append(batches, "")
					for _, d := range batch {
						batches[len(batches)-1] += fmt.Sprint(d.Value)
					}
					at := slices.IndexFunc(batch, func(d *client.Delivery[int]) bool { return d.Value == 2 })
					if at < 0 {
						return nil
					}
					return tc.result(call{at, len(batches), func(index int) error {
						_, err := q.c.Commit(ctx, client.Transaction{Acks: []client.Ack{batch[index].Ack(client.AckCompleted)}})
						return err
					}})
				})
			require.NoError(t, err)
			runUntilTestEnds(t, consumer)
			q.awaitCommitted(4, "p")
			require.NoError(t, consumer.Stop(t.Context()))
			require.Equal(t, tc.batches, strings.Join(batches, " "))
			dead := q.deadLetters()
			require.Len(t, dead, min(len(tc.dead), 1))
			for _, letter := range dead {
				require.EqualValues(t, 2, *letter.Offset)
				require.Contains(t, letter.ErrorMessage, tc.dead)
			}
		})
	}
}
