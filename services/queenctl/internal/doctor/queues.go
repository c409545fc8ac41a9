package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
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
			e.add(Error, sweeperAdvice, "Queue %q has %s that no sweeper has moved for up to %s.", q.Queue, output.Counted(q.Ready, "staged message"), output.Duration(age))
		}
	}
	return err
}

func (e *exam) timers(ctx context.Context) error {
	return e.firing(ctx, "timer", "/api/v1/resources/timers")
}

func (e *exam) schedules(ctx context.Context) error {
	return e.firing(ctx, "schedule", "/api/v1/schedules")
}

// firing checks the timers or the schedules of all queues.
func (e *exam) firing(ctx context.Context, noun, path string) error {
	queues, err := queuesOf[struct {
		Queue string
		Stuck int64
		// The earliest due time, if any, has one name for timers and another for schedules.
		NextDeliverAt, NextAt time.Time
	}](ctx, e.client, path)
	for _, q := range queues {
		next := cmp.Or(q.NextDeliverAt, q.NextAt)
		if late := e.now.Sub(next); !next.IsZero() && late > e.limits.Overdue {
			e.add(Error, sweeperAdvice+" The switch timersFire must be on.", "A %s of queue %q is %s overdue.", noun, q.Queue, output.Duration(late))
		} else if q.Stuck > 0 {
			e.add(Warning, fmt.Sprintf("Look for lastError in `queenctl %s list %s -o json`, and read the sweeper's log.", noun, arg(q.Queue)),
				"Queue %q has %s.", q.Queue, output.Counted(q.Stuck, "stuck "+noun))
		}
	}
	return err
}

func (e *exam) groups(ctx context.Context) error {
	for g, err := range e.client.Groups(ctx, client.GroupFilter{}) {
		if err != nil {
			return err
		}
		who, scope := fmt.Sprintf("Group %q in queue %q", g.Name, g.Queue), arg(g.Queue)+" --cg "+arg(g.Name)
		if g.PartitionsHalted > 0 {
			e.add(Error, fmt.Sprintf("See the errors with `queenctl stuck %s`. Then retry with `queenctl resume`, or dead-letter the message with `queenctl skip`.", scope),
				"%s is halted in %s.", who, output.Counted(g.PartitionsHalted, "partition"))
		}
		switch {
		case g.Paused:
			e.add(Warning, fmt.Sprintf("To go on, run `queenctl resume %s`.", scope), "%s is paused, with %s pending.", who, output.Counted(g.Pending, "message"))
		case g.PartitionsPaused > 0:
			e.add(Warning, fmt.Sprintf("List them with `queenctl stuck %s`, and go on with `queenctl resume`.", scope),
				"%s is paused in %s.", who, output.Counted(g.PartitionsPaused, "partition"))
		case g.PartitionsHalted == 0 && g.Lag.Duration() > e.limits.Lag:
			advice := "Add consumers, or make the handler faster. `queenctl top` shows whether the group catches up."
			if g.PartitionsLeased == 0 {
				advice = "No consumer holds a lease. Start one, or delete an abandoned group with `queenctl cg delete`."
			}
			e.add(Warning, advice, "%s is %s behind, with %s pending.", who, output.Duration(g.Lag.Duration()), output.Counted(g.Pending, "message"))
		}
	}
	return nil
}

// maxSizeQueues is the number of queues whose maxSize is checked, the largest first. No list has the
// option, so each takes a request.
const maxSizeQueues = 100

func (e *exam) maxSize(ctx context.Context) error {
	// Only the list without pages counts messages live.
	var list struct{ Queues []client.QueueSummary }
	if err := e.get(ctx, "/api/v1/resources/queues", &list); err != nil {
		return err
	}
	queues := slices.DeleteFunc(list.Queues, func(q client.QueueSummary) bool { return q.Messages.Total == 0 })
	slices.SortFunc(queues, func(a, b client.QueueSummary) int { return cmp.Compare(b.Messages.Total, a.Messages.Total) })
	if len(queues) > maxSizeQueues {
		queues = queues[:maxSizeQueues]
		e.report.Notes = append(e.report.Notes, fmt.Sprintf("Only the %d largest queues were checked against their maxSize.", maxSizeQueues))
	}
	for _, q := range queues {
		// A queue may be deleted at any time.
		if err := e.fullQueue(ctx, q.Name); err != nil && !errors.Is(err, client.ErrNotFound) {
			return err
		}
	}
	return nil
}

func (e *exam) fullQueue(ctx context.Context, name string) error {
	var queue struct {
		Options struct {
			MaxSize       int64
			MaxSizeActive *bool
		}
	}
	err := e.get(ctx, client.Path("/api/v1/resources/queues/%s", name), &queue)
	options := queue.Options
	if err != nil || options.MaxSize == 0 || options.MaxSizeActive != nil && !*options.MaxSizeActive {
		return err
	}
	depth, err := e.client.Depth(ctx, name, client.DepthOptions{})
	if err == nil && depth.Pending >= options.MaxSize {
		e.add(Error, fmt.Sprintf("Find the slowest group with `queenctl cg list --queue %s`. Consume its backlog, or raise --max-size with `queenctl queue configure`.", arg(name)),
			"Queue %q rejects pushes: it has %s pending, and its maxSize is %d.", name, output.Counted(depth.Pending, "message"), options.MaxSize)
	}
	return err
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
			"Queue %q has %s.", q.Queue, output.Counted(q.Count, "dead letter"))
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
				"Queue %q holds %s and has no retention, so it only grows.", q.Queue, output.Counted(q.Messages, "message"))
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
				"Queue %q keeps %s past their retention, because %s.", q.Queue, output.Counted(kept.Messages, "message"), reason)
		}
	}
	return err
}
