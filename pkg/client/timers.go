package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"
)

// TimerOp is a [TimerSet] or a [TimerCancel].
type TimerOp interface {
	timerMembers(ctx context.Context, c *Client) (map[string]any, error)
}

// TimerSet schedules a message. It replaces the timer that has the same queue and key. If that one is
// being fired, both are delivered.
type TimerSet struct {
	// Key is required, and names the timer within the message's queue.
	Key string
	// Delay counts from now by the database's clock. With zero or less, the timer is due at once.
	Delay time.Duration
	// Message is pushed when the timer fires. Deduplication does not apply to it.
	Message Outgoing
}

// TimerCancel cancels a timer.
type TimerCancel struct{ Queue, Key string }

func (o TimerSet) timerMembers(ctx context.Context, c *Client) (map[string]any, error) {
	if o.Key == "" {
		return nil, invalid("the timer has no Key")
	}
	item, err := c.prepare(ctx, o.Message)
	if err = cmp.Or(err, item.rejectDelay("a timer")); err != nil {
		return nil, err
	}
	m := map[string]any{
		"op": "schedule", "queue": item.queue, "timerKey": o.Key, "partition": item.partition, "txn": item.transactionID,
		"delayMs": roundUp(max(o.Delay, 0), time.Millisecond), "payload": []byte(item.payload), // in base64, because encoding/json would reformat it
	}
	setIfGiven(m, "ordered", item.unordered)
	if len(item.headers) > 0 {
		m["headers"] = item.headers
	}
	return m, nil
}

var _ TimerOp = TimerCancel{}

func (o TimerCancel) timerMembers(context.Context, *Client) (map[string]any, error) {
	return map[string]any{"op": "cancel", "queue": o.Queue, "timerKey": o.Key}, nil
}

// timerOperations returns the operations as the API takes them.
func (c *Client) timerOperations(ctx context.Context, ops []TimerOp) ([]map[string]any, error) {
	return convertEach("timer operation", ops, func(op TimerOp) (map[string]any, error) {
		if op == nil {
			return nil, errNilOperation
		}
		return op.timerMembers(ctx, c)
	})
}

// TimerStatus is the outcome of a [TimerOp].
type TimerStatus string

// The statuses of an operation on a timer.
const (
	TimerScheduled   TimerStatus = "scheduled"
	TimerRescheduled TimerStatus = "rescheduled"
	TimerCancelled   TimerStatus = "cancelled"
	// TimerAbsent means that the timer to cancel has fired or never existed.
	TimerAbsent TimerStatus = "absent"
	// TimerTooLate means that the timer is being fired, so the cancel was not applied. A cancel in a
	// transaction is never too late.
	TimerTooLate TimerStatus = "too_late"
)

// TimerResult is the result of a [TimerOp].
type TimerResult struct {
	Original
	// OK is false if the operation was not applied.
	OK            bool        `json:"ok"`
	Status        TimerStatus `json:"status"`
	Queue         string      `json:"queue"`
	Key           string      `json:"timerKey"`
	TransactionID string      `json:"txn"`
	// MessageID is the id that the message will have.
	MessageID string    `json:"messageId"`
	DeliverAt time.Time `json:"deliverAt"`
}

// ErrTimerTooLate means that a timer is being fired, so it can no longer be cancelled.
var ErrTimerTooLate = errors.New("the timer is being fired and can no longer be changed")

// SetTimer schedules a message. Timers fire only while a sweeper runs.
func (c *Client) SetTimer(ctx context.Context, timer TimerSet) (TimerResult, error) {
	return only(c.ApplyTimers(ctx, timer))
}

// CancelTimer cancels a timer, or returns [ErrTimerTooLate]. The status is [TimerAbsent] if there is none.
func (c *Client) CancelTimer(ctx context.Context, queue, key string) (TimerResult, error) {
	// Unlike a batch, this route is never blocked by a switch or a quota.
	var raw json.RawMessage
	if err := c.DoOnce(ctx, Request{Method: http.MethodDelete, Path: Path(timerPath, queue, key)}, &raw); err != nil {
		return TimerResult{}, err
	}
	result, err := decodeResult[TimerResult](raw)
	if err == nil && result.Status == TimerTooLate {
		err = ErrTimerTooLate
	}
	return result, err
}

// ApplyTimers runs up to 256 operations in one database transaction, one for each timer. Check OK
// in each result. After a lost response the error matches [ErrOutcomeUnknown], because a repeat would
// schedule a timer again that has fired meanwhile.
func (c *Client) ApplyTimers(ctx context.Context, ops ...TimerOp) ([]TimerResult, error) {
	operations, err := c.timerOperations(ctx, ops)
	if err != nil || len(ops) == 0 {
		return nil, err
	}
	var response struct{ Results []json.RawMessage }
	request := Request{Method: http.MethodPost, Path: "/api/v1/timers", Body: map[string]any{"operations": operations}}
	if err := c.DoOnce(ctx, request, &response); err != nil {
		return nil, err
	}
	return decodeResults[TimerResult](response.Results, len(ops))
}

const (
	timersPath = "/api/v1/timers/%s"
	timerPath  = timersPath + "/%s"
)

// Timer is a message that waits for its time.
type Timer struct {
	Original
	Queue         string            `json:"queue"`
	Key           string            `json:"timerKey"`
	Partition     string            `json:"partition"`
	Unordered     Unordered         `json:"ordered,omitempty"`
	TransactionID string            `json:"txn"`
	MessageID     string            `json:"messageId"`
	DeliverAt     time.Time         `json:"deliverAt"`
	Headers       map[string]string `json:"headers"`
	// Payload is nil in a list. It is as it was sent, so PayloadZstd and Encrypted describe it.
	Payload     []byte `json:"payload"`
	PayloadZstd bool   `json:"payloadZstd"`
	Encrypted   bool   `json:"encrypted"`
	ProducerSub string `json:"producerSub"`
	// Attempts counts the failed deliveries, and LastError describes the last one.
	Attempts  int    `json:"attempts"`
	LastError string `json:"lastError"`
	// Claimed reports that the timer is being fired.
	Claimed   bool      `json:"claimed"`
	CreatedAt time.Time `json:"createdAt"`
	UpdatedAt time.Time `json:"updatedAt"`
}

// GetTimer reads a timer. The error matches [ErrNotFound] if it has fired or never existed.
func (c *Client) GetTimer(ctx context.Context, queue, key string) (Timer, error) {
	result, err := callFor[struct {
		Timer
		Found bool
	}](ctx, c, Request{Path: Path(timerPath, queue, key)})
	if err == nil && !result.Found {
		return Timer{}, fmt.Errorf("timer %q of queue %q: %w", key, queue, ErrNotFound)
	}
	return result.Timer, err
}

// Timers lists the timers of a queue in byte order of their keys.
func (c *Client) Timers(ctx context.Context, queue string) iter.Seq2[Timer, error] {
	return listOf[Timer](ctx, c, Path(timersPath, queue), pageQueryOf(listPageSize), "rows")
}

// CountTimers counts the timers of a queue whose keys start with a prefix of 1 to 128 bytes.
func (c *Client) CountTimers(ctx context.Context, queue, prefix string) (int64, error) {
	result, err := callFor[struct{ Count int64 }](ctx, c, Request{Path: Path(timersPath, queue), Query: queryOf("mode", "count", "prefix", prefix)})
	return result.Count, err
}

// TimerQueue sums up the timers of one queue.
type TimerQueue struct {
	Original
	Queue string `json:"queue"`
	Count int64  `json:"count"`
	// Stuck counts the timers that have had a failed delivery or have been due for over a minute.
	Stuck         int64     `json:"stuck"`
	NextDeliverAt time.Time `json:"nextDeliverAt"`
}

// TimerQueues lists the queues that have timers.
func (c *Client) TimerQueues(ctx context.Context) iter.Seq2[TimerQueue, error] {
	return listOf[TimerQueue](ctx, c, "/api/v1/resources/timers", pageQueryOf(listPageSize), "queues")
}

// StuckTimers returns the 1000 stuck timers that were due first, and the number of all. An empty
// queue means all queues.
func (c *Client) StuckTimers(ctx context.Context, queue string) (timers []Timer, total int64, err error) {
	page, err := callFor[struct {
		Rows  []json.RawMessage
		Total int64
	}](ctx, c, Request{Path: "/api/v1/resources/timers/stuck", Query: pageQueryOf(listPageSize, "queue", queue)})
	if err == nil {
		timers, err = decodeEach[Timer](page.Rows)
	}
	return timers, page.Total, err
}
