package soak

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"time"
)

// countEvery is the pause between two increments of one client.
const countEvery = 50 * time.Millisecond

const counterKey = "counter"

func counterPath(cfg *Config) string {
	return "/api/v1/kv/" + url.PathEscape(cfg.Queue) + "/" + counterKey
}

// counter increments a key and tracks the bounds on its value.
type counter struct {
	cfg    *Config
	client *client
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
	body, err := json.Marshal(map[string]any{"operations": []any{map[string]any{
		"op": "incr", "ns": c.cfg.Queue, "key": counterKey, "delta": 1, "forever": true,
	}}})
	if err != nil {
		c.tally.unexpectedly("count", "encode: %v", err)
		return
	}
	got, err := c.client.send(ctx, request{"count", http.MethodPost, "/api/v1/kv", body, http.StatusOK})
	c.tally.unknown.Add(int64(got.lost))
	if err != nil {
		return
	}
	var response struct {
		Results []struct {
			Applied bool `json:"applied"`
		} `json:"results"`
	}
	if err := json.Unmarshal(got.body, &response); err != nil || len(response.Results) != 1 || !response.Results[0].Applied {
		c.tally.unexpectedly("count unreadable", "%v: %.200s", err, got.body)
		return
	}
	c.tally.incremented.Add(1)
}

// verify reads the key. It must include every confirmed increment, plus at most the number of
// unconfirmed ones.
func (c *counter) verify(ctx context.Context) {
	got, err := c.client.send(ctx, request{"read", http.MethodGet, counterPath(c.cfg), nil, http.StatusOK})
	if err != nil {
		return
	}
	var response struct {
		Value int64 `json:"value"`
	}
	if err := json.Unmarshal(got.body, &response); err != nil {
		c.tally.unexpectedly("read unreadable", "%v: %.200s", err, got.body)
		return
	}
	c.tally.value.Store(response.Value)
	least, more := c.tally.incremented.Load(), c.tally.unknown.Load()
	if response.Value < least || response.Value > least+more {
		c.tally.unexpectedly("counter", "it is %d after %d confirmed increments and %d without a response", response.Value, least, more)
	}
}
