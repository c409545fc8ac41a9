package soak

import (
	"context"
	"errors"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// countEvery is the pause between two increments of one client.
const countEvery = 50 * time.Millisecond

const counterKey = "counter"

// counter increments a key and tracks the bounds on its value.
type counter struct {
	cfg    *Config
	caller *caller
	tally  *tally
}

// run increments until ctx ends.
func (c *counter) run(ctx context.Context) {
	for sleep(ctx, countEvery) {
		c.increment(context.WithoutCancel(ctx))
	}
}

// increment adds one. Each attempt without a response may have added another.
func (c *counter) increment(ctx context.Context) {
	var result client.KeyResult
	got, err := c.caller.send(ctx, "count", func(ctx context.Context, sdk *client.Client) (err error) {
		result, err = sdk.IncrKey(ctx, client.KeyIncr{Namespace: c.cfg.Queue, Key: counterKey, Forever: true})
		return err
	})
	c.tally.unknown.Add(int64(got.lost))
	if err != nil {
		return
	}
	if got.fault != nil || !result.Applied {
		c.tally.unexpectedly("count unreadable", "%.200s: %v", result.Raw, got.fault)
		return
	}
	c.tally.incremented.Add(1)
}

// verify reads the key. It must include every confirmed increment, plus at most the number of
// unconfirmed ones.
func (c *counter) verify(ctx context.Context) {
	var value int64
	got, err := c.caller.send(ctx, "read", func(ctx context.Context, sdk *client.Client) error {
		key, err := sdk.GetKey(ctx, c.cfg.Queue, counterKey)
		if err != nil {
			return err
		}
		return key.Decode(&value)
	})
	if err != nil {
		return
	}
	if got.fault != nil && !errors.Is(got.fault, client.ErrNotFound) { // a missing key counts as 0
		c.tally.unexpectedly("read unreadable", "%v", got.fault)
		return
	}
	c.tally.value.Store(value)
	least, more := c.tally.incremented.Load(), c.tally.unknown.Load()
	if value < least || value > least+more {
		c.tally.unexpectedly("counter", "it is %d after %d confirmed increments and %d without a response", value, least, more)
	}
}
