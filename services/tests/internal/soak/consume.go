package soak

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// consumer pops and acknowledges for a group.
type consumer struct {
	cfg      *Config
	caller   *caller
	tally    *tally
	groupLog *groupLog
	options  client.PopOptions
}

func newConsumer(cfg *Config, c *caller, t *tally, b *groupLog, queue, group string) *consumer {
	return &consumer{cfg: cfg, caller: c, tally: t, groupLog: b, options: client.PopOptions{
		Queue: queue, Group: group, FromOldest: true, Batch: cfg.Batch, Partitions: cfg.Claim,
		Lease: cfg.Lease.Truncate(time.Second), Wait: cfg.Poll,
	}}
}

// run consumes until ctx ends.
func (c *consumer) run(ctx context.Context) {
	for ctx.Err() == nil {
		var popped *client.Batch
		got, err := c.caller.send(ctx, "pop", func(ctx context.Context, sdk *client.Client) (err error) {
			popped, err = sdk.Pop(ctx, c.options)
			return err
		})
		if err != nil || got.status == http.StatusNoContent {
			sleep(ctx, pauseMin) // a stopping broker returns at once
			continue
		}
		arrived := time.Now()
		if got.fault != nil || len(popped.Messages) == 0 {
			c.tally.unexpectedly("pop unreadable", "status %d without messages: %v", got.status, got.fault)
			continue
		}
		if deliveries, err := c.note(popped.Messages, got.sent, arrived); err != nil {
			c.tally.unexpectedly("pop unreadable", "%v", err)
		} else {
			c.settle(context.WithoutCancel(ctx), popped.Messages, deliveries)
		}
	}
}

// note passes each partition of a pop response to the group's log for checking.
func (c *consumer) note(messages []*client.Message, sent, arrived time.Time) ([]*delivery, error) {
	var out []*delivery
	for from := 0; from < len(messages); {
		to, numbers := from, []int(nil)
		for ; to < len(messages) && messages[to].Partition == messages[from].Partition; to++ {
			var data payload
			if err := messages[to].Decode(&data); err != nil {
				return nil, err
			}
			numbers = append(numbers, data.N)
			if messages[to].DeliveryAttempt > 1 {
				c.tally.reclaimed.Add(1)
			}
		}
		partition, err := strconv.Atoi(strings.TrimPrefix(messages[from].Partition, partitionPrefix))
		if err != nil || partition < 0 || partition >= len(c.groupLog.partitions) {
			return nil, fmt.Errorf("%s: a partition that was never pushed to: %q", c.groupLog.name, messages[from].Partition)
		}
		out = append(out, c.groupLog.deliver(partition, numbers, sent, arrived))
		from = to
	}
	return out, nil
}

// settle acks all messages of a pop response. A delivery whose lease has expired meanwhile is
// redelivered.
func (c *consumer) settle(ctx context.Context, messages []*client.Message, deliveries []*delivery) {
	acks := make([]client.Ack, len(messages))
	for i, m := range messages {
		acks[i] = m.Ack(client.AckCompleted)
	}
	var results []client.AckResult
	got, err := c.caller.send(ctx, "ack", func(ctx context.Context, sdk *client.Client) (err error) {
		results, err = sdk.Ack(ctx, acks...)
		return err
	})
	if err != nil || got.lost > 0 {
		for _, d := range deliveries {
			c.groupLog.lose(d)
		}
	}
	if err != nil {
		return
	}
	if results == nil {
		c.tally.unexpectedly("ack unreadable", "%v", got.fault)
		return
	}
	at := 0
	for _, d := range deliveries {
		c.conclude(d, results[at:at+d.size], got.lost > 0)
		at += d.size
	}
}

// conclude records the outcome of the ack of one delivery.
func (c *consumer) conclude(d *delivery, results []client.AckResult, unsure bool) {
	for _, r := range results {
		if r.Success {
			continue
		}
		if held := time.Since(d.sent); held < c.groupLog.lease && !unsure {
			c.tally.unexpectedly("ack rejected", "%s: partition %d from %d after %v: %s", c.groupLog.name, d.partition, d.first, held, cmp.Or(r.Error, "no reason"))
		}
		return
	}
	c.groupLog.acknowledge(d)
}
