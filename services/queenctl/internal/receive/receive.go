// Package receive pops messages for a command that prints them. It acknowledges a message only
// after it was written, and hands back those that were not.
package receive

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

const (
	// maxWait is the longest wait of one pop. A canceled pop could leave a lease that nobody knows
	// of, so pops are short and are allowed to finish.
	maxWait = time.Second
	// stopGrace is how long requests may go on after the context has ended.
	stopGrace = 5 * time.Second
	// outagePause is the time between attempts while the broker is unavailable.
	outagePause = time.Second
)

// Forever is the [Options.Idle] of a run that ends only by its limit or its context.
const Forever = time.Duration(math.MaxInt64)

// Options says what [Run] pops and when it ends.
type Options struct {
	// Pop selects the messages. Its Batch is required, and its Wait, if set, limits one pop.
	Pop client.PopOptions
	// Limit is the number of messages after which the run ends, or 0 for no limit.
	Limit int
	// FirstWait is how long to wait for the first message, and Idle how long after each.
	FirstWait, Idle time.Duration
	// Ack completes the messages that were written. Otherwise they stay leased.
	Ack bool
	// Workers is the number of pops under way. The default is 1.
	Workers int
	// Write prints a message, and Warnf a problem that does not end the run.
	Write func(*client.Message) error
	Warnf func(format string, args ...any)
}

type run struct {
	Options
	client   *client.Client
	conflict sync.Once

	mu        sync.Mutex // protects the fields below
	written   int
	reserved  int // messages that the pops under way may return
	lastWrite time.Time
	connected bool
	damage    error
}

// Run pops and writes messages, and returns how many it wrote.
func Run(ctx context.Context, c *client.Client, options Options) (int, error) {
	r := &run{Options: options, client: c, lastWrite: time.Now()}
	if r.Ack {
		r.Pop.Lease = lease
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	requests, cancel := WithGrace(ctx)
	defer cancel()
	work := func() {
		if err := r.work(ctx, requests); err != nil {
			stop(err)
		}
	}
	if r.Workers > 1 {
		var workers sync.WaitGroup
		for range r.Workers {
			workers.Go(work)
		}
		workers.Wait()
	}
	// Each of several workers may have ended because another held the partition or the rest of the
	// limit, so one worker alone has the last word.
	work()
	if err := context.Cause(ctx); err != nil {
		return r.written, err
	}
	return r.written, r.damage
}

// WithGrace returns a context that ends a few seconds after ctx, for requests that take or end leases.
func WithGrace(ctx context.Context) (context.Context, context.CancelFunc) {
	later, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(stopGrace, cancel) })
	return later, func() {
		stop()
		cancel()
	}
}

func (r *run) work(ctx, requests context.Context) error {
	for failing := false; ctx.Err() == nil; {
		options, last := r.reserve()
		if options.Batch == 0 {
			return nil
		}
		batch, err := r.client.Pop(requests, options)
		written := 0
		if err == nil {
			r.inspect(batch)
			written, err = r.deliver(ctx, requests, batch)
		}
		connected := r.account(options.Batch, written, batch != nil)
		switch {
		case err == nil && written == 0 && last:
			return nil
		case err == nil:
			failing = false
		case r.Idle != Forever || !connected || !client.Temporary(err):
			return err
		default:
			if !failing {
				r.Warnf("%v; trying again", err)
			}
			failing = true
			select {
			case <-time.After(outagePause):
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// reserve returns the next pop, whose Batch is 0 if the limit is used up, and whether the run ends
// if that pop is empty.
func (r *run) reserve() (options client.PopOptions, last bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	options = r.Pop
	if r.Limit > 0 {
		options.Batch = min(options.Batch, r.Limit-r.written-r.reserved)
	}
	r.reserved += options.Batch

	left := r.Idle
	if r.written == 0 {
		left = max(left, r.FirstWait)
	}
	left = max(left-time.Since(r.lastWrite), 0)
	if options.Wait == 0 || options.Wait > maxWait {
		options.Wait = maxWait
	}
	options.Wait = min(options.Wait, left)
	return options, options.Wait == left
}

// account ends a reservation, and reports whether the broker has ever responded.
func (r *run) account(reserved, written int, responded bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reserved -= reserved
	if r.written += written; written > 0 {
		r.lastWrite = time.Now()
	}
	r.connected = r.connected || responded
	return r.connected
}

// inspect reports what a response says besides its messages.
func (r *run) inspect(batch *client.Batch) {
	if batch.ConflationConflict {
		r.conflict.Do(func() { r.Warnf("the group was created without conflation, so it gets every message") })
	}
	for _, d := range batch.Damaged {
		r.Warnf("partition %q cannot be read at offset %d: %s", d.Partition, d.Offset, d.Code)
		r.mu.Lock()
		r.damage = errors.New("some partitions are damaged and were left out")
		r.mu.Unlock()
	}
}

// settle completes the first written messages if the run acknowledges, and hands back the others.
func (r *run) settle(ctx context.Context, messages []*client.Message, written int) error {
	var completed, handedBack []client.Ack
	for i, m := range messages {
		sameAsPrevious := i > 0 && messages[i-1].PartitionID == m.PartitionID
		sameAsNext := i+1 < written && messages[i+1].PartitionID == m.PartitionID
		switch {
		// An ack covers the earlier messages of its partition, and a retry the later ones.
		case i < written && r.Ack && !sameAsNext:
			completed = append(completed, m.Ack(client.AckCompleted))
		case i == written || i > written && !sameAsPrevious:
			handedBack = append(handedBack, m.Ack(client.AckRetry))
		}
	}
	_, ackErr := r.client.Ack(ctx, completed...)
	_, backErr := r.client.Ack(ctx, handedBack...)
	if ackErr != nil {
		return fmt.Errorf("acknowledge printed messages, which may be delivered again: %w", ackErr)
	}
	if backErr != nil {
		return fmt.Errorf("hand back messages, which stay leased for now: %w", backErr)
	}
	return nil
}
