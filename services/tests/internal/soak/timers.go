package soak

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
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

// timer is a scheduled message. Its transaction id prevents a second delivery if the request is
// retried.
type timer struct {
	Op        string `json:"op"`
	Queue     string `json:"queue"`
	Partition string `json:"partition"`
	TimerKey  string `json:"timerKey"`
	Txn       string `json:"txn"`
	DelayMS   int64  `json:"delayMs"`
	Payload   []byte `json:"payload"`
}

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
	message, err := json.Marshal(payload{N: s.rounds})
	if err != nil {
		s.tally.unexpectedly("timer", "encode: %v", err)
		return false
	}
	var timers []timer
	for l := from; l < to; l++ {
		due := timersAfter + timersOver*time.Duration(l)/time.Duration(s.cfg.Partitions)
		name := fmt.Sprintf("%d-%d", l, s.rounds)
		timers = append(timers, timer{"schedule", timerQueue(s.cfg), partitionName(l), name, name, due.Milliseconds(), message})
	}
	var response struct {
		Results []struct {
			OK bool `json:"ok"`
		} `json:"results"`
	}
	got, err := s.caller.send(ctx, "timer", func(ctx context.Context, sdk *client.Client) error {
		return sdk.Do(ctx, client.Request{Method: http.MethodPost, Path: "/api/v1/timers", Body: map[string]any{"operations": timers}}, &response)
	})
	if err != nil {
		return false
	}
	if got.fault != nil || len(response.Results) != len(timers) {
		s.tally.unexpectedly("timer unreadable", "%d results for %d timers: %v", len(response.Results), len(timers), got.fault)
		return false
	}
	for i, r := range response.Results {
		if !r.OK {
			s.tally.unexpectedly("timer rejected", "%s", timers[i].TimerKey)
			return false
		}
		s.tally.scheduled.Add(1)
		s.groupLog.store(from+i, s.rounds)
	}
	return true
}
