// Package wakeup lets one goroutine ask another to do its work again, without waiting for it.
package wakeup

import (
	"context"
	"sync/atomic"
	"time"
)

// Send leaves a token in a channel with room for one. A token that is already there stands for this call too.
func Send(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Poll repeats a read at an interval, and sooner when it is kicked. It is safe for concurrent use.
type Poll struct {
	kicked chan struct{}
	next   atomic.Pointer[chan struct{}]
}

// NewPoll returns a Poll that does not run yet.
func NewPoll() *Poll {
	p := &Poll{kicked: make(chan struct{}, 1)}
	p.next.Store(new(make(chan struct{})))
	return p
}

// Kick has Run read now, or right after the read that is under way.
func (p *Poll) Kick() { Send(p.kicked) }

// Next returns a channel that is closed after the next read that has not begun yet.
func (p *Poll) Next() <-chan struct{} { return *p.next.Load() }

// Run calls read after each interval and each kick, until ctx ends. read returns how long to pause
// afterwards, which bounds the reads that kicks can cause.
func (p *Poll) Run(ctx context.Context, interval time.Duration, read func(context.Context) (pause time.Duration)) {
	every := time.NewTicker(interval)
	defer every.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-every.C:
		case <-p.kicked:
		}
		done := *p.next.Swap(new(make(chan struct{})))
		pause := read(ctx)
		close(done)
		time.Sleep(pause)
	}
}
