package main

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	dueLimit = 100 // milliseconds
	// dueShort is shorter than the interval of any poll, so only a hint announces it in time.
	// dueLong is long enough for the polls to see it coming.
	dueShort = 50 * time.Millisecond
	dueLong  = 2 * time.Second
)

// runDue measures, on idle servers, how late a partition reaches a parked pop after a retry delay.
// The pop is parked on another broker than the one that took the ack.
func runDue(ctx context.Context, b *bench, out *outcome) error {
	for _, c := range []struct {
		name   string
		noMesh bool
		delay  time.Duration
		n      int
	}{{"with a mesh", false, dueShort, b.scale.Hops / 3}, {"without a mesh", true, dueLong, b.scale.Hops / 30}} {
		spec := brokerSpec(2)
		spec.noMesh = c.noMesh
		err := b.testbed.withStack(ctx, spec, func(s *stack) error {
			if err := b.awaitBrokers(ctx, s, spec); err != nil {
				return err
			}
			for _, route := range [][2]string{
				{"queue", "/queue/due-queue?"}, {"partition", "/queue/due-partition/partition/" + partitionName(0) + "?"}, {"discovery", "?namespace=due-discovery&"},
			} {
				progress("  %s, %s", route[0], c.name)
				late, err := s.lateness(ctx, "due-"+route[0], "/api/v1/pop"+route[1], c.delay, max(c.n, 1))
				if err != nil {
					return err
				}
				out.add(fmt.Sprintf("late p99, %s, %s", route[0], c.name), "ms", []float64{millis(late, 99)}, under(dueLimit))
				out.addInfo(fmt.Sprintf("late p50, %s, %s", route[0], c.name), "ms", []float64{millis(late, 50)})
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitBrokers waits until the two brokers of a stack exchange hints, if they have a mesh.
func (b *bench) awaitBrokers(ctx context.Context, s *stack, spec stackSpec) error {
	if spec.noMesh {
		return nil
	}
	h, err := newPushProbe(ctx, s)
	if err != nil {
		return err
	}
	defer h.close()
	return h.awaitMesh(ctx, meshChecks*b.scale.CheckInterval)
}

// lateness fails one message n times on the first broker, each time with a delay a little above the
// given one, and pops it on the second. The time counts from before the ack is sent.
func (s *stack) lateness(ctx context.Context, queue, path string, delay time.Duration, n int) (*hdrhistogram.Histogram, error) {
	if err := s.configure(ctx, queue, fmt.Sprintf(`{"namespace":%q,"retryLimit":%d}`, queue, n+1)); err != nil {
		return nil, err
	}
	if err := s.register(ctx, queue); err != nil {
		return nil, err
	}
	if err := s.runOnce(ctx, flow{shape: shape{Queue: queue, Batch: 1, Partitions: 1}, pushers: 1, requests: 1, setup: true}); err != nil {
		return nil, err
	}
	from, to := newClient(s.addrs()[:1], 0), newClient(s.addrs()[1:], 0)
	defer from.close()
	defer to.close()
	pop := newRequest(http.MethodGet, fmt.Sprintf("%sconsumerGroup=%s&wait=true&timeout=%d", path, groupName(0), (requestTimeout/2).Milliseconds()), "")
	late := newHistogram()
	var due time.Time
	for i := 0; ; i++ {
		a, err := to.expect(ctx, pop, http.StatusOK)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			if time.Now().Before(due) {
				return nil, fmt.Errorf("%s was delivered %s early", queue, time.Until(due))
			}
			_ = late.RecordValue(max(time.Since(due).Microseconds(), 1))
		}
		messages, err := scanPop(nil, a.body)
		if err != nil || i == n {
			return late, err
		}
		wait := delay + time.Duration(newRand(i).IntN(100))*time.Millisecond
		body := withFailure(appendAcks(nil, groupName(0), messages), fmt.Sprintf(`"delayMs":%d,`, wait.Milliseconds()))
		due = time.Now().Add(wait)
		if _, err := from.expect(ctx, newRequest(http.MethodPost, "/api/v1/ack/batch", body), http.StatusOK); err != nil {
			return nil, err
		}
	}
}
