package findings

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/queenmq/queen/services/internal/sqlcall"
)

const (
	maintainerAdvice = "Start queen-maintainer, or read its log. Without it, retention deletes nothing and lists show old counts."
	// A sweeper need not be in the mesh, so a missing one shows only in work that is overdue.
	sweeperAdvice = "Start queen-sweeper, or read its log."
)

type overview struct {
	StatsAge  int64 // negative before the first refresh
	Timestamp time.Time
	received  time.Time
}

// now returns the database's time, so that a wrong clock of the broker makes nothing look late.
func (o overview) now() time.Time { return o.Timestamp.Add(time.Since(o.received)) }

func (c *checker) readOverview(ctx context.Context) (overview, error) {
	return read(ctx, c, "the overview", func(ctx context.Context) (overview, error) {
		o, err := decode[overview](c.reportsDB().Overview(ctx, c.scope(), c.Config.Security.Tenancy()))
		o.received = time.Now()
		return o, err
	})
}

func (c *checker) maintainer(ctx context.Context) error {
	o, err := c.readOverview(ctx)
	if age := seconds(o.StatsAge); age < 0 {
		c.add(Finding{Kind: "no-statistics", Severity: Warning, Problem: "No maintainer has run yet.", Advice: maintainerAdvice})
	} else if age > c.MaxOverdue {
		c.add(Finding{
			Kind: "old-statistics", Severity: Warning,
			Problem: fmt.Sprintf("No maintainer has updated the statistics for %s.", duration(age)),
			Advice:  maintainerAdvice,
		})
	}
	return err
}

func (c *checker) staging(ctx context.Context) error {
	type queue struct {
		Queue              string
		Ready, OldestAgeMs int64
	}
	queues, err := readQueues[queue](ctx, c, "staged messages", func(ctx context.Context) (json.RawMessage, error) {
		return c.reportsDB().StagingBacklog(ctx, c.scope())
	})
	for _, q := range queues {
		if age := time.Duration(q.OldestAgeMs) * time.Millisecond; age > c.MaxOverdue {
			c.add(Finding{
				Kind: "overdue", Severity: Error, Queue: q.Queue,
				Problem: fmt.Sprintf("Queue %q has %s that no sweeper has moved for up to %s.", q.Queue, counted(q.Ready, "staged message"), duration(age)),
				Detail:  "Staged messages come from queen.send, a delayed push or a schedule.",
				Advice:  sweeperAdvice + " It needs the encryption key of any queue that encrypts.",
			})
		}
	}
	return err
}

func (c *checker) timers(ctx context.Context) error {
	return c.firing(ctx, "timer", c.timersDB().TimerQueues)
}

func (c *checker) schedules(ctx context.Context) error {
	return c.firing(ctx, "schedule", c.timersDB().ScheduleQueues)
}

// firingList lists the queues that have timers, or those that have schedules.
type firingList struct {
	Queues []struct {
		Queue string
		Stuck int64
		// The earliest due time, if any, has one name for timers and another for schedules.
		NextDeliverAt, NextAt time.Time
	}
	Next string
	// readAt is the database's time of the read. What was due later may have fired since.
	readAt time.Time
}

// firing checks the timers or the schedules of all queues.
func (c *checker) firing(ctx context.Context, noun string, list func(context.Context, sqlcall.Scope, string, int) (json.RawMessage, error)) error {
	o, err := c.readOverview(ctx)
	if err != nil {
		return err
	}
	page, err := read(ctx, c, noun+"s", func(ctx context.Context) (firingList, error) {
		now := o.now()
		page, err := decode[firingList](list(ctx, c.scope(), "", maxQueues))
		page.readAt = now
		return page, err
	})
	c.noteIfMore(noun+"s", page.Next)
	for _, q := range page.Queues {
		next := cmp.Or(q.NextDeliverAt, q.NextAt)
		if late := page.readAt.Sub(next); !next.IsZero() && late > c.MaxOverdue {
			c.add(Finding{
				Kind: "overdue", Severity: Error, Queue: q.Queue,
				Problem: fmt.Sprintf("A %s of queue %q is %s overdue.", noun, q.Queue, duration(late)),
				Advice:  sweeperAdvice + " The switch timersFire must be on.",
			})
		} else if q.Stuck > 0 {
			c.add(Finding{
				Kind: "stuck", Severity: Warning, Queue: q.Queue,
				Problem: fmt.Sprintf("Queue %q has %s.", q.Queue, counted(q.Stuck, "stuck "+noun)),
				Advice:  fmt.Sprintf("Look for lastError in `queenctl %s list %s -o json`, and read the sweeper's log.", noun, arg(q.Queue)),
			})
		}
	}
	return err
}
