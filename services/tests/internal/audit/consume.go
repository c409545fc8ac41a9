package audit

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// lease is short, because a pop whose response is lost holds its partitions that long.
const lease = 3 * time.Second

// startConsumers starts a consumer of every queue on every broker, all in one group.
func (l *Load) startConsumers(ctx context.Context) {
	for i, broker := range l.brokers {
		name := fmt.Sprint("consumers-of-broker-", i)
		l.completed.expect(name)
		for _, queue := range []string{queuePushes, queueTransactions, queuePlain} {
			l.consumers.Go(func() {
				for rest(ctx) {
					l.consume(ctx, name, broker, queue)
				}
			})
		}
	}
}

// pop returns the messages of one pop and their payloads, or nothing if it failed.
func (l *Load) pop(ctx context.Context, broker *client.Client, queue, group string) ([]*client.Message, []payload) {
	name := "pop of " + queue
	batch, err := broker.Pop(ctx, client.PopOptions{
		Queue: queue, Group: group, FromOldest: true, Batch: 200, Partitions: 4, Lease: lease, Wait: time.Second,
	})
	if !l.succeeded(name, err) {
		return nil, nil
	}
	payloads := make([]payload, len(batch.Messages))
	for i, m := range batch.Messages {
		l.report(name, m.Decode(&payloads[i]))
	}
	return batch.Messages, payloads
}

// consume pops, checks and acknowledges one batch.
func (l *Load) consume(ctx context.Context, name string, broker *client.Client, queue string) {
	began, cursors := time.Now(), map[*sequence]int64{}
	for _, s := range l.sequences {
		cursors[s] = s.cursor()
	}
	messages, payloads := l.pop(ctx, broker, queue, "readers")
	if len(messages) == 0 {
		return
	}
	l.confirmed.note(name, began) // the lease is a write
	acks, sequences := make([]client.Ack, len(messages)), make([]*sequence, len(messages))
	for i, m := range messages {
		s := l.sequences[queue+"/"+m.Partition]
		l.report(s.name(), s.deliver(m.Offset, payloads[i].N, cursors[s]))
		l.arrivals.note(m.CreatedAt)
		acks[i], sequences[i] = m.Ack(client.AckCompleted), s
	}
	var results []client.AckResult
	l.retry(ctx, name, func() (err error) {
		if results, err = l.either().Ack(ctx, acks...); results != nil {
			if client.Temporary(err) && l.tenant.Stays {
				l.succeeded(name, err)
			}
			return nil // a message whose ack is rejected comes again
		}
		return err
	})
	for i, r := range results {
		if r.Success && r.Applied == nil {
			sequences[i].ack(messages[i].Offset)
			l.completed.note(sequences[i].name(), payloads[i].Began)
			l.completed.note(name, began)
		}
	}
}

// relay passes one batch on to a queue without a dedup window, so only the ack prevents a repeat.
func (l *Load) relay(ctx context.Context, to *sequence) {
	messages, payloads := l.pop(ctx, l.either(), queueTransactions, "relay")
	if len(messages) == 0 {
		return
	}
	var transaction client.Transaction
	for i, m := range messages {
		transaction.Acks = append(transaction.Acks, m.Ack(client.AckCompleted))
		transaction.Pushes = append(transaction.Pushes, to.message(payloads[i]))
	}
	l.retry(ctx, to.name(), func() error {
		if _, err := l.either().Commit(ctx, transaction); !errors.Is(err, client.ErrLeaseLost) {
			return err
		}
		return nil
	})
}
