package soak

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// padding gives messages the size of small events.
const padding = 230

// payload is a message.
type payload struct {
	N int    `json:"n"`
	D string `json:"d"`
}

// pushers holds the state of the producers. Each partition has one producer.
type pushers struct {
	cfg       *Config
	caller    *caller
	tally     *tally
	logs      []*groupLog
	attempted []atomic.Int64 // the highest number of each partition that was ever sent
	turn      atomic.Int64
	began     time.Time
}

func newPushers(cfg *Config, c *caller, t *tally, logs []*groupLog) *pushers {
	return &pushers{cfg: cfg, caller: c, tally: t, logs: logs, attempted: make([]atomic.Int64, cfg.Partitions), began: time.Now()}
}

// run pushes to every n-th partition, one message to each in turn, until ctx ends.
func (p *pushers) run(ctx context.Context, worker int) {
	for n := 1; ; n++ {
		for partition := worker; partition < p.cfg.Partitions; partition += p.cfg.Pushers {
			if !p.throttle(ctx) || !p.push(context.WithoutCancel(ctx), partition, n) {
				return
			}
		}
	}
}

// throttle waits until the combined rate limit allows the next message.
func (p *pushers) throttle(ctx context.Context) bool {
	if p.cfg.Rate > 0 {
		at := time.Duration(float64(p.turn.Add(1)-1) / p.cfg.Rate * float64(time.Second))
		if wait := at - time.Since(p.began); wait > 0 {
			t := time.NewTimer(wait)
			defer t.Stop()
			select {
			case <-ctx.Done():
			case <-t.C:
			}
		}
	}
	return ctx.Err() == nil
}

// push sends one message until it is stored. It returns false if it gives up, and the partition
// then cannot continue.
func (p *pushers) push(ctx context.Context, partition, n int) bool {
	p.attempted[partition].Store(int64(n))
	message := client.Outgoing{
		Queue: p.cfg.Queue, Partition: partitionName(partition), TransactionID: fmt.Sprintf("%d-%d", partition, n),
		Payload: payload{N: n, D: strings.Repeat("x", padding)},
	}
	for lost, until := 0, time.Now().Add(p.cfg.Timeout); ; {
		var results []client.PushResult
		got, err := p.caller.send(ctx, "push", func(ctx context.Context, sdk *client.Client) (err error) {
			results, err = sdk.Push(ctx, message)
			return err
		})
		if err != nil {
			return false
		}
		lost += got.lost
		status := client.PushStatus("unreadable")
		if results != nil {
			status = results[0].Status
		}
		if status == client.Queued || status == client.Duplicate && lost > 0 {
			p.tally.pushed.Add(1)
			for _, b := range p.logs {
				b.store(partition, n)
			}
			return true
		}
		p.tally.unexpectedly("push "+string(status), "partition %d, %d: %+v, error %v", partition, n, results, got.fault)
		if status == client.Duplicate || time.Now().After(until) {
			return false
		}
		lost++
		sleep(ctx, pauseMax)
	}
}
