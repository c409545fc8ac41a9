package client

import (
	"context"
	"net/http"
)

// Limits are the rate limits of a group in a queue. They hold over all brokers and consumers, and count redeliveries.
// A rate of zero means no limit. A burst of zero means one second's worth, and at least 1.
type Limits struct {
	// RatePerSecond and Burst limit the messages that the whole group gets.
	RatePerSecond float64 `json:"ratePerSecond,omitempty"`
	Burst         int     `json:"burst,omitempty"`
	// PartitionRatePerSecond and PartitionBurst limit each partition by itself.
	PartitionRatePerSecond float64 `json:"partitionRatePerSecond,omitempty"`
	PartitionBurst         int     `json:"partitionBurst,omitempty"`
}

// GroupLimits are the limits that a group has, with their default bursts filled in.
type GroupLimits struct {
	Original
	Limits
}

// SetLimits replaces the rate limits of a group. The queue must exist, but the group need not. Setting the same
// limits again changes nothing, so a program can call it at every start.
func (c *Client) SetLimits(ctx context.Context, queue, group string, limits Limits) (GroupLimits, error) {
	return callFor[GroupLimits](ctx, c, Request{Method: http.MethodPut, Path: limitsPath(queue, group), Body: limits, Idempotent: true})
}

// Limits returns the rate limits of a group, which are zero if it has none.
func (c *Client) Limits(ctx context.Context, queue, group string) (GroupLimits, error) {
	return callFor[GroupLimits](ctx, c, Request{Method: http.MethodGet, Path: limitsPath(queue, group), Idempotent: true})
}

// DeleteLimits removes the rate limits of a group. A group without any is not an error.
func (c *Client) DeleteLimits(ctx context.Context, queue, group string) (GroupLimits, error) {
	return callFor[GroupLimits](ctx, c, Request{Method: http.MethodDelete, Path: limitsPath(queue, group), Idempotent: true})
}

func limitsPath(queue, group string) string { return Path(groupOfQueuePath+"/limits", group, queue) }
