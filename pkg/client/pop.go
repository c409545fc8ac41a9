package client

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// PopOptions selects the messages of a pop. Zero values leave the choice to the broker.
type PopOptions struct {
	// Queue is the queue to pop from. Without it, Namespace and Task select queues by their labels.
	Queue, Namespace, Task string
	// Partition restricts the pop to one partition of Queue.
	Partition string
	// Group is the consumer group. Empty means the queue's default group.
	Group string
	// Batch is the most messages to return, over all partitions. The broker's default is 200.
	Batch int
	// Partitions is the most partitions to claim. The broker's default is 1, and a negative
	// number means as many as the batch needs. The broker claims at most 1000.
	Partitions int
	// UnorderedBatch is the most unordered messages of one range. A range has a PartitionID of its own, counts against
	// Partitions, and is acknowledged like the batch of a partition. By default the messages are spread over Partitions.
	UnorderedBatch int
	// Wait is how long to wait for messages. With zero, the pop returns at once.
	Wait time.Duration
	// Lease is the length of the lease, rounded up to seconds. The default is the queue's leaseTime.
	Lease time.Duration
	// AutoAck completes the messages as they are delivered. They are lost if the response is,
	// so the pop is then not repeated, and its error matches [ErrOutcomeUnknown].
	AutoAck bool
	// FromNew starts a new group at the messages pushed from now on, FromOldest at the oldest message,
	// and From at a time. None of them moves an existing group.
	FromNew, FromOldest bool
	From                time.Time
	// Conflation makes a new group receive only the newest message of each partition.
	Conflation bool
	// Autopilot lets the broker choose whichever of Batch and Partitions is zero, instead of using
	// its default. It needs Queue and Group, and excludes Partition and Conflation.
	Autopilot bool

	// concurrent is set by a Consumer, which isolates its suspects.
	concurrent bool
}

// PopLimits are the most partitions and messages that a pop could return.
type PopLimits struct {
	Partitions int `json:"partitions"`
	Batch      int `json:"batch"`
}

// Batch is the response to a pop. Its messages are grouped by partition, in order within each.
type Batch struct {
	Messages []*Message `json:"messages"`
	// LeaseID names the lease on all partitions of the batch.
	LeaseID string `json:"leaseId"`
	// Conflation reports that the group conflates. ConflationConflict reports that
	// [PopOptions.Conflation] contradicts the group's stored setting, which was applied.
	Conflation         bool `json:"conflation"`
	ConflationConflict bool `json:"conflationConflict"`
	// RateLimited reports that the messages count against the group's [Limits].
	RateLimited bool `json:"rateLimited"`
	// Paused reports that pop maintenance is on. The broker says so only in a pop with conflation.
	Paused bool `json:"paused"`
	// Autopilot holds the limits of the pop if the broker chose one of them, and is nil otherwise.
	Autopilot *PopLimits `json:"autopilot"`
	// Damaged lists the partitions that were left out because a stored segment cannot be read.
	Damaged []DamagedPartition `json:"errors"`
}

// DamagedPartition is a partition whose next message cannot be read.
type DamagedPartition struct {
	Code        string `json:"code"`
	Partition   string `json:"partition"`
	PartitionID string `json:"partitionId"`
	Offset      int64  `json:"offset"`
}

// Pop leases messages. The batch is empty if there are none. Most programs use a [Consumer] instead.
func (c *Client) Pop(ctx context.Context, options PopOptions) (*Batch, error) {
	request, err := options.request()
	if err != nil {
		return nil, err
	}
	request.Header = http.Header{"Queen-Worker": {strings.ReplaceAll(url.QueryEscape(c.config.WorkerName), "+", "%20")}}
	batch, err := c.fetchBatch(ctx, request)
	if err != nil {
		return nil, err
	}
	for _, m := range batch.Messages {
		m.Queue, m.Attempt = cmp.Or(m.Queue, options.Queue), cmp.Or(m.Attempt, m.DeliveryAttempt, 1)
	}
	return batch, nil
}

// fetchBatch sends a pop, and tells a missing offset from the offset 0.
func (c *Client) fetchBatch(ctx context.Context, request Request) (*Batch, error) {
	var batch Batch
	if err := c.Do(ctx, request, &batch); err != nil {
		return nil, err
	}
	return &batch, nil
}

func (o PopOptions) check() error {
	labels := o.Namespace != "" || o.Task != ""
	switch {
	case (o.Queue != "") == labels:
		return invalid("a pop needs either a queue, or a namespace or task")
	case o.Partition != "" && o.Queue == "":
		return invalid("a pop of one partition needs a queue")
	case o.Autopilot && (labels || o.Group == "" || o.Partition != "" || o.Conflation):
		return invalid("Autopilot needs a Queue and a Group, and excludes Partition and Conflation")
	case o.Batch < 0 || o.UnorderedBatch < 0 || o.Wait < 0 || o.Lease < 0:
		return invalid("the batches, wait and lease of a pop must not be negative")
	case o.FromNew && o.FromOldest || (o.FromNew || o.FromOldest) && !o.From.IsZero():
		return invalid("set only one of FromNew, FromOldest and From")
	}
	return nil
}

func (o PopOptions) request() (Request, error) {
	query := url.Values{}
	set := func(when bool, name, value string) {
		if when {
			query.Set(name, value)
		}
	}
	set(o.Namespace != "", "namespace", o.Namespace)
	set(o.Task != "", "task", o.Task)
	set(o.Group != "", "consumerGroup", o.Group)
	set(o.Batch > 0, "batch", strconv.Itoa(o.Batch))
	set(o.Partitions != 0, "partitions", strconv.Itoa(o.Partitions))
	set(o.UnorderedBatch > 0, "unorderedBatch", strconv.Itoa(o.UnorderedBatch))
	set(o.Wait > 0, "wait", "true")
	set(o.Wait > 0, "timeout", strconv.FormatInt(roundUp(o.Wait, time.Millisecond), 10))
	set(o.Lease > 0, "leaseSeconds", strconv.FormatInt(roundUp(o.Lease, time.Second), 10))
	set(o.AutoAck, "autoAck", "true")
	set(o.FromNew, "subscriptionMode", "new")
	set(o.FromOldest, "subscriptionMode", "all")
	set(!o.From.IsZero(), "subscriptionFrom", o.From.UTC().Format(time.RFC3339Nano))
	set(o.Conflation, "conflation", "true")
	set(o.Autopilot, "autopilot", "true")
	set(o.concurrent, "concurrent", "true")

	request := Request{Path: "/api/v1/pop", Query: query, Wait: o.Wait, expect: `"messages"`}
	switch {
	case o.Partition != "":
		request.Path = Path("/api/v1/pop/queue/%s/partition/%s", o.Queue, o.Partition)
	case o.Queue != "":
		request.Path = Path("/api/v1/pop/queue/%s", o.Queue)
	}
	return request, o.check()
}

// roundUp returns the duration in whole units, so that a short duration does not become zero.
func roundUp(d, unit time.Duration) int64 {
	n := int64(d / unit)
	if d%unit > 0 {
		n++
	}
	return n
}
