package client

import (
	"context"
	"time"
)

// BacklogFilter selects a backlog. The zero value selects the sum of all queues over the last hour.
type BacklogFilter struct {
	Queue    string
	From, To time.Time
}

// BacklogPoint is the number of pending messages at one time.
type BacklogPoint struct {
	At      time.Time `json:"at"`
	Pending int64     `json:"pending"`
}

// Backlog is the number of pending messages over time, as a maintainer has sampled it.
type Backlog struct {
	Original
	// Points are in the order of time.
	Points []BacklogPoint `json:"points"`
	// Pending and SampledAt are the newest sample, whatever the time range. Both are zero without one.
	Pending   int64     `json:"pending"`
	SampledAt time.Time `json:"sampledAt"`
	// Trend is empty, shrinking, steady, growing or unknown.
	Trend           string  `json:"trend"`
	ChangePerSecond float64 `json:"changePerSecond"`
	// CatchUp is the time until nothing is pending. It is nil unless Trend is empty or shrinking.
	CatchUp *Seconds `json:"catchUpSeconds"`
}

// Backlog returns the backlog over time. The error for an unknown queue matches [ErrNotFound].
func (c *Client) Backlog(ctx context.Context, filter BacklogFilter) (Backlog, error) {
	query := queryOf("queue", filter.Queue, "from", timeParameter(filter.From), "to", timeParameter(filter.To))
	return callFor[Backlog](ctx, c, Request{Path: "/api/v1/analytics/backlog", Query: query})
}
