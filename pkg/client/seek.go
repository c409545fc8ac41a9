package client

import (
	"context"
	"time"
)

// SeekTarget is where a seek moves cursors. The zero value is not a target.
type SeekTarget struct {
	member string
	value  any
}

// ToStart targets the oldest retained message.
func ToStart() SeekTarget { return SeekTarget{"toStart", true} }

// ToEnd targets the next message to be pushed.
func ToEnd() SeekTarget { return SeekTarget{"toEnd", true} }

// ToTime targets the first message that was pushed at or after t.
func ToTime(t time.Time) SeekTarget { return SeekTarget{"timestamp", t.UTC().Format(time.RFC3339Nano)} }

// ToOffset targets one message, which must be retained or the next to be pushed. It needs a partition,
// and [Scope.Unordered] for an unordered message.
func ToOffset(offset int64) SeekTarget { return SeekTarget{"offset", offset} }

// Sought is the result of [Client.Seek].
type Sought struct {
	Original
	// Partitions counts the partitions whose cursor was set.
	Partitions int64  `json:"partitionsUpdated"`
	Warning    string `json:"warning"`
}

// Seek moves the cursors of a group, and ends their leases, retry delays and halts. It creates the
// cursors of a group that has not read the queue yet. The error matches [ErrNotFound] if the scope
// has no partition.
func (c *Client) Seek(ctx context.Context, scope Scope, target SeekTarget) (Sought, error) {
	sought, err := seekCall[Sought](ctx, c, scope, target, false)
	if err == nil && scope.Partition != "" {
		sought.Partitions = 1
	}
	return sought, err
}

// SeekPreview is what a seek would do.
type SeekPreview struct {
	Original
	// Partitions counts the partitions in which the position would change.
	Partitions int64 `json:"partitions"`
	// Skipped counts the pending messages that the group would pass, and Redelivered the earlier ones
	// that would become pending.
	Skipped     int64 `json:"skipped"`
	Redelivered int64 `json:"redelivered"`
	LeasesEnded int64 `json:"leasesEnded"`
	HaltsEnded  int64 `json:"haltsEnded"`
}

// PreviewSeek returns what [Client.Seek] would do, and changes nothing.
func (c *Client) PreviewSeek(ctx context.Context, scope Scope, target SeekTarget) (SeekPreview, error) {
	return seekCall[SeekPreview](ctx, c, scope, target, true)
}

func seekCall[T any](ctx context.Context, c *Client, scope Scope, target SeekTarget, preview bool) (T, error) {
	// In one partition the broker would take a missing target for the end, and skip the backlog.
	if target.member == "" {
		var zero T
		return zero, invalid("the seek has no target; use ToStart, ToEnd, ToTime or ToOffset")
	}
	action := "seek"
	if preview {
		action = "seek-preview"
	}
	body := map[string]any{target.member: target.value}
	if scope.Unordered && target.member == "offset" {
		body["ordered"] = false
	}
	request := scope.post(action, body)
	request.Wait, request.Idempotent = bulkWait, preview
	return callFor[T](ctx, c, request)
}
