package client

import (
	"context"
	"iter"
	"time"
)

// Paused is the result of [Client.Pause].
type Paused struct {
	Original
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
	// Warning says, for example, that the group or the partition is not known yet.
	Warning string `json:"warning"`
}

// Pause stops deliveries to a group until the given time, or until a resume if that is zero. Pushes
// continue, and a [Consumer] hands its batches back within about two seconds, or when their running
// handlers return. The group and the partition need not exist yet.
func (c *Client) Pause(ctx context.Context, scope Scope, until time.Time) (Paused, error) {
	request := scope.post("pause", struct {
		Until string `json:"until,omitempty"`
	}{timeParameter(until)})
	request.Idempotent = true
	return callFor[Paused](ctx, c, request)
}

// Resumed is the result of [Client.Resume].
type Resumed struct {
	Original
	// Resumed tells whether the call ended a pause, a halt or a retry delay.
	Resumed bool `json:"resumed"`
	// Paused tells whether the group is still paused in the whole queue.
	Paused bool `json:"paused"`
	// PartitionsResumed counts the halts that a resume of a whole queue ended, and PausesRemaining
	// the pauses of single partitions that it left.
	PartitionsResumed int64  `json:"partitionsResumed"`
	PausesRemaining   int64  `json:"pausesRemaining"`
	Warning           string `json:"warning"`
	// PartitionsWaiting counts the partitions that still wait for a retry after a resume of a whole
	// queue, and WaitsEnded those that [Client.ResumeWaiting] has released.
	PartitionsWaiting int64 `json:"partitionsWaiting"`
	WaitsEnded        int64 `json:"waitsEnded"`
}

// Resume ends the pause of a group and all its halts in a queue. With a partition, it ends that
// partition's pause, halt and retry delay. A halted message gets all its retries back.
func (c *Client) Resume(ctx context.Context, scope Scope) (Resumed, error) {
	request := scope.post("resume", nil)
	request.Wait = bulkWait
	return callFor[Resumed](ctx, c, request)
}

// ResumeWaiting is like [Client.Resume], and also ends the group's retry delays, so that everything
// is retried now. Those messages keep the retries that they have used.
func (c *Client) ResumeWaiting(ctx context.Context, scope Scope) (Resumed, error) {
	request := scope.post("resume", map[string]bool{"waiting": true})
	request.Wait = bulkWait
	return callFor[Resumed](ctx, c, request)
}

// Skipped is the result of [Client.Skip].
type Skipped struct {
	Original
	Offset int64 `json:"offset"`
	// DeadLettered is false if retention had already deleted the message.
	DeadLettered bool `json:"deadLettered"`
}

// Skip dead-letters the message at the head of a partition, so that the group continues with the next.
// Take the offset from [StuckPartition.Offset] or [Cursor.SkipOffset]. If another message is at the
// head, nothing is skipped and the error has the status 409, so a repeated call cannot skip a second one.
// For an unordered message, set [Scope.Unordered].
func (c *Client) Skip(ctx context.Context, scope Scope, offset int64) (Skipped, error) {
	if scope.Partition == "" {
		return Skipped{}, invalid("a skip needs a partition")
	}
	return callFor[Skipped](ctx, c, scope.post("skip", struct {
		Offset    int64     `json:"offset"`
		Unordered Unordered `json:"ordered,omitempty"`
	}{offset, scope.Unordered}))
}

// StuckPartition is a partition in which a group makes no progress at present. With Unordered, it is one
// message, which holds up no other; a partition can have many of those.
type StuckPartition struct {
	Original
	Partition   string    `json:"partition"`
	PartitionID string    `json:"partitionId"`
	Unordered   Unordered `json:"ordered,omitempty"`
	// State is the first that applies of halted, paused, waiting, expiring and running. The last two mean that the
	// lease keeps expiring, or that a handler has outlasted it. LastError then says what to do.
	State string `json:"state"`
	// Worker names the holder of its lease.
	Worker string `json:"worker,omitempty"`
	// Offset and TransactionID name the message at the head. Offset is nil if none is pending.
	Offset        *int64    `json:"offset"`
	TransactionID string    `json:"transactionId"`
	Attempts      int       `json:"attempts"`
	LastError     string    `json:"lastError"`
	Since         time.Time `json:"since"`
	// Until is zero if only a resume or a skip ends the state.
	Until time.Time `json:"until"`
}

// Stuck lists the partitions in which a group makes no progress, by name. A state that is not
// empty selects one of those of [StuckPartition].
func (c *Client) Stuck(ctx context.Context, scope Scope, state string) iter.Seq2[StuckPartition, error] {
	query := pageQueryOf(listPageSize, "partition", scope.Partition, "state", state)
	return listOf[StuckPartition](ctx, c, Path(groupOfQueuePath+"/stuck", scope.Group, scope.Queue), query, "partitions")
}
