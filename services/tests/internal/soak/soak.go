package soak

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

const (
	progressEvery = 5 * time.Second
	restEvery     = 50 * time.Millisecond
)

// run is one run of a load.
type run struct {
	cfg     *Config
	tally   *tally
	caller  *caller
	logs    []*groupLog // one per group
	timers  *scheduler  // nil without timers
	pushers *pushers
	began   time.Time
}

// Run generates the load, waits until everything is delivered and acked, and verifies the outcome.
// Cancelling ctx stops only the pushes.
func Run(ctx context.Context, cfg Config) (Result, error) {
	if err := cfg.Validate(); err != nil {
		return Result{}, err
	}
	r := &run{cfg: &cfg, tally: newTally(), began: time.Now()}
	var err error
	if r.caller, err = newCaller(&cfg, r.tally); err != nil {
		return Result{}, err
	}
	defer r.caller.transport.CloseIdleConnections()
	for g := range cfg.Groups {
		r.logs = append(r.logs, newGroupLog(groupName(g), &cfg, r.tally))
	}
	if cfg.Timers {
		b := newGroupLog("timers", &cfg, r.tally)
		b.delivered, b.acknowledged = &r.tally.fired, &r.tally.done
		r.timers = &scheduler{cfg: &cfg, caller: r.caller, tally: r.tally, groupLog: b}
	}
	background, stopTasks := context.WithCancel(context.WithoutCancel(ctx))
	var tasks sync.WaitGroup
	tasks.Go(func() { r.caller.renew(background) })
	tasks.Go(func() { r.progress(background) })
	r.consume(background, &tasks)
	r.load(ctx)
	r.drain()
	stopTasks()
	tasks.Wait()
	r.verify(context.WithoutCancel(ctx))
	if !cfg.Keep && r.result().OK {
		r.remove(context.WithoutCancel(ctx))
	}
	return r.result(), nil
}

func groupName(g int) string { return "group-" + strconv.Itoa(g) }

// load pushes, schedules timers and increments the counter for the configured time.
func (r *run) load(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.For)
	defer cancel()
	var wg sync.WaitGroup
	r.pushers = newPushers(r.cfg, r.caller, r.tally, r.logs)
	for i := range r.cfg.Pushers {
		wg.Go(func() { r.pushers.run(ctx, i) })
	}
	for range r.cfg.Counters {
		wg.Go(func() { (&counter{r.cfg, r.caller, r.tally}).run(ctx) })
	}
	if r.timers != nil {
		wg.Go(func() { r.timers.run(ctx) })
	}
	wg.Wait()
}

// consume starts the groups.
func (r *run) consume(ctx context.Context, wg *sync.WaitGroup) {
	for _, b := range r.logs {
		for range r.cfg.Consumers {
			c := newConsumer(r.cfg, r.caller, r.tally, b, r.cfg.Queue, b.name)
			wg.Go(func() { c.run(ctx) })
		}
	}
	if r.timers != nil {
		c := newConsumer(r.cfg, r.caller, r.tally, r.timers.groupLog, timerQueue(r.cfg), r.timers.groupLog.name)
		wg.Go(func() { c.run(ctx) })
	}
}

// rest returns the number of messages that the groups have not yet acked.
func (r *run) rest() int {
	n := 0
	for _, b := range r.logs {
		n += b.rest()
	}
	if r.timers != nil {
		n += r.timers.groupLog.rest()
	}
	return n
}

// drain waits until everything is acked or progress stops.
func (r *run) drain() {
	least, since := r.rest(), time.Now()
	for {
		rest := r.rest()
		switch {
		case rest == 0:
			return
		case rest < least:
			least, since = rest, time.Now()
		case time.Since(since) > r.cfg.Timeout:
			r.tally.problem("%d messages are not acknowledged after %v without progress", rest, r.cfg.Timeout)
			return
		}
		time.Sleep(restEvery)
	}
}

func (r *run) verify(ctx context.Context) {
	for _, b := range r.logs {
		b.close(func(partition int) int { return int(r.pushers.attempted[partition].Load()) })
	}
	if r.timers != nil {
		r.timers.groupLog.close(func(int) int { return r.timers.rounds })
	}
	if r.cfg.Counters > 0 {
		(&counter{r.cfg, r.caller, r.tally}).verify(ctx)
	}
}

// remove deletes the run's queues and key.
func (r *run) remove(ctx context.Context) {
	queues := []string{r.cfg.Queue}
	if r.timers != nil {
		queues = append(queues, timerQueue(r.cfg))
	}
	// send counts any error.
	for _, queue := range queues {
		_, _ = r.caller.send(ctx, "delete", func(ctx context.Context, sdk *client.Client) error {
			_, err := sdk.DeleteQueue(ctx, queue)
			return err
		})
	}
	if r.cfg.Counters > 0 {
		_, _ = r.caller.send(ctx, "delete", func(ctx context.Context, sdk *client.Client) error {
			_, err := sdk.DeleteKey(ctx, client.KeyDelete{Namespace: r.cfg.Queue, Key: counterKey})
			return err
		})
	}
}

func (r *run) result() Result {
	v := r.tally.result()
	v.Seconds = float64(time.Since(r.began).Milliseconds()) / 1000
	v.Rest = int64(r.rest())
	v.OK = v.OK && v.Rest == 0 && v.Pushed > 0
	return v
}

// progress reports an interim result periodically.
func (r *run) progress(ctx context.Context) {
	if r.cfg.Progress == nil {
		return
	}
	t := time.NewTicker(progressEvery)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			r.cfg.Progress(r.result())
		}
	}
}
