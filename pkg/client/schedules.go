package client

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"time"
)

const schedulePath = "/api/v1/schedules/%s/%s"

// ScheduleSet describes a message that is pushed again and again.
type ScheduleSet struct {
	// Key is required, and names the schedule within the message's queue.
	Key string
	// Cron has five fields or is a name such as @daily. Set either Cron or Every.
	Cron string
	// Timezone is an IANA name for Cron. The default is UTC.
	Timezone string
	// Every is an interval of at least a second.
	Every  time.Duration
	Paused bool
	// Message must have no TransactionID, because each instant has its own.
	Message Outgoing
}

// Schedule is a stored schedule.
type Schedule struct {
	Original
	Queue     string    `json:"queue"`
	Key       string    `json:"key"`
	Cron      string    `json:"cron"`
	Timezone  string    `json:"timezone"`
	EveryMs   int64     `json:"everyMs"`
	Partition string    `json:"partition"`
	Unordered Unordered `json:"ordered,omitempty"`
	Paused    bool      `json:"paused"`
	// Payload and Headers are nil in a list.
	Payload json.RawMessage   `json:"payload"`
	Headers map[string]string `json:"headers"`
	// NextAt is zero while the schedule is paused, and LastAt before its first message.
	NextAt time.Time `json:"nextAt"`
	LastAt time.Time `json:"lastAt"`
	// LastError says why the instant that is due cannot be fired.
	LastError   string    `json:"lastError"`
	ProducerSub string    `json:"producerSub"`
	CreatedAt   time.Time `json:"createdAt"`
	UpdatedAt   time.Time `json:"updatedAt"`
}

// SetSchedule creates or replaces the schedule with the message's queue and this key. An unchanged
// timing keeps its next instant, so a program can set its schedules at every start.
func (c *Client) SetSchedule(ctx context.Context, s ScheduleSet) (Schedule, error) {
	switch {
	case s.Every < 0 || (s.Cron != "") == (s.Every > 0):
		return Schedule{}, invalid("a schedule needs either a cron expression or a positive interval")
	case s.Message.TransactionID != "":
		return Schedule{}, invalid("the message of a schedule cannot have a transaction id, because each instant has its own")
	}
	item, err := c.prepare(ctx, s.Message)
	if err = cmp.Or(err, item.rejectDelay("a schedule")); err != nil {
		return Schedule{}, err
	}
	return c.putSchedule(ctx, Schedule{
		Queue: item.queue, Key: s.Key, Cron: s.Cron, Timezone: s.Timezone, EveryMs: roundUp(s.Every, time.Millisecond),
		Partition: item.partition, Unordered: item.unordered, Paused: s.Paused, Payload: item.payload, Headers: item.headers,
	})
}

func (c *Client) putSchedule(ctx context.Context, s Schedule) (Schedule, error) {
	members := map[string]any{"partition": s.Partition, "paused": s.Paused}
	setIfGiven(members, "ordered", s.Unordered)
	setIfGiven(members, "cron", s.Cron)
	setIfGiven(members, "timezone", s.Timezone)
	setIfGiven(members, "everyMs", s.EveryMs)
	body, _ := json.Marshal(members) // strings, integers and booleans always encode
	// The payload is appended by hand, so that it stays as it is.
	body = appendContent(append(body[:len(body)-1], ','), s.Headers, s.Payload)
	request := Request{Method: http.MethodPut, Path: Path(schedulePath, s.Queue, s.Key), Body: json.RawMessage(body), Idempotent: true}
	return callFor[Schedule](ctx, c, request)
}

// GetSchedule reads a schedule, or returns an error that matches [ErrNotFound].
func (c *Client) GetSchedule(ctx context.Context, queue, key string) (Schedule, error) {
	return callFor[Schedule](ctx, c, Request{Path: Path(schedulePath, queue, key)})
}

// PauseSchedule stops a schedule and keeps it. It reads the schedule and writes it back, so it
// undoes a change that is made between the two.
func (c *Client) PauseSchedule(ctx context.Context, queue, key string) (Schedule, error) {
	return c.setSchedulePaused(ctx, queue, key, true)
}

// ResumeSchedule reverses [Client.PauseSchedule] in the same way. The timing counts from now.
func (c *Client) ResumeSchedule(ctx context.Context, queue, key string) (Schedule, error) {
	return c.setSchedulePaused(ctx, queue, key, false)
}

func (c *Client) setSchedulePaused(ctx context.Context, queue, key string, paused bool) (Schedule, error) {
	s, err := c.GetSchedule(ctx, queue, key)
	if err != nil || s.Paused == paused {
		return s, err
	}
	s.Paused = paused
	return c.putSchedule(ctx, s)
}

// ScheduleDeleted is the result of deleting a schedule.
type ScheduleDeleted struct {
	Original
	Queue string `json:"queue"`
	Key   string `json:"key"`
	// Deleted is false if there was no such schedule, or if an attempt whose response was lost deleted it.
	Deleted bool `json:"deleted"`
}

// DeleteSchedule deletes a schedule. A missing one is not an error.
func (c *Client) DeleteSchedule(ctx context.Context, queue, key string) (ScheduleDeleted, error) {
	return callFor[ScheduleDeleted](ctx, c, Request{Method: http.MethodDelete, Path: Path(schedulePath, queue, key), Idempotent: true})
}

// Schedules lists the schedules of a queue whose keys start with the prefix, which may be empty.
func (c *Client) Schedules(ctx context.Context, queue, prefix string) iter.Seq2[Schedule, error] {
	return listOf[Schedule](ctx, c, Path("/api/v1/schedules/%s", queue), pageQueryOf(listPageSize, "prefix", prefix), "rows")
}

// ScheduleQueue sums up the schedules of one queue.
type ScheduleQueue struct {
	Original
	Queue  string `json:"queue"`
	Count  int64  `json:"count"`
	Paused int64  `json:"paused"`
	// Stuck counts the schedules that have a LastError or have been due for over a minute.
	Stuck int64 `json:"stuck"`
	// NextAt is zero if all schedules are paused.
	NextAt time.Time `json:"nextAt"`
}

// ScheduleQueues lists the queues that have schedules.
func (c *Client) ScheduleQueues(ctx context.Context) iter.Seq2[ScheduleQueue, error] {
	return listOf[ScheduleQueue](ctx, c, "/api/v1/schedules", pageQueryOf(listPageSize), "queues")
}
