package client

import (
	"context"
	"net/http"
)

// Limits are the limits of a group in a queue. They hold over all brokers and consumers, and count redeliveries.
// A rate or a maximum of zero means no limit. A burst of zero means one second's worth, and at least 1.
type Limits struct {
	// RatePerSecond and Burst limit the messages that the whole group gets.
	RatePerSecond float64 `json:"ratePerSecond,omitempty"`
	Burst         int     `json:"burst,omitempty"`
	// PartitionRatePerSecond and PartitionBurst limit each partition by itself.
	PartitionRatePerSecond float64 `json:"partitionRatePerSecond,omitempty"`
	PartitionBurst         int     `json:"partitionBurst,omitempty"`
	// ShareRatePerSecond and ShareBurst limit each share by itself. A share is the prefix before the queue's
	// fairnessSeparator, or else the partition.
	ShareRatePerSecond float64 `json:"shareRatePerSecond,omitempty"`
	ShareBurst         int     `json:"shareBurst,omitempty"`
	// MaxRunning limits the messages that the group has leased at once, and ShareMaxRunning those of each share.
	// Each is at most 10,000.
	MaxRunning      int `json:"maxRunning,omitempty"`
	ShareMaxRunning int `json:"shareMaxRunning,omitempty"`
}

// GroupLimits are the limits that a group has, with their default bursts filled in.
type GroupLimits struct {
	Original
	Limits
}

// SetLimits replaces all limits of a group, and creates the queue if needed. The group need not exist. Setting the same
// limits again changes nothing, so a program can call it at every start.
func (c *Client) SetLimits(ctx context.Context, queue, group string, limits Limits) (GroupLimits, error) {
	return callFor[GroupLimits](ctx, c, Request{Method: http.MethodPut, Path: limitsPath(queue, group), Body: limits, Idempotent: true})
}

// Limits returns the limits of a group, which are zero if it has none.
func (c *Client) Limits(ctx context.Context, queue, group string) (GroupLimits, error) {
	return callFor[GroupLimits](ctx, c, Request{Method: http.MethodGet, Path: limitsPath(queue, group), Idempotent: true})
}

// DeleteLimits removes the limits of a group. A group without any is not an error.
func (c *Client) DeleteLimits(ctx context.Context, queue, group string) (GroupLimits, error) {
	return callFor[GroupLimits](ctx, c, Request{Method: http.MethodDelete, Path: limitsPath(queue, group), Idempotent: true})
}

func limitsPath(queue, group string) string { return Path(groupOfQueuePath+"/limits", group, queue) }
