package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	sdk "github.com/queenmq/queen/pkg/client"
)

// sdkShare is the share of the hand-written driver's throughput that the SDK must reach.
const sdkShare = 0.9

func runSDKW1(ctx context.Context, b *bench, out *outcome) error {
	return b.single(ctx, func(s *stack) error { return b.againstDriver(ctx, s, out, w1Flow(), w1Outstanding) })
}

func runSDKW4(ctx context.Context, b *bench, out *outcome) error {
	f := b.scale.w4Flow()
	return b.single(ctx, func(s *stack) error {
		if err := s.makePartitions(ctx, f.shape.Queue, f.shape.Partitions); err != nil {
			return err
		}
		return b.againstDriver(ctx, s, out, f, w4Outstanding)
	})
}

// againstDriver compares the SDK with the driver in a closed loop. The driver sends transaction ids
// too, because the SDK always does.
func (b *bench) againstDriver(ctx context.Context, s *stack, out *outcome, f flow, outstanding int64) error {
	f.rate, f.outstanding, f.shape.ClientIDs = 0, outstanding, true
	load, err := newWorkload(f.shape)
	if err != nil {
		return err
	}
	variants := []variant{
		{"driver", s, func() runner { return f.prepare(s, load) }},
		{"SDK", s, func() runner { return &sdkRun{flowRun: f.prepare(s, load), seed: maphash.MakeSeed()} }},
	}
	got, err := b.alternate(ctx, variants...)
	if err != nil {
		return err
	}
	out.addFailures(got...)
	out.add("acknowledged, SDK/driver", "", ratios(got[1], got[0], block.ackRate), atLeast(sdkShare))
	for i, v := range variants {
		out.addInfo(v.name, "msg/s", each(got[i], block.ackRate))
		out.addInfo(v.name+", client CPU", "µs/msg", each(got[i], block.driverCPU))
		out.addInfo(v.name+", server CPU", "µs/msg", each(got[i], block.serverCPU))
	}
	return nil
}

// sdkRun is a run of a flow through one Producer and one Consumer with their default settings. Like
// the driver, it neither encodes nor decodes payloads. A message counts as acknowledged when its
// handler returns, and the run ends by checking that the broker has every ack.
type sdkRun struct {
	*flowRun
	seed maphash.Seed
	// balance is the sum of the hashes of the sent ids minus that of the handled ones. Unlike the
	// counts, it shows a lost message beside a repeated one.
	balance atomic.Uint64
}

func (r *sdkRun) run(ctx context.Context, stop <-chan struct{}, w *window) {
	if err := r.exchange(ctx, stop, w); err != nil {
		r.ack.fail(err, 1)
	}
}

func (r *sdkRun) exchange(ctx context.Context, stop <-chan struct{}, w *window) error {
	c, err := sdk.New(sdk.Config{URLs: r.addrs})
	if err != nil {
		return err
	}
	defer c.Close()
	producer, err := c.NewProducer(sdk.ProducerConfig{})
	if err != nil {
		return err
	}
	consumer, err := sdk.NewConsumer(c, sdk.ConsumerConfig{Queue: r.shape.Queue, Group: groupName(0)}, r.handle)
	if err != nil {
		return err
	}
	consumed := make(chan error, 1)
	go func() { consumed <- consumer.Run(ctx) }()

	pushing, cancel := withStop(ctx, stop)
	defer cancel()
	l := r.loop()
	l.sender = func(worker int) sender { return r.sender(producer, worker) }
	drive(pushing, l, w, r.push)
	r.drain(ctx)
	if err := errors.Join(producer.Close(ctx), consumer.Stop(ctx), <-consumed); err != nil {
		return err
	}
	if r.balance.Load() != 0 {
		return errors.New("the handled messages are not those that were sent")
	}
	depth, err := c.Depth(ctx, r.shape.Queue, sdk.DepthOptions{Group: groupName(0)})
	if err == nil && depth.Pending != 0 {
		err = fmt.Errorf("%d handled messages were not acknowledged", depth.Pending)
	}
	return err
}

// sender returns a sender that produces the messages of one request and waits for their results.
func (r *sdkRun) sender(producer *sdk.Producer, worker int) sender {
	rng := newRand(int(time.Now().UnixNano()) + worker)
	var results sync.WaitGroup
	done := func(result sdk.PushResult, err error) {
		defer results.Done()
		if err == nil && result.Status != sdk.Queued {
			err = fmt.Errorf("a message has the status %s", result.Status)
		}
		if err != nil {
			r.push.fail(err, 1)
		}
		r.balance.Add(maphash.String(r.seed, result.TransactionID))
	}
	return func(ctx context.Context, n int, _ time.Time) (int, error) {
		defer results.Wait()
		for i, payload := range r.load.payloads[n%distinctBodies] {
			message := sdk.Outgoing{Queue: r.shape.Queue, Partition: partitionName(r.shape.partition(n, i, rng)), Payload: json.RawMessage(payload)}
			results.Add(1)
			if err := producer.Produce(ctx, message, done); err != nil {
				results.Done()
				return i, err
			}
		}
		return r.shape.Batch, nil
	}
}

func (r *sdkRun) handle(_ context.Context, d *sdk.Delivery[json.RawMessage]) error {
	r.balance.Add(-maphash.String(r.seed, d.TransactionID))
	r.ack.messages.Add(1)
	return nil
}
