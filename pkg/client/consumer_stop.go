package client

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// abandonGrace is the least time that cancelled handlers get, and how long StopAndCancel then waits for the last acks.
const abandonGrace = time.Second

var errAbandoned = errors.New("the consumer stopped, and left the handler running because it ignored its context")

// stopSteps are the steps of a stop, which the consumers of a worker share.
type stopSteps struct {
	// Each context ends with its step.
	stopping, cancelling, abandoning context.Context //nolint:containedctx // they are signals
	stop, cancel, abandon            context.CancelFunc
}

func newStopSteps() (s stopSteps) {
	s.stopping, s.stop = context.WithCancel(context.Background())
	s.cancelling, s.cancel = context.WithCancel(context.Background())
	s.abandoning, s.abandon = context.WithCancel(context.Background())
	return s
}

// stopAndCancel takes the second step, and the third if ctx ends first. end is the Stop of the consumer or the worker.
func (s stopSteps) stopAndCancel(ctx context.Context, end func(context.Context) error) error {
	s.stop()
	s.cancel()
	endWithin := func(d time.Duration) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), d)
		defer cancel()
		return end(ctx)
	}
	began := time.Now()
	err := end(ctx)
	if err == nil || endWithin(abandonGrace-time.Since(began)) == nil {
		return nil
	}
	s.abandon()
	_ = endWithin(abandonGrace) // The caller is probably about to exit, and an expired lease would count as a crash.
	return err
}

func awaitEnd(ctx context.Context, started bool, done <-chan struct{}) error {
	if !started {
		return nil
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// delayIfAbandoned keeps the messages of a handler that still runs from returning before their lease would have ended.
// Every ack gets the delay, because the broker ignores those that the handler's own ack has passed.
func (p *claim) delayIfAbandoned(acks []Ack) []Ack {
	for i, ack := range acks {
		if p.abandoned && ack.Status == AckRetry {
			acks[i].Delay = min(max(time.Until(p.lease.expiry()), 0), MaxRetryDelay)
			acks[i].Error = cmp.Or(ack.Error, errAbandoned.Error())
		}
	}
	return acks
}
