package client

import (
	"cmp"
	"context"
	"net/http"
	"time"
)

// WaitState is the result of [Client.Wait].
type WaitState string

// The states with which a wait ends.
const (
	// WaitCompleted means that the group has completed all of the messages.
	WaitCompleted WaitState = "completed"
	// WaitSkipped means that it has passed them, but is not known to have completed all, as after a dead letter or a seek.
	WaitSkipped WaitState = "skipped"
	// WaitHalted and WaitPaused mean that it will not reach them without an operator.
	WaitHalted WaitState = "halted"
	WaitPaused WaitState = "paused"
	// WaitTimeout means that it has not passed them yet.
	WaitTimeout WaitState = "timeout"
)

// DefaultWaitTimeout is the default of [WaitOptions.Timeout].
const DefaultWaitTimeout = 30 * time.Second

// WaitOptions say what to wait for. The zero value means all that the queue holds now.
type WaitOptions struct {
	// Message is the result of a push. It excludes Partition and Offset.
	Message *PushResult
	// Partition limits the wait to all that it holds now, and with Offset to one message.
	Partition string
	Offset    *int64
	// Timeout is at most an hour, and zero means [DefaultWaitTimeout]. With a negative one, the call returns the present state.
	Timeout time.Duration
}

// Wait returns when a group has passed a message, a partition or a queue, cannot do so, or the time is up. None of these
// is an error, so compare the state with [WaitCompleted].
func (c *Client) Wait(ctx context.Context, queue, group string, o WaitOptions) (WaitState, error) {
	timeout := cmp.Or(o.Timeout, DefaultWaitTimeout)
	body := struct {
		Partition   string `json:"partition,omitempty"`
		PartitionID string `json:"partitionId,omitempty"`
		Offset      *int64 `json:"offset,omitempty"`
		Timeout     int64  `json:"timeout"`
	}{o.Partition, "", o.Offset, max(timeout.Milliseconds(), 0)}
	switch m := o.Message; {
	case m == nil:
	case o.Partition != "" || o.Offset != nil:
		return "", invalid("a wait takes either Message, or Partition and Offset")
	case m.PartitionID == "":
		return "", invalid("the message has no offset to wait for, because it is buffered or delayed, or has failed")
	default:
		body.PartitionID, body.Offset = m.PartitionID, &m.Offset
	}
	var result struct{ State WaitState }
	err := c.Do(ctx, Request{
		Method: http.MethodPost, Path: Path(groupOfQueuePath+"/wait", group, queue), Body: body, Wait: max(timeout, 0), Idempotent: true,
	}, &result)
	return result.State, err
}
