package signal

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/queenmq/queen/services/broker/internal/hotlist"
	"github.com/queenmq/queen/services/internal/lifecycle"
	"github.com/queenmq/queen/services/internal/logging"
	"github.com/queenmq/queen/services/internal/meters"
	"github.com/queenmq/queen/services/internal/store"
	"github.com/queenmq/queen/services/internal/telemetry"
)

const (
	// maxRest limits the pause that a poll's Share adds, so that no waiting request is forgotten for long.
	maxRest = time.Second
	// warnEvery keeps a poll that fails several times a second from filling the log.
	warnEvery = time.Minute
)

// Poll is one kind of question to the database.
type Poll struct {
	Name string
	// Run asks it for all who wait. After an error, the next run asks again.
	Run func(ctx context.Context) error
	// Every is the interval of the ticks that start a run (lifecycle.UntilTick). With 0, only Kicks start one.
	Every time.Duration
	// Kicks asks for a run. It may be nil.
	Kicks <-chan struct{}
	// Share limits the runs to 1/Share of the time, and Rest is the shortest pause between two. Both may be 0.
	Share int
	Rest  time.Duration
}

// RunPolls runs the polls until ctx ends.
func RunPolls(ctx context.Context, log *slog.Logger, polls ...Poll) error {
	var running sync.WaitGroup
	for _, p := range polls {
		running.Go(func() { p.loop(ctx, log) })
	}
	running.Wait()
	<-ctx.Done()
	return nil
}

func (p *Poll) loop(ctx context.Context, log *slog.Logger) {
	due := time.NewTimer(lifecycle.UntilTick(p.Every))
	defer due.Stop()
	failures := rate.Sometimes{Interval: warnEvery}
	for ctx.Err() == nil {
		if p.Every == 0 {
			due.Stop()
		}
		select {
		case <-ctx.Done():
			return
		case <-due.C:
		case <-p.Kicks:
		}
		began := time.Now()
		due.Reset(lifecycle.UntilTick(p.Every))
		if err := p.Run(ctx); err != nil && ctx.Err() == nil {
			failures.Do(func() {
				log.WarnContext(ctx, "a poll for waiting requests failed and will be repeated", slog.String(logging.KeyComponent, p.Name), logging.Err(err))
			})
		}
		if rest := max(min(time.Duration(p.Share-1)*time.Since(began), maxRest), p.Rest); rest > 0 {
			lifecycle.Sleep(ctx, rest)
		}
	}
}

const (
	// quickEvery is the interval of the polls while pops wait and no sweeper sends hints for the messages of queen.send
	// and of timers. Each reads back to the one before, and by quickMargin more for a write to commit.
	quickEvery  = 100 * time.Millisecond
	quickMargin = 50 * time.Millisecond
	quickShare  = 10
	// quickNames limits the partitions whose pops a quick poll wakes. The probes of those pops find the others.
	quickNames = 1000
	// maxWindow limits how far back a poll reads. After so long without one, the hot list catches up by itself.
	maxWindow = 10 * time.Second
)

// Question asks what has changed within a time.
type Question struct {
	Window time.Duration
	Known  []store.KnownPush // writes to leave out
	Names  int               // how many partitions to name
	Waits  bool              // include the queues in which a retry delay ends
}

// Change names a queue that may have messages. Without a queue, it stands for a change to any queue or group.
type Change struct {
	Tenant     uuid.UUID
	Queue      string
	Partitions []string
}

// ChangeStore is the part of the database that Changes needs. DB implements it.
type ChangeStore interface {
	Changes(ctx context.Context, q Question) ([]Change, error)
}

// ChangesDeps holds the dependencies of Changes.
type ChangesDeps struct {
	Store   ChangeStore
	HotList *hotlist.List
	// Wake wakes the requests that wait for a partition.
	Wake func(tenant uuid.UUID, queue, partition string)
	// Hinted reports whether a sweeper sends hints to this broker.
	Hinted func() bool
	// Waiting returns the number of waiting pops, and Topics that of their topics which the hot list does not serve.
	Waiting, Topics func() int
	Meter           metric.Meter
}

// Changes asks which queues were written, and has the hot list look at only those.
type Changes struct {
	ChangesDeps
	polls, looks [2]*telemetry.Counter // those that succeeded, and those that failed

	// When the last successful poll of each kind began.
	completeAt, quickAt time.Time
}

// NewChanges builds the poll.
func NewChanges(deps ChangesDeps) *Changes {
	polls := meters.NewAtomic(deps.Meter, "queen.lookout.probes", "Queries for the queues that were written, by outcome.")
	looks := meters.NewAtomic(deps.Meter, "queen.lookout.looks", "Queries that found written queues, by the outcome of the search for their messages.")
	c := &Changes{ChangesDeps: deps}
	for i, outcome := range []string{"ok", "failed"} {
		c.polls[i], c.looks[i] = polls.With("outcome", outcome), looks.With("outcome", outcome)
	}
	return c
}

// Polls returns the polls for RunPolls.
func (c *Changes) Polls() []Poll {
	return []Poll{{Name: "changes", Run: c.complete, Every: hotlist.WatchTick}, {Name: "recent writes", Run: c.quick, Every: quickEvery, Share: quickShare}}
}

// complete reads far enough back to make up for a lost hint. It also asks for the retry delays that end, and for changes
// to queues and groups.
func (c *Changes) complete(ctx context.Context) error {
	if !c.HotList.Watched() {
		return nil
	}
	now := time.Now()
	err := c.poll(ctx, Question{Window: min(now.Sub(c.completeAt), maxWindow) + hotlist.WatchSpan - hotlist.WatchTick, Waits: true})
	if err == nil {
		c.completeAt = now
	}
	return err
}

// quick stands in for the hints of a sweeper.
func (c *Changes) quick(ctx context.Context) error {
	if c.Hinted() || c.Waiting() == 0 {
		return nil
	}
	now := time.Now()
	q := Question{Window: min(now.Sub(c.quickAt), hotlist.WatchTick) + quickMargin}
	if c.Topics() > 0 {
		q.Names = quickNames
	}
	err := c.poll(ctx, q)
	if err == nil {
		c.quickAt = now
	}
	return err
}

func (c *Changes) poll(ctx context.Context, q Question) error {
	q.Known = c.HotList.Known(q.Window)
	changes, err := c.Store.Changes(ctx, q)
	if count(c.polls, err); err != nil || len(changes) == 0 && !q.Waits {
		return err
	}
	type queue struct {
		tenant uuid.UUID
		name   string
	}
	changed := make(map[queue]bool, len(changes))
	for _, change := range changes {
		changed[queue{change.Tenant, change.Queue}] = true
		for _, partition := range change.Partitions {
			c.Wake(change.Tenant, change.Queue, partition)
		}
	}
	all := q.Waits && changed[queue{}]
	err = c.HotList.Watch(ctx, func(tenant uuid.UUID, name string) bool { return all || changed[queue{tenant, name}] }, q.Waits)
	if len(changes) > 0 {
		count(c.looks, err)
	}
	return err
}

func count(outcomes [2]*telemetry.Counter, err error) {
	if err != nil {
		outcomes[1].Add(1)
	} else {
		outcomes[0].Add(1)
	}
}
