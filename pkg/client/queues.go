package client

import (
	"cmp"
	"context"
	"iter"
	"net/http"
	"time"
)

const queuePath = "/api/v1/resources/queues/%s"

// MessageCounts counts the messages of a queue by state.
type MessageCounts struct {
	// Total counts the retained messages.
	Total int64 `json:"total"`
	// Pending counts the messages that the slowest group has not acknowledged, and Processing those
	// of them that are under a lease.
	Pending    int64 `json:"pending"`
	Processing int64 `json:"processing"`
	// Completed is not counted in lists.
	Completed   int64 `json:"completed"`
	DeadLetters int64 `json:"deadLetter"`
}

// QueueSummary is a queue in a list.
type QueueSummary struct {
	Original
	Name          string        `json:"name"`
	Namespace     string        `json:"namespace"`
	Task          string        `json:"task"`
	CreatedAt     time.Time     `json:"createdAt"`
	Partitions    int64         `json:"partitions"`
	RetainedBytes int64         `json:"retainedBytes"`
	Messages      MessageCounts `json:"messages"`
	// Lag is the age of the oldest pending message.
	Lag Seconds `json:"lagSeconds"`
}

// QueueFilter selects and orders queues. The zero value lists all by name.
type QueueFilter struct {
	Namespace, Task string
	// NameContains matches in any letter case.
	NameContains string
	// Sort is name, or one of pending, lag, deadLetters, size and partitions for the largest first.
	Sort string
}

// Queues lists queues. Their statistics date from the maintainer's last cycle or from
// [Client.RefreshStats]; [Client.Queue] and [Client.Depth] are live.
func (c *Client) Queues(ctx context.Context, filter QueueFilter) iter.Seq2[QueueSummary, error] {
	query := pageQueryOf(listPageSize, "sort", cmp.Or(filter.Sort, "name"), "name", filter.NameContains,
		"namespace", filter.Namespace, "task", filter.Task)
	return listOf[QueueSummary](ctx, c, "/api/v1/resources/queues", query, "queues")
}

// Queue is a queue with its options and live counts.
type Queue struct {
	Original
	Name          string        `json:"name"`
	Namespace     string        `json:"namespace"`
	Task          string        `json:"task"`
	CreatedAt     time.Time     `json:"createdAt"`
	Options       QueueOptions  `json:"options"`
	Messages      MessageCounts `json:"totals"`
	RetainedBytes int64         `json:"retainedBytes"`
	// SQS is nil unless the queue is an SQS queue.
	SQS *SQSQueue `json:"sqs,omitempty"`
}

// SQSQueue describes a queue as SQS clients see it.
type SQSQueue struct {
	FIFO bool `json:"fifo"`
	// Visible includes the messages that wait behind another one of their FIFO group.
	Visible  int64 `json:"visible"`
	InFlight int64 `json:"inFlight"`
	Delayed  int64 `json:"delayed"`
	// DeadLetterQueue and MaxReceives are zero without a redrive policy.
	DeadLetterQueue string `json:"deadLetterQueue"`
	MaxReceives     int    `json:"maxReceives"`
	// IsDeadLetterQueue is true if the redrive policy of another queue names this one.
	IsDeadLetterQueue bool `json:"isDeadLetterQueue"`
}

// SQSDefinition is what makes a queue an SQS queue.
type SQSDefinition struct {
	// Attributes has the names and values of Amazon's API. A read omits the defaults, except MessageRetentionPeriod.
	Attributes map[string]string `json:"attributes,omitempty"`
	Tags       map[string]string `json:"tags,omitempty"`
}

// SQSDefinition returns the attributes and tags of an SQS queue, or an error that matches [ErrNotFound].
func (c *Client) SQSDefinition(ctx context.Context, queue string) (SQSDefinition, error) {
	return callFor[SQSDefinition](ctx, c, Request{Path: Path(queuePath+"/sqs", queue)})
}

// SetSQSDefinition makes a queue an SQS queue, as CreateQueue does, or replaces its attributes and tags. An attribute
// that is empty returns to its default. So does an omitted one, except the retention period, the redrive policies,
// and the delay and deduplication of a FIFO queue.
func (c *Client) SetSQSDefinition(ctx context.Context, queue string, d SQSDefinition) (SQSDefinition, error) {
	return callFor[SQSDefinition](ctx, c, Request{Method: http.MethodPut, Path: Path(queuePath+"/sqs", queue), Body: d, Idempotent: true})
}

// Queue returns a queue without its partitions, or an error that matches [ErrNotFound].
func (c *Client) Queue(ctx context.Context, name string) (Queue, error) {
	return callFor[Queue](ctx, c, Request{Path: Path(queuePath, name), Query: queryOf("includePartitions", "false")})
}

// Configured is a queue after a change of its options.
type Configured struct {
	Original
	Queue     string       `json:"queue"`
	Namespace string       `json:"namespace"`
	Task      string       `json:"task"`
	Options   QueueOptions `json:"options"`
	// EncryptionActive is true if the queue asks for encryption and the broker has a key.
	EncryptionActive bool `json:"encryptionActive"`
	// Warnings name the options that were accepted and have no effect, and those for
	// halting, limits and retention that [Client.ReplaceQueueOptions] switched off because they were nil.
	Warnings []OptionWarning `json:"warnings"`
}

// OptionWarning says why an option has no effect or was switched off.
type OptionWarning struct {
	Option  string `json:"option"`
	Message string `json:"message"`
}

// ConfigureQueue sets the options that are not nil, and keeps the others. It creates the queue if needed.
func (c *Client) ConfigureQueue(ctx context.Context, name string, options QueueOptions) (Configured, error) {
	return c.configureQueue(ctx, name, "merge", options)
}

// ReplaceQueueOptions sets the options that are not nil, and returns the others to their defaults, including the labels.
// That never starts or shortens a retention, nor ends a protection such as halting, unless [QueueOptions.Reset] names the option.
func (c *Client) ReplaceQueueOptions(ctx context.Context, name string, options QueueOptions) (Configured, error) {
	return c.configureQueue(ctx, name, "replace", options)
}

func (c *Client) configureQueue(ctx context.Context, name, mode string, options QueueOptions) (Configured, error) {
	members, err := options.members()
	if err != nil {
		return Configured{}, err
	}
	body := map[string]any{"queue": name, "mode": mode, "options": members}
	return callFor[Configured](ctx, c, Request{Method: http.MethodPost, Path: "/api/v1/configure", Body: body, Idempotent: true})
}

// Depth is the live backlog of a queue.
type Depth struct {
	Original
	Queue string `json:"queue"`
	Group string `json:"group"`
	// Pending counts the unacknowledged messages, Processing those under a lease, and Ready those
	// that a pop can get now.
	Pending           int64 `json:"pending"`
	Processing        int64 `json:"processing"`
	Ready             int64 `json:"ready"`
	PartitionsPending int64 `json:"partitionsPending"`
	PartitionsReady   int64 `json:"partitionsReady"`
	// PartitionsWithWork is how many consumers can be busy at once, and PartitionsHeld counts the
	// partitions that are paused, halted or waiting. Both need a group.
	PartitionsWithWork int64 `json:"partitionsWithWork"`
	PartitionsHeld     int64 `json:"partitionsHeld"`
	// EffectivePending and EffectiveReady count one message per partition if the group conflates.
	EffectivePending int64 `json:"effectivePending"`
	EffectiveReady   int64 `json:"effectiveReady"`
	// Partitions is set on request. It has at most 10,000 elements, and PartitionsTruncated tells
	// whether there are more.
	Partitions          []PartitionDepth `json:"partitions"`
	PartitionsTruncated bool             `json:"partitionsTruncated"`
}

// PartitionDepth is the backlog of one partition.
type PartitionDepth struct {
	Partition  string `json:"partition"`
	Pending    int64  `json:"pending"`
	Processing int64  `json:"processing"`
	Ready      int64  `json:"ready"`
}

// DepthOptions are the options of [Client.Depth].
type DepthOptions struct {
	// Group defaults to the slowest one. For a group without a subscription or a cursor, all messages count.
	Group string
	// Partitions asks for the backlog of each partition too.
	Partitions bool
}

// Depth returns the backlog of a queue.
func (c *Client) Depth(ctx context.Context, queue string, options DepthOptions) (Depth, error) {
	query := queryOf("group", options.Group)
	if !options.Partitions {
		query.Set("includePartitions", "false")
	}
	return callFor[Depth](ctx, c, Request{Path: Path(queuePath+"/depth", queue), Query: query})
}

// PurgeOptions are the options of [Client.Purge].
type PurgeOptions struct {
	// Partition limits the purge to one partition.
	Partition string `json:"partition,omitempty"`
	// DeadLetters and Traces delete those too.
	DeadLetters bool `json:"deadLetters"`
	Traces      bool `json:"traces"`
	// DryRun only counts.
	DryRun bool `json:"dryRun"`
}

// Purged counts what a purge deleted.
type Purged struct {
	Original
	Deleted struct {
		Messages    int64 `json:"messages"`
		DeadLetters int64 `json:"deadLetters"`
		Traces      int64 `json:"traces"`
	} `json:"deleted"`
}

// bulkWait extends the timeout of calls whose duration grows with the size of a queue.
const bulkWait = 10 * time.Minute

// Purge deletes the messages of a queue, and keeps its options, groups and pauses. After an error
// some may be left, and the call can be repeated.
func (c *Client) Purge(ctx context.Context, queue string, options PurgeOptions) (Purged, error) {
	return callFor[Purged](ctx, c, Request{
		Method: http.MethodPost, Path: Path(queuePath+"/purge", queue), Body: options, Wait: bulkWait, Idempotent: options.DryRun,
	})
}

// QueueDeleted is the result of [Client.DeleteQueue].
type QueueDeleted struct {
	Original
	Existed bool `json:"existed"`
	// PollingGroups have popped from the queue in the last 15 seconds. Their next pop creates it again,
	// with the default options and any encryption that it had.
	PollingGroups []string `json:"pollingGroups"`
}

// DeleteQueue deletes a queue with its messages, cursors, dead letters, timers and schedules. An unknown queue is not an error.
func (c *Client) DeleteQueue(ctx context.Context, name string) (QueueDeleted, error) {
	return callFor[QueueDeleted](ctx, c, Request{Method: http.MethodDelete, Path: Path(queuePath, name), Wait: bulkWait})
}

// EncryptionEnded is the result of [Client.EndEncryption].
type EncryptionEnded struct {
	Original
	Queue string `json:"queue"`
	// Changed is false if the queue did not encrypt.
	Changed bool `json:"changed"`
}

// EndEncryption lets a queue store its new payloads in the clear, which no change of its options does. What is stored
// stays encrypted. It needs the admin role.
func (c *Client) EndEncryption(ctx context.Context, queue string) (EncryptionEnded, error) {
	return callFor[EncryptionEnded](ctx, c, Request{Method: http.MethodDelete, Path: Path(queuePath+"/encryption", queue)})
}

// StatsRefreshed is the result of [Client.RefreshStats].
type StatsRefreshed struct {
	Original
	Queues      int64     `json:"queuesUpdated"`
	RefreshedAt time.Time `json:"refreshedAt"`
}

// RefreshStats updates the statistics that [Client.Queues] reports, without waiting for a maintainer.
func (c *Client) RefreshStats(ctx context.Context) (StatsRefreshed, error) {
	return callFor[StatsRefreshed](ctx, c, Request{Method: http.MethodPost, Path: "/api/v1/stats/refresh", Wait: bulkWait, Idempotent: true})
}
