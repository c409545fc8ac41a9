package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"strconv"
	"time"
)

// QueueModeGroup is the name of the group that pops without a group share.
const QueueModeGroup = "__QUEUE_MODE__"

// SQSGroup is the group that stands for the SQS consumers of a queue. Deleting it ends SQS access to that queue.
const SQSGroup = "__sqs__"

const (
	groupPath        = "/api/v1/consumer-groups/%s"
	groupOfQueuePath = groupPath + "/queues/%s"
)

// Group is a consumer group in one queue.
type Group struct {
	Original
	Name  string `json:"name"`
	Queue string `json:"queue"`
	// State is the first that applies of halted, paused, lagging, pending and caught_up.
	State string `json:"state"`
	// Pending counts the unacknowledged messages, and Lag is the age of the oldest.
	Pending           int64   `json:"pending"`
	Lag               Seconds `json:"lagSeconds"`
	Partitions        int64   `json:"partitions"`
	PartitionsPending int64   `json:"partitionsPending"`
	PartitionsLeased  int64   `json:"partitionsLeased"`
	PartitionsWaiting int64   `json:"partitionsWaiting"`
	PartitionsHalted  int64   `json:"partitionsHalted"`
	PartitionsPaused  int64   `json:"partitionsPaused"`
	// Paused tells whether the group is paused in the whole queue.
	Paused        bool  `json:"paused"`
	Conflation    bool  `json:"conflation"`
	TotalConsumed int64 `json:"totalConsumed"`
	// Consumers is "polling" if a pop arrived or waited in the last 15 seconds, else "busy" if a lease
	// is live, else "none".
	Consumers string `json:"consumers"`
	// LastPollAt is zero if the group has not polled for a week.
	LastPollAt time.Time `json:"lastPollAt"`
	// Limits are zero if the group has no limits.
	Limits Limits `json:"limits,omitzero"`
	// Running counts the messages that count against [Limits.MaxRunning] now. It is 0 without that limit.
	Running int `json:"running,omitempty"`
}

// GroupFilter selects and orders groups. The zero value lists all, the worst first.
type GroupFilter struct {
	// Queue and Group are exact names.
	Queue, Group string
	// State is one of the values of [Group.State].
	State string
	// Sort is worst, pending or name.
	Sort string
}

// Groups lists one element for each group and queue. With a queue the values are live, and otherwise
// the list can be 10 seconds old.
func (c *Client) Groups(ctx context.Context, filter GroupFilter) iter.Seq2[Group, error] {
	query := pageQueryOf(listPageSize, "queue", filter.Queue, "consumerGroup", filter.Group, "state", filter.State, "sort", filter.Sort)
	return listOf[Group](ctx, c, "/api/v1/resources/consumer-groups", query, "groups")
}

// Group returns the live state of a group in a queue. The error matches [ErrNotFound] if the queue
// does not exist or the group does not read it.
func (c *Client) Group(ctx context.Context, queue, name string) (Group, error) {
	if queue == "" || name == "" {
		return Group{}, invalid("a queue and a group are required")
	}
	for group, err := range c.Groups(ctx, GroupFilter{Queue: queue, Group: name}) {
		return group, err
	}
	return Group{}, &Error{StatusCode: http.StatusNotFound, Message: "queue " + strconv.Quote(queue) + " has no group " + strconv.Quote(name)}
}

// Cursor is the position of a group in a partition.
type Cursor struct {
	Original
	Group       string `json:"consumerGroup"`
	Partition   string `json:"partition"`
	PartitionID string `json:"partitionId"`
	// With Unordered, LeasedMessages and HeldMessages count the messages that are leased, and that wait for a retry or are
	// halted. The other fields then describe the message that most needs attention, and NextOffset is only a lower bound.
	Unordered      Unordered `json:"ordered,omitempty"`
	LeasedMessages int64     `json:"leasedMessages,omitempty"`
	HeldMessages   int64     `json:"heldMessages,omitempty"`
	// State is the first that applies of halted, paused, waiting, leased, pending and caught_up.
	State string `json:"state"`
	// NextOffset is the first unacknowledged message, Pending counts from there on, and Lag is its age.
	NextOffset int64   `json:"nextOffset"`
	Pending    int64   `json:"pending"`
	Lag        Seconds `json:"lagSeconds"`
	// LeaseExpiresAt is zero without a lease.
	LeaseExpiresAt time.Time `json:"leaseExpiresAt"`
	// Worker names the holder of the lease, which it got at LeasedAt. It has acknowledged nothing since RunningSince.
	// LongRunning means that this is longer than the lease time, or than 5 minutes.
	Worker       string    `json:"worker,omitempty"`
	LeasedAt     time.Time `json:"leasedAt,omitzero"`
	RunningSince time.Time `json:"runningSince,omitzero"`
	LongRunning  bool      `json:"longRunning,omitempty"`
	// LeaseExpiries is 0 unless the lease keeps expiring, and then says how often it has in a row.
	LeaseExpiries int `json:"leaseExpiries,omitempty"`
	// SkipOffset is the message that a skip would dead-letter, or nil. Attempts counts its deliveries.
	SkipOffset *int64 `json:"skipOffset"`
	Attempts   int    `json:"attempts"`
	// LastError is the error that made the partition wait or halt.
	LastError string `json:"lastError"`
	// Until is the end of a wait or pause, if it has one.
	Until         time.Time `json:"until"`
	TotalConsumed int64     `json:"totalConsumed"`
}

// CursorFilter selects and orders cursors. The zero value lists all, the longest lag first.
type CursorFilter struct {
	// State is one of the values of [Cursor.State].
	State string
	// Sort is lag, pending or name.
	Sort string
}

// Cursors lists the live positions of a group in a queue. A group that does not read the queue has none.
func (c *Client) Cursors(ctx context.Context, queue, group string, filter CursorFilter) iter.Seq2[Cursor, error] {
	query := pageQueryOf(listPageSize, "state", filter.State, "sort", filter.Sort)
	return listOf[Cursor](ctx, c, Path(groupOfQueuePath+"/cursors", group, queue), query, "cursors")
}

// GroupWorker is a worker that polls a queue for a group, or holds its leases.
type GroupWorker struct {
	Original
	// Name is empty in the row for the leases of all workers that send none.
	Name string `json:"name"`
	// LastPollAt is zero if it is not polling, as when all its handlers are busy.
	LastPollAt time.Time `json:"lastPollAt"`
	// Partitions counts its leases, and LongRunning those with [Cursor.LongRunning].
	Partitions  int `json:"partitions"`
	LongRunning int `json:"longRunning"`
	// LongestPartition has the earliest [Cursor.RunningSince].
	LongestPartition string    `json:"longestPartition"`
	RunningSince     time.Time `json:"runningSince"`
}

// GroupWorkers lists the workers of a group in a queue, by name.
func (c *Client) GroupWorkers(ctx context.Context, queue, group string) iter.Seq2[GroupWorker, error] {
	return listOf[GroupWorker](ctx, c, Path(groupOfQueuePath+"/workers", group, queue), pageQueryOf(listPageSize), "workers")
}

// MaxLagging is the most partitions that [Client.Lagging] lists.
const MaxLagging = 1000

// LaggingPartition is a partition in which a group is behind.
type LaggingPartition struct {
	Original
	Group       string    `json:"consumer_group"`
	Queue       string    `json:"queue_name"`
	Partition   string    `json:"partition_name"`
	PartitionID string    `json:"partition_id"`
	Unordered   Unordered `json:"ordered,omitempty"`
	// Pending counts the unacknowledged messages. Lag is the age of the oldest, written at OldestAt.
	Pending  int64     `json:"offset_lag"`
	Lag      Seconds   `json:"time_lag_seconds"`
	OldestAt time.Time `json:"oldest_unconsumed_at"`
}

// Lagging lists the partitions of all queues in which a group is more than minLag behind, in whole
// seconds. It lists the [MaxLagging] with the longest lag; [Client.Cursors] has all of one group.
func (c *Client) Lagging(ctx context.Context, minLag time.Duration) iter.Seq2[LaggingPartition, error] {
	query := pageQueryOf(MaxLagging, "minLagSeconds", strconv.FormatInt(int64(minLag/time.Second), 10))
	return func(yield func(LaggingPartition, error) bool) {
		var elements []json.RawMessage
		err := c.Do(ctx, Request{Path: "/api/v1/consumer-groups/lagging", Query: query}, &elements)
		yieldResults(elements, err, yield)
	}
}

// DeleteGroupOptions are the options of [Client.DeleteGroup].
type DeleteGroupOptions struct {
	// Queue limits the deletion to one queue.
	Queue string
	// KeepRegistration deletes only the cursors, so that the group keeps its starting position and pauses.
	KeepRegistration bool
}

// GroupDeleted is the result of [Client.DeleteGroup].
type GroupDeleted struct {
	Original
	Cursors int64 `json:"deletedPartitions"`
}

// DeleteGroup deletes a group, whose next pop starts it again. An unknown group is not an error.
func (c *Client) DeleteGroup(ctx context.Context, name string, options DeleteGroupOptions) (GroupDeleted, error) {
	path := Path(groupPath, name)
	if options.Queue != "" {
		path = Path(groupOfQueuePath, name, options.Queue)
	}
	query := queryOf("deleteMetadata", strconv.FormatBool(!options.KeepRegistration))
	return callFor[GroupDeleted](ctx, c, Request{Method: http.MethodDelete, Path: path, Query: query, Wait: bulkWait})
}

// Scope names the cursors that a seek, a pause, a resume or a skip applies to.
type Scope struct {
	// Queue and Group are required. The default group is named [QueueModeGroup].
	Queue, Group string
	// Partition limits the call to one partition.
	Partition string
	// Unordered says that the offset of a seek or a skip is that of an unordered message. All else applies to both kinds.
	Unordered Unordered
}

// post returns the request for an action on the scope.
func (s Scope) post(action string, body any) Request {
	path := Path(groupOfQueuePath, s.Group, s.Queue)
	if s.Partition != "" {
		path += Path("/partitions/%s", s.Partition)
	}
	return Request{Method: http.MethodPost, Path: path + "/" + action, Body: body}
}
