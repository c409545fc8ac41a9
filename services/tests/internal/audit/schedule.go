package audit

import (
	"context"
	"fmt"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/queenmq/queen/pkg/client"
)

// startSchedule fires a message every second. Its transaction id holds the instant, which must only grow.
func (l *Load) startSchedule(ctx context.Context) {
	const queue = "scheduled"
	l.configure(queue, client.QueueOptions{DedupWindow: new(time.Duration)})
	_, err := l.either().SetSchedule(ctx, client.ScheduleSet{Key: "tick", Every: time.Second, Message: client.Outgoing{Queue: queue, Payload: payload{}}})
	require.NoError(l.t, err)
	l.completed.expect(queue)
	l.write(ctx, func(payload) {
		messages, _ := l.pop(ctx, l.either(), queue, "readers")
		for _, m := range messages {
			l.completed.note(queue, m.CreatedAt)
			if results, err := l.either().Ack(ctx, m.Ack(client.AckCompleted)); results == nil {
				l.succeeded(queue, err)
			}
		}
	})
	l.checks = append(l.checks, func(ctx context.Context) error {
		last := ""
		for record, err := range l.either().Read(ctx, queue, client.ReadOptions{Partition: "Default"}) {
			if err != nil {
				return fmt.Errorf("read the schedule's messages: %w", err)
			}
			if record.TransactionID <= last {
				return fmt.Errorf("%s is stored after %s", record.TransactionID, last)
			}
			last = record.TransactionID
		}
		return nil
	})
}
