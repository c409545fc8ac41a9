package commands

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/queenmq/queen/pkg/client"
	"github.com/queenmq/queen/services/queenctl/internal/receive"
)

var errNothingAfterEnd = usagef("there is no message after the end; add -f to wait for new ones")

// browsing says which messages a command reads without consuming them, and when it ends.
type browsing struct {
	read client.ReadOptions
	// limit is the number of messages, or 0 for all.
	limit int
	// firstWait is how long to wait for the first message, and idle how long after each.
	firstWait, idle time.Duration
}

func (b browsing) follows() bool { return b.firstWait > 0 || b.idle > 0 }

type recordSource func(context.Context, client.ReadOptions) iter.Seq2[*client.Record, error]

// browseQueue writes the lines of a queue that must exist, and returns their number.
func (a *app) browseQueue(ctx context.Context, queue string, b browsing, write func(any) error) (int, error) {
	if b.read.FromEnd && !b.follows() {
		return 0, errNothingAfterEnd
	}
	source := func(ctx context.Context, read client.ReadOptions) iter.Seq2[*client.Record, error] {
		return a.client.Read(ctx, queue, read)
	}
	n, err := a.browse(ctx, source, b, func(r *client.Record) error { return write(lineOfRecord(r)) })
	return n, a.explainNotFound(ctx, client.Scope{Queue: queue}, err)
}

// browse writes the records of a source, and returns their number.
func (a *app) browse(ctx context.Context, source recordSource, b browsing, write func(*client.Record) error) (int, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var idleTimer *time.Timer // runs from catching up until the next message
	n, wait, announced := 0, max(b.firstWait, b.idle), false
	b.read.Follow = b.follows()
	b.read.CaughtUp = func() {
		if !announced && wait > 0 {
			a.out.Notef("waiting for new messages")
			announced = true
		}
		if wait != receive.Forever && idleTimer == nil {
			idleTimer = time.AfterFunc(wait, stop)
		}
	}
	for record, err := range source(ctx, b.read) {
		switch {
		case errors.Is(err, client.ErrDelayed):
			a.out.Warnf("%v", err)
			return n, nil
		case errors.Is(err, client.ErrOffsetOutOfRange):
			return n, withExit(exitUsage, err)
		case err != nil:
			return n, endOfFollow(ctx, b.read.Follow, err)
		case idleTimer != nil:
			idleTimer.Stop()
			idleTimer = nil
		}
		if err := write(record); err != nil {
			return n, err
		}
		if n, wait = n+1, b.idle; n == b.limit {
			break
		}
	}
	return n, nil
}
