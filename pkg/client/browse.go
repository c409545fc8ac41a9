package client

import (
	"context"
	"encoding/json"
	"iter"
	"strconv"
	"time"
)

const messagePath = "/api/v1/messages/%s/%s"

// StoredMessage is a message as browsing shows it. Browsing consumes nothing.
type StoredMessage struct {
	Original
	ID            string    `json:"id"`
	Queue         string    `json:"queue"`
	Partition     string    `json:"partition"`
	PartitionID   string    `json:"partitionId"`
	Unordered     Unordered `json:"ordered,omitempty"`
	TransactionID string    `json:"transactionId"`
	Offset        int64     `json:"offset"`
	CreatedAt     time.Time `json:"createdAt"`
	// Status is pending, processing, completed or dead_letter. Completed means that every group has
	// passed the message, and Skipped says which of them did not handle it.
	Status      string            `json:"status"`
	Data        json.RawMessage   `json:"data"`
	Headers     map[string]string `json:"headers"`
	TraceID     string            `json:"traceId"`
	ProducerSub string            `json:"producerSub"`
	// ReplayOf is set if the message is a replayed dead letter. OnlyGroup then names the one group that
	// receives it, or is empty.
	ReplayOf  *ReplayOf `json:"replayOf,omitempty"`
	OnlyGroup string    `json:"onlyGroup,omitempty"`
	// SQSStatus is the status for SQS consumers alone. It is empty in a native queue.
	SQSStatus string `json:"sqsStatus,omitempty"`
	// A list cuts a long payload to PayloadPreview, and has its length in PayloadBytes.
	// [Client.MessageAt] returns all of it.
	PayloadPreview string `json:"payloadPreview"`
	PayloadBytes   int64  `json:"payloadBytes"`
	// PayloadError says why a list could not read the message.
	PayloadError string `json:"error"`
	// ErrorMessage and RetryCount describe the newest dead letter. Lists do not have them.
	ErrorMessage string `json:"errorMessage"`
	RetryCount   int    `json:"retryCount"`
	// Skipped is nil if every group that has passed the message completed it.
	Skipped *MessageSkipped `json:"skipped"`
}

// MessageSkipped describes the groups that have passed a message without completing it.
type MessageSkipped struct {
	// Groups has the first 50 of Total.
	Groups []GroupSkip `json:"groups"`
	Total  int         `json:"total"`
	// CompletedBy counts the groups that did complete the message.
	CompletedBy int `json:"completedBy"`
}

// GroupSkip says why a group did not complete a message.
type GroupSkip struct {
	Group string `json:"group"`
	// Reason is seek, skip, start, dead_letter, dropped, conflation or unknown. With the last two,
	// the group may have completed the message.
	Reason string `json:"reason"`
}

// MessageFilter selects messages. The zero value selects all.
type MessageFilter struct {
	Queue, Partition, Namespace, Task string
	// Status is one of the values of [StoredMessage.Status].
	Status string
	// From and To bound the time of the push. To is rounded up to the end of its minute.
	From, To time.Time
	// Contains is plain text that the payload must contain, in any letter case.
	Contains string
	// Header is "name" or "name=value" of a header that the message must have, in any letter case.
	Header string
}

// Messages lists messages, newest first. It finds them through their transaction ids, so it omits old
// messages whose ids a maintainer has deleted. [Client.PartitionMessages] and [Client.SearchMessages]
// find those too.
func (c *Client) Messages(ctx context.Context, filter MessageFilter) iter.Seq2[StoredMessage, error] {
	// The broker's default is the last hour.
	if filter.From.IsZero() {
		filter.From = time.Unix(0, 0)
	}
	query := pageQueryOf(payloadPageSize, "queue", filter.Queue, "partition", filter.Partition,
		"namespace", filter.Namespace, "task", filter.Task, "status", filter.Status,
		"from", timeParameter(filter.From), "to", timeParameter(filter.To), "contains", filter.Contains, "header", filter.Header)
	return listOf[StoredMessage](ctx, c, "/api/v1/messages", query, "messages")
}

// PartitionMessages lists every retained message of a partition, newest first. Of a partition with both kinds
// of messages, it lists the ordered ones.
func (c *Client) PartitionMessages(ctx context.Context, queue, partition string) iter.Seq2[StoredMessage, error] {
	return c.partitionMessages(ctx, queue, partition, false)
}

// UnorderedPartitionMessages is [Client.PartitionMessages] for the unordered messages.
func (c *Client) UnorderedPartitionMessages(ctx context.Context, queue, partition string) iter.Seq2[StoredMessage, error] {
	return c.partitionMessages(ctx, queue, partition, true)
}

func (c *Client) partitionMessages(ctx context.Context, queue, partition string, unordered Unordered) iter.Seq2[StoredMessage, error] {
	return func(yield func(StoredMessage, error) bool) {
		query := pageQueryOf(payloadPageSize, "queue", queue, "partition", partition, "ordered", unordered.parameter())
		for {
			var page struct {
				Messages  []json.RawMessage `json:"messages"`
				NextStart *int64            `json:"nextStart"`
			}
			err := c.Do(ctx, Request{Path: "/api/v1/partitions/messages", Query: query}, &page)
			if !yieldResults(page.Messages, err, yield) || page.NextStart == nil {
				return
			}
			query.Set("start", strconv.FormatInt(*page.NextStart, 10))
		}
	}
}

// Message returns the newest message of a partition that has the transaction id.
func (c *Client) Message(ctx context.Context, partitionID, transactionID string) (StoredMessage, error) {
	return callFor[StoredMessage](ctx, c, Request{Path: Path(messagePath, partitionID, transactionID)})
}

// MessageAt returns the message at an offset. In a partition with both kinds of messages, that is the ordered one.
func (c *Client) MessageAt(ctx context.Context, queue, partition string, offset int64) (StoredMessage, error) {
	return c.messageAt(ctx, queue, partition, offset, false)
}

// UnorderedMessageAt is [Client.MessageAt] for the unordered messages.
func (c *Client) UnorderedMessageAt(ctx context.Context, queue, partition string, offset int64) (StoredMessage, error) {
	return c.messageAt(ctx, queue, partition, offset, true)
}

func (c *Client) messageAt(ctx context.Context, queue, partition string, offset int64, unordered Unordered) (StoredMessage, error) {
	return callFor[StoredMessage](ctx, c, Request{
		Path:  Path("/api/v1/partitions/messages/%s", strconv.FormatInt(offset, 10)),
		Query: queryOf("queue", queue, "partition", partition, "ordered", unordered.parameter()),
	})
}

// Trace is an event that a consumer recorded about a message.
type Trace struct {
	Original
	EventType string          `json:"event_type"`
	Names     []string        `json:"trace_names"`
	Group     string          `json:"consumer_group"`
	Data      json.RawMessage `json:"data"`
	CreatedAt time.Time       `json:"created_at"`
}

// MessageTraces lists the traces of a message, oldest first. They outlive the message.
func (c *Client) MessageTraces(ctx context.Context, partitionID, transactionID string) iter.Seq2[Trace, error] {
	return listOf[Trace](ctx, c, Path("/api/v1/traces/%s/%s", partitionID, transactionID), pageQueryOf(payloadPageSize), "traces")
}
