// Package watch reads queues without a consumer group, for a command that prints their messages.
package watch

import (
	"context"
	"errors"
	"iter"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// listInterval is the time between the searches for new queues.
const listInterval = time.Second

// Selector names one queue, or the queues with some labels.
type Selector struct{ Queue, Namespace, Task string }

// Queues returns the names of the selected queues that exist now.
func (s Selector) Queues(ctx context.Context, c *client.Client) (names []string, _ error) {
	for queue, err := range c.Queues(ctx, client.QueueFilter{NameContains: s.Queue, Namespace: s.Namespace, Task: s.Task}) {
		if err != nil {
			return nil, err
		}
		if s.Queue == "" || s.Queue == queue.Name {
			names = append(names, queue.Name)
		}
	}
	if s.Queue != "" && len(names) == 0 {
		return nil, checkAllowed(ctx, c, s.Queue)
	}
	return names, nil
}

// checkAllowed returns the broker's rejection if the token is limited to other queues. A list just leaves such a queue out.
func checkAllowed(ctx context.Context, c *client.Client, queue string) error {
	for _, err := range c.Groups(ctx, client.GroupFilter{Queue: queue}) {
		if errors.Is(err, client.ErrForbidden) {
			return err
		}
		break
	}
	return nil
}

// Read is [client.Client.Read] for all selected queues, of which there may be none. With Follow, it
// also reads those that are created later.
func Read(ctx context.Context, c *client.Client, s Selector, options client.ReadOptions) iter.Seq2[*client.Record, error] {
	return func(yield func(*client.Record, error) bool) {
		queues, err := s.Queues(ctx, c)
		if err == nil && options.Follow {
			f := follower{client: c, selector: s, events: make(chan event), behind: map[string]bool{}}
			err = f.run(ctx, queues, options, yield)
		} else if err == nil {
			err = readEach(ctx, c, queues, options, yield)
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

func readEach(ctx context.Context, c *client.Client, queues []string, options client.ReadOptions, yield func(*client.Record, error) bool) (delayed error) {
	for _, queue := range queues {
		for record, err := range c.Read(ctx, queue, options) {
			switch {
			case errors.Is(err, client.ErrDelayed):
				delayed = err
			case errors.Is(err, client.ErrNotFound): // deleted meanwhile
			case err != nil:
				return err
			case !yield(record, nil):
				return nil
			}
		}
	}
	return delayed
}

// event is a record or the last error of a queue's reader. With neither, the reader has caught up.
type event struct {
	queue  string
	record *client.Record
	err    error
}

// follower merges the readers of several queues.
type follower struct {
	client   *client.Client
	selector Selector
	events   chan event
	readers  sync.WaitGroup
	// behind has an entry for each queue with a reader, which is false while that has caught up.
	behind map[string]bool
}

func (f *follower) run(ctx context.Context, queues []string, options client.ReadOptions, yield func(*client.Record, error) bool) error {
	ctx, stop := context.WithCancel(ctx)
	defer f.readers.Wait()
	defer stop()
	f.start(ctx, queues, options)
	options.FromEnd = false // all messages of a later queue are new
	list := time.NewTicker(listInterval)
	defer list.Stop()
	for {
		if options.CaughtUp != nil && f.caughtUp() {
			options.CaughtUp()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-list.C:
			// The readers report an outage, and the next listing repeats this one.
			queues, _ = f.selector.Queues(ctx, f.client)
			f.start(ctx, queues, options)
		case e := <-f.events:
			switch f.behind[e.queue] = e.record != nil; {
			case errors.Is(e.err, client.ErrNotFound):
				delete(f.behind, e.queue)
			case e.err != nil:
				return e.err
			case e.record != nil && !yield(e.record, nil):
				return nil
			}
		}
	}
}

func (f *follower) caughtUp() bool {
	for _, behind := range f.behind {
		if behind {
			return false
		}
	}
	return true
}

// start starts a reader for each of the queues that has none.
func (f *follower) start(ctx context.Context, queues []string, options client.ReadOptions) {
	for _, queue := range queues {
		if _, started := f.behind[queue]; !started {
			f.behind[queue] = true
			f.readers.Go(func() { f.read(ctx, queue, options) })
		}
	}
}

func (f *follower) read(ctx context.Context, queue string, options client.ReadOptions) {
	send := func(record *client.Record, err error) bool {
		select {
		case f.events <- event{queue, record, err}:
			return true
		case <-ctx.Done():
			return false
		}
	}
	options.CaughtUp = func() { send(nil, nil) }
	f.client.Read(ctx, queue, options)(send)
}
