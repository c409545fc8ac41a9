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

// maxWaitRequest is the longest request of a wait, because proxies end one that is silent for 30 seconds or more.
const maxWaitRequest = 25 * time.Second

// WaitOptions say what to wait for. The zero value means all that the queue holds now.
type WaitOptions struct {
	// Message is the result of a push. It excludes Partition and Offset. A message of [Client.SendTx] has no offset yet, so
	// wait for its partition after the commit.
	Message *PushResult
	// Partition limits the wait to all that it holds now, and with Offset to one message.
	Partition string
	Offset    *int64
	// Unordered says that Offset is that of an unordered message.
	Unordered Unordered
	// Timeout is how long to wait, and zero means [DefaultWaitTimeout]. With a negative one, the call returns the present state.
	Timeout time.Duration
}

// Wait returns when a group has passed a message, a partition or a queue, cannot do so, or the time is up. None of these
// is an error, so compare the state with [WaitCompleted]. The wait goes on through an outage, whose error it returns
// if that lasts until the timeout.
func (c *Client) Wait(ctx context.Context, queue, group string, o WaitOptions) (WaitState, error) {
	deadline := time.Now().Add(max(cmp.Or(o.Timeout, DefaultWaitTimeout), 0))
	body := struct {
		Partition   string    `json:"partition,omitempty"`
		PartitionID string    `json:"partitionId,omitempty"`
		Offset      *int64    `json:"offset,omitempty"`
		Unordered   Unordered `json:"ordered,omitempty"`
		Timeout     int64     `json:"timeout"`
		// Resume keeps later pushes from prolonging the wait.
		Resume string `json:"resume,omitempty"`
	}{Partition: o.Partition, Offset: o.Offset, Unordered: o.Unordered && o.Offset != nil}
	switch m := o.Message; {
	case m == nil:
	case o.Partition != "" || o.Offset != nil:
		return "", invalid("a wait takes either Message, or Partition and Offset")
	case m.PartitionID == "":
		return "", invalid("the message has no offset to wait for, because it is buffered or delayed, or has failed; to wait for a SendTx, wait for its partition")
	default:
		body.PartitionID, body.Offset = m.PartitionID, &m.Offset
	}
	request := Request{Method: http.MethodPost, Path: Path(groupOfQueuePath+"/wait", group, queue), Body: &body, MaxAttempts: 1, expect: `"state"`}
	for failures := 0; ; {
		var result struct {
			State  WaitState
			Resume string
		}
		sent := time.Now()
		request.Wait = min(max(time.Until(deadline), 0), maxWaitRequest)
		body.Timeout = roundUp(request.Wait, time.Millisecond)
		err := c.Do(ctx, request, &result)
		left := time.Until(deadline)
		pause := min(minEmptyPop-time.Since(sent), left) // A broker that stops responds at once.
		switch failures++; {
		case err == nil && result.State == WaitTimeout && left > 0:
			failures, body.Resume = 0, cmp.Or(result.Resume, body.Resume)
		case Temporary(err) && left > 0:
			pause = min(backoff(failures, err), left)
		case (Temporary(err) || c.mayRotate(err)) && failures < c.config.MaxAttempts:
			pause = backoff(failures, err)
		default:
			return result.State, err
		}
		if !sleep(ctx, pause) {
			return "", ctx.Err()
		}
	}
}
