package findings

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/queenmq/queen/services/broker/internal/queues"
	"github.com/queenmq/queen/services/broker/internal/settle"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/wire"
)

// retentionPartitions limits the partitions that the retention check examines, the oldest first.
const retentionPartitions = 20_000

type fullQueue struct {
	queues.BoundedQueue
	pending int64
}

// loadFullQueues uses the same reads as the guard that rejects pushes. The guard's own counts would
// cover only the queues that this broker pushes to.
func (c *checker) loadFullQueues(ctx context.Context) ([]fullQueue, error) {
	bounded, err := c.queuesDB().BoundedQueues(ctx)
	bounded = slices.DeleteFunc(bounded, func(q queues.BoundedQueue) bool { return q.Tenant != c.tenant })
	if err != nil || len(bounded) == 0 {
		return nil, err
	}
	slices.SortFunc(bounded, func(a, b queues.BoundedQueue) int { return cmp.Compare(a.Name, b.Name) })
	ids := make([]uuid.UUID, len(bounded))
	for i, q := range bounded {
		ids[i] = q.ID
	}
	pending, err := c.queuesDB().QueuesPending(ctx, ids)
	var full []fullQueue
	for i, n := range pending {
		if n >= bounded[i].MaxSize {
			full = append(full, fullQueue{bounded[i], n})
		}
	}
	return full, err
}

func (c *checker) maxSize(ctx context.Context) error {
	queues, err := read(ctx, c, "queue sizes", c.loadFullQueues)
	for _, q := range queues {
		c.add(Finding{
			Kind: "full", Severity: Error, Queue: q.Name,
			Problem: fmt.Sprintf("Queue %q rejects pushes: it has %s pending, and its maxSize is %d.", q.Name, counted(q.pending, "message"), q.MaxSize),
			Advice: fmt.Sprintf("Find the slowest group with `queenctl cg list --queue %s`. "+
				"Consume its backlog, or raise --max-size with `queenctl queue configure`.", arg(q.Name)),
		})
	}
	return err
}

func (c *checker) deadLetters(ctx context.Context) error {
	type queue struct {
		Queue string
		Count int64
	}
	queues, err := readQueues[queue](ctx, c, "dead letters", func(ctx context.Context) (json.RawMessage, error) {
		return c.adminDB().DLQSummary(ctx, store.DLQFilter{Scope: c.scope(), Limit: maxQueues}, 0)
	})
	if err != nil || len(queues) == 0 {
		return err
	}
	unsent, err := readQueues[queue](ctx, c, "dead letters of staged messages", func(ctx context.Context) (json.RawMessage, error) {
		return c.adminDB().DLQSummary(ctx, store.DLQFilter{Scope: c.scope(), ConsumerGroup: settle.SendGroup, Limit: maxQueues}, 0)
	})
	for _, q := range queues {
		f := Finding{
			Kind: "dead-letters", Severity: Warning, Queue: q.Queue,
			Problem: fmt.Sprintf("Queue %q has %s.", q.Queue, counted(q.Count, "dead letter")),
			Advice:  fmt.Sprintf("See why with `queenctl dlq list --queue %s`. After a repair, send them to their groups again with `queenctl dlq redrive %[1]s`.", arg(q.Queue)),
		}
		if slices.ContainsFunc(unsent, func(u queue) bool { return u.Queue == q.Queue }) {
			f.Advice += " Before that, check those of the group __send__. One with the error \"duplicate transaction id\" may repeat " +
				"a message that was handled, and `queenctl dlq drain` deletes it."
		}
		c.add(f)
	}
	return err
}

type queueRetention struct {
	Queue                                                           string
	Messages                                                        int64
	RetentionEnabled                                                bool
	RetentionSeconds, CompletedRetentionSeconds, MaxWaitTimeSeconds int64
	KeptFor                                                         []keptMessages
}

// deletes reports whether any rule deletes messages.
func (q queueRetention) deletes() bool {
	return q.MaxWaitTimeSeconds > 0 || q.RetentionEnabled && q.RetentionSeconds+q.CompletedRetentionSeconds > 0
}

// keptMessages are past their retention, but not consumed.
type keptMessages struct {
	ConsumerGroup            string
	Messages, OverdueSeconds int64
}

func (c *checker) retention(ctx context.Context) error {
	queues, err := readQueues[queueRetention](ctx, c, "retention", func(ctx context.Context) (json.RawMessage, error) {
		return c.reportsDB().RetentionPage(ctx, c.scope(), "", "", store.SortedPage{Limit: maxQueues}, retentionPartitions)
	})
	for _, q := range queues {
		switch {
		case q.deletes():
		case c.Production && c.MaxRetained == 0: // also an empty queue, or one whose messages are not counted yet
			c.add(Finding{
				Kind: "no-retention", Severity: Warning, Queue: q.Queue,
				Problem: fmt.Sprintf("Queue %q has no retention, so it only grows.", q.Queue),
				Advice:  "Run `queenctl defaults set --recommended`, and see with `queenctl defaults apply --dry-run` what that would change.",
			})
		// SQS clients expect that deleting a message frees its space, so they need no threshold.
		case q.Messages > c.MaxRetained, q.Messages > 0 && c.isSQS(ctx, q.Queue, store.SQSGroup):
			c.add(Finding{
				Kind: "no-retention", Severity: Warning, Queue: q.Queue,
				Problem: fmt.Sprintf("Queue %q holds %s and has no retention, so it only grows.", q.Queue, counted(q.Messages, "message")),
				Advice:  fmt.Sprintf("To delete consumed messages after a day, run `queenctl queue configure %s --completed-retention 86400`.", arg(q.Queue)),
			})
		}
		for _, kept := range q.KeptFor {
			if seconds(kept.OverdueSeconds) > c.MaxLag && !c.isSQS(ctx, q.Queue, kept.ConsumerGroup) {
				c.add(pastRetention(q.Queue, kept))
			}
		}
	}
	return err
}

// isSQS reports whether a group stands for SQS consumers. Their messages may be in flight or delayed for
// hours, and the check "groups" reports those that wait for a consumer.
func (c *checker) isSQS(ctx context.Context, queue, name string) bool {
	if name != store.SQSGroup {
		return false
	}
	groups, err := read(ctx, c, "groups", c.loadGroups) // that check also reports the error
	return err != nil || slices.ContainsFunc(groups, func(g *group) bool { return g.Queue == queue && g.SQS != nil })
}

func pastRetention(queue string, kept keptMessages) Finding {
	reason := fmt.Sprintf("group %q has not consumed them", kept.ConsumerGroup)
	advice := fmt.Sprintf("Start the consumers. If they will never read this queue again, give up their backlog with `queenctl cg delete %s --queue %s`.",
		arg(kept.ConsumerGroup), arg(queue))
	switch kept.ConsumerGroup {
	case "":
		reason, advice = "no group reads them", fmt.Sprintf("Start a consumer. If nobody will read them, set --retention with `queenctl queue configure %s`.", arg(queue))
	case wire.QueueModeGroup:
		reason = "the consumers without a group have not consumed them"
	}
	return Finding{
		Kind: "past-retention", Severity: Warning, Queue: queue, Group: kept.ConsumerGroup,
		Problem: fmt.Sprintf("Queue %q keeps %s past their retention, because %s.", queue, counted(kept.Messages, "message"), reason),
		Detail:  fmt.Sprintf("The oldest was due for deletion %s ago.", duration(seconds(kept.OverdueSeconds))),
		Advice:  advice,
	}
}
