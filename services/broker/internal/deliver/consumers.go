package deliver

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/queenmq/queen/services/internal/store"
)

const (
	// ConsumersFlushInterval is how often Flush should be called, and so how soon a new consumer is visible.
	ConsumersFlushInterval = time.Second
	// rewriteEvery is how often groups that keep polling are written. It must leave time for a slow write
	// within the 15 seconds for which consumer_last_poll_v1 counts a group as polling.
	rewriteEvery = 10 * time.Second
	// targetsMax bounds the memory. Further targets are not recorded until others have stopped polling.
	targetsMax = 20_000
	// writeRows keeps each statement short.
	writeRows = 2000
)

// ConsumerStore keeps the times of polls.
type ConsumerStore interface {
	RecordPolls(ctx context.Context, polls []store.Poll) error
}

// Consumers is safe for concurrent use.
type Consumers struct {
	store    ConsumerStore
	flushing sync.Mutex // held throughout a Flush; taken before mu

	mu        sync.Mutex // protects the fields below and those of every Activity
	targets   map[store.PollTarget]*Activity
	rewriteAt time.Time
}

// Activity holds the pops of one target.
type Activity struct {
	open    int       // pops that are running or waiting
	ended   time.Time // when the last one ended
	written time.Time // the time of the last poll that the database has
}

// NewConsumers returns Consumers that are written to s.
func NewConsumers(s ConsumerStore) *Consumers {
	return &Consumers{store: s, targets: map[store.PollTarget]*Activity{}}
}

// Begin records the start of a pop. The caller passes the result to End.
func (t *Consumers) Begin(target store.PollTarget) *Activity {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.targets[target]
	if a == nil && len(t.targets) >= targetsMax/2 { // names must leave room for the groups
		target.Worker = ""
		a = t.targets[target]
	}
	if a == nil {
		if len(t.targets) >= targetsMax {
			return nil
		}
		a = new(Activity)
		// The names may share the memory of the whole request.
		t.targets[store.PollTarget{
			Tenant: target.Tenant, Group: strings.Clone(target.Group), Queue: strings.Clone(target.Queue),
			Namespace: strings.Clone(target.Namespace), Task: strings.Clone(target.Task), Worker: strings.Clone(target.Worker),
		}] = a
	}
	a.open++
	return a
}

// End records the end of a pop.
func (t *Consumers) End(a *Activity) {
	if a == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	a.open--
	a.ended = time.Now()
}

// Flush writes the polls that are due. After an error, a later call writes the rest.
func (t *Consumers) Flush(ctx context.Context) error {
	t.flushing.Lock()
	defer t.flushing.Unlock()
	now := time.Now()
	for polls := range slices.Chunk(t.due(now), writeRows) {
		if err := t.store.RecordPolls(ctx, polls); err != nil {
			return err
		}
		t.mu.Lock()
		for _, p := range polls {
			t.targets[p.PollTarget].written = now.Add(-p.Age)
		}
		t.mu.Unlock()
	}
	return nil
}

// due returns the targets that have polled and whose stored time is missing or older than rewriteEvery. At that interval it returns
// all that have polled, so that they share a statement, and forgets the idle ones.
func (t *Consumers) due(now time.Time) (polls []store.Poll) {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := !now.Before(t.rewriteAt)
	if all {
		t.rewriteAt = now.Add(rewriteEvery)
	}
	for target, a := range t.targets {
		switch {
		case !all && now.Sub(a.written) < rewriteEvery:
		case a.open > 0:
			polls = append(polls, store.Poll{PollTarget: target})
		case a.ended.After(a.written):
			polls = append(polls, store.Poll{PollTarget: target, Age: max(now.Sub(a.ended), 0)})
		default:
			delete(t.targets, target)
		}
	}
	return polls
}
