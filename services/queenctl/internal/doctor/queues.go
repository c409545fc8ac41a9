package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/output"
)

// The API does not list sweepers, so a missing one shows only in work that is overdue.
const sweeperAdvice = "Start queen-sweeper, or read its log."

func (e *exam) staging(ctx context.Context) error {
	var backlog struct {
		Queues []struct {
			Queue              string
			Ready, OldestAgeMs int64
		}
	}
	err := e.get(ctx, "/api/v1/staging", &backlog)
	for _, q := range backlog.Queues {
		if age := time.Duration(q.OldestAgeMs) * time.Millisecond; age > e.limits.Overdue {
			e.add(Error, sweeperAdvice, "Queue %q has %s that no sweeper has moved for up to %s.", q.Queue, counted(q.Ready, "staged message"), output.Duration(age))
		}
	}
	return err
}

func (e *exam) timers(ctx context.Context) error {
	queues, err := queuesOf[struct {
		Queue         string
		Stuck         int64
		NextDeliverAt time.Time
	}](ctx, e.client, "/api/v1/resources/timers")
	for _, q := range queues {
		e.firing("timer", q.Queue, q.Stuck, q.NextDeliverAt)
	}
	return err
}

func (e *exam) schedules(ctx context.Context) error {
	queues, err := queuesOf[struct {
		Queue  string
		Stuck  int64
		NextAt time.Time
	}](ctx, e.client, "/api/v1/schedules")
	for _, q := range queues {
		e.firing("schedule", q.Queue, q.Stuck, q.NextAt)
	}
	return err
}

// firing checks the timers or the schedules of a queue. next is the earliest due time, if any.
func (e *exam) firing(noun, queue string, stuck int64, next time.Time) {
	if late := e.now.Sub(next); !next.IsZero() && late > e.limits.Overdue {
		e.add(Error, sweeperAdvice+" The switch timersFire must be on.", "A %s of queue %q is %s overdue.", noun, queue, output.Duration(late))
	} else if stuck > 0 {
		e.add(Warning, fmt.Sprintf("Look for lastError in `queenctl %s list %s -o json`, and read the sweeper's log.", noun, arg(queue)),
			"Queue %q has %s.", queue, counted(stuck, "stuck "+noun))
	}
}

func (e *exam) groups(ctx context.Context) error {
	for g, err := range e.client.Groups(ctx, client.GroupFilter{}) {
		if err != nil {
			return err
		}
		who, scope := fmt.Sprintf("Group %q in queue %q", g.Name, g.Queue), arg(g.Queue)+" --cg "+arg(g.Name)
		if g.PartitionsHalted > 0 {
			e.add(Error, fmt.Sprintf("See the errors with `queenctl stuck %s`. Then retry with `queenctl resume`, or dead-letter the message with `queenctl skip`.", scope),
				"%s is halted in %s.", who, counted(g.PartitionsHalted, "partition"))
		}
		switch {
		case g.Paused:
			e.add(Warning, fmt.Sprintf("To go on, run `queenctl resume %s`.", scope), "%s is paused, with %s pending.", who, counted(g.Pending, "message"))
		case g.PartitionsPaused > 0:
			e.add(Warning, fmt.Sprintf("List them with `queenctl stuck %s`, and go on with `queenctl resume`.", scope),
				"%s is paused in %s.", who, counted(g.PartitionsPaused, "partition"))
		case g.PartitionsHalted == 0 && g.Lag.Duration() > e.limits.Lag:
			advice := "Add consumers, or make the handler faster. `queenctl top` shows whether the group catches up."
			if g.PartitionsLeased == 0 {
				advice = "No consumer holds a lease. Start one, or delete an abandoned group with `queenctl cg delete`."
			}
			e.add(Warning, advice, "%s is %s behind, with %s pending.", who, output.Duration(g.Lag.Duration()), counted(g.Pending, "message"))
		}
	}
	return nil
}

func (e *exam) deadLetters(ctx context.Context) error {
	var summary struct {
		Queues []struct {
			Queue string
			Count int64
		}
	}
	err := e.get(ctx, "/api/v1/dlq/summary", &summary)
	for _, q := range summary.Queues {
		e.add(Warning, fmt.Sprintf("See why with `queenctl dlq list --queue %s`. Then use `queenctl dlq redrive` or `queenctl dlq drain`.", arg(q.Queue)),
			"Queue %q has %s.", q.Queue, counted(q.Count, "dead letter"))
	}
	return err
}

func (e *exam) retention(ctx context.Context) error {
	queues, err := queuesOf[struct {
		Queue                                                                     string
		RetentionEnabled                                                          bool
		RetentionSeconds, CompletedRetentionSeconds, MaxWaitTimeSeconds, Messages int64
		KeptFor                                                                   []struct {
			ConsumerGroup  string
			Messages       int64
			OverdueSeconds client.Seconds
		}
	}](ctx, e.client, "/api/v1/resources/retention")
	for _, q := range queues {
		deletes := q.MaxWaitTimeSeconds > 0 || q.RetentionEnabled && q.RetentionSeconds+q.CompletedRetentionSeconds > 0
		if !deletes && q.Messages > e.limits.Retained {
			e.add(Warning, fmt.Sprintf("To delete consumed messages after a day, run `queenctl queue configure %s --completed-retention 86400`.", arg(q.Queue)),
				"Queue %q holds %s and has no retention, so it only grows.", q.Queue, counted(q.Messages, "message"))
		}
		for _, kept := range q.KeptFor {
			if kept.OverdueSeconds.Duration() <= e.limits.Lag {
				continue
			}
			reason := "no group reads them"
			if kept.ConsumerGroup != "" {
				reason = fmt.Sprintf("group %q has not consumed them", kept.ConsumerGroup)
			}
			e.add(Warning, "Consume them, delete an abandoned group with `queenctl cg delete`, or set --retention with `queenctl queue configure`.",
				"Queue %q keeps %s past their retention, because %s.", q.Queue, counted(kept.Messages, "message"), reason)
		}
	}
	return err
}
