package soak

import (
	"context"
	"fmt"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// timersAtOnce is the number of timers scheduled in one request.
const timersAtOnce = 100

// The timers of a round are due from timersAfter on, which leaves time for the request, and are
// spread over timersOver.
const (
	timersAfter = time.Second
	timersOver  = 3 * time.Second
)

// timerQueue returns the queue that the timers deliver to.
func timerQueue(cfg *Config) string { return cfg.Queue + "-timers" }

// scheduler schedules one message for each partition, and starts the next round when all have
// arrived.
type scheduler struct {
	cfg      *Config
	caller   *caller
	tally    *tally
	groupLog *groupLog
	rounds   int // rounds started
}

func (s *scheduler) run(ctx context.Context) {
	for ctx.Err() == nil {
		s.rounds++
		for from := 0; from < s.cfg.Partitions; from += timersAtOnce {
			if !s.schedule(context.WithoutCancel(ctx), from, min(from+timersAtOnce, s.cfg.Partitions)) {
				return
			}
		}
		for s.groupLog.rest() > 0 && sleep(ctx, restEvery) {
			continue
		}
	}
}

// schedule returns false if the partitions cannot continue.
func (s *scheduler) schedule(ctx context.Context, from, to int) bool {
	var timers []client.TimerOp
	for l := from; l < to; l++ {
		due := timersAfter + timersOver*time.Duration(l)/time.Duration(s.cfg.Partitions)
		name := fmt.Sprintf("%d-%d", l, s.rounds)
		timers = append(timers, client.TimerSet{Key: name, Delay: due, Message: client.Outgoing{
			Queue: timerQueue(s.cfg), Partition: partitionName(l), TransactionID: name, Payload: payload{N: s.rounds},
		}})
	}
	var results []client.TimerResult
	got, err := s.caller.send(ctx, "timer", func(ctx context.Context, sdk *client.Client) (err error) {
		results, err = sdk.ApplyTimers(ctx, timers...)
		return err
	})
	if err != nil {
		return false
	}
	if got.fault != nil {
		s.tally.unexpectedly("timer unreadable", "%v", got.fault)
		return false
	}
	for i, r := range results {
		if !r.OK {
			s.tally.unexpectedly("timer rejected", "%.200s", r.Raw)
			return false
		}
		s.tally.scheduled.Add(1)
		s.groupLog.store(from+i, s.rounds)
	}
	return true
}
