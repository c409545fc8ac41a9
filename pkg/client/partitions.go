package client

import (
	"context"
	"iter"
	"time"
)

// Partition is a partition with its live counts.
type Partition struct {
	Original
	ID          string    `json:"id"`
	Name        string    `json:"name"`
	Queue       string    `json:"queue"`
	CreatedAt   time.Time `json:"createdAt"`
	LastWriteAt time.Time `json:"lastWriteAt"`
	// FirstOffset is the first retained message, and is above LastOffset if there is none.
	// LastOffset is the last message written, or -1.
	FirstOffset int64 `json:"firstOffset"`
	LastOffset  int64 `json:"lastOffset"`
	// Messages counts the retained messages, and Pending those that the slowest group has not passed.
	Messages int64 `json:"messages"`
	Pending  int64 `json:"pending"`
	// Lag is the age of the oldest pending message.
	Lag           Seconds `json:"lagSeconds"`
	DeadLetters   int64   `json:"deadLetters"`
	HaltedGroups  int     `json:"haltedGroups"`
	WaitingGroups int     `json:"waitingGroups"`
	PausedGroups  int     `json:"pausedGroups"`
	// Groups has the position of each group. Only [Client.Partition] sets it.
	Groups []Cursor `json:"groups"`
}

// PartitionFilter selects partitions. At least one field is required.
type PartitionFilter struct {
	Queue string
	// Prefix is the start of the partition's name.
	Prefix string
}

// Partitions lists partitions by name. An unknown queue has none.
func (c *Client) Partitions(ctx context.Context, filter PartitionFilter) iter.Seq2[Partition, error] {
	query := pageQueryOf(listPageSize, "queue", filter.Queue, "name", filter.Prefix)
	return listOf[Partition](ctx, c, "/api/v1/resources/partitions", query, "partitions")
}

// Partition returns a partition with the position of each group, or an error that matches [ErrNotFound].
func (c *Client) Partition(ctx context.Context, queue, name string) (Partition, error) {
	return callFor[Partition](ctx, c, Request{Path: Path(queuePath+"/partitions/%s", queue, name)})
}
