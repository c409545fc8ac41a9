package soak

import (
	"context"
	"net/http"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// countEvery is the pause between two increments of one client.
const countEvery = 50 * time.Millisecond

const counterKey = "counter"

func counterPath(cfg *Config) string {
	return client.Path("/api/v1/kv/%s/%s", cfg.Queue, counterKey)
}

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
	body := map[string]any{"operations": []any{map[string]any{
		"op": "incr", "ns": c.cfg.Queue, "key": counterKey, "delta": 1, "forever": true,
	}}}
	var response struct {
		Results []struct {
			Applied bool `json:"applied"`
		} `json:"results"`
	}
	got, err := c.caller.send(ctx, "count", func(ctx context.Context, sdk *client.Client) error {
		return sdk.Do(ctx, client.Request{Method: http.MethodPost, Path: "/api/v1/kv", Body: body}, &response)
	})
	c.tally.unknown.Add(int64(got.lost))
	if err != nil {
		return
	}
	if got.fault != nil || len(response.Results) != 1 || !response.Results[0].Applied {
		c.tally.unexpectedly("count unreadable", "%+v: %v", response, got.fault)
		return
	}
	c.tally.incremented.Add(1)
}

// verify reads the key. It must include every confirmed increment, plus at most the number of
// unconfirmed ones.
func (c *counter) verify(ctx context.Context) {
	var response struct {
		Value int64 `json:"value"`
	}
	got, err := c.caller.send(ctx, "read", func(ctx context.Context, sdk *client.Client) error {
		return sdk.Do(ctx, client.Request{Path: counterPath(c.cfg)}, &response)
	})
	if err != nil {
		return
	}
	if got.fault != nil {
		c.tally.unexpectedly("read unreadable", "%v", got.fault)
		return
	}
	c.tally.value.Store(response.Value)
	least, more := c.tally.incremented.Load(), c.tally.unknown.Load()
	if response.Value < least || response.Value > least+more {
		c.tally.unexpectedly("counter", "it is %d after %d confirmed increments and %d without a response", response.Value, least, more)
	}
}
