package client

import (
	"context"
	"encoding/json"
	"iter"
	"time"
)

// Unordered is true for messages that were sent without order. A partition keeps them in a second log, which has its
// own id and offsets, so a list can have a name twice. A call that takes an offset means the ordered log, unless
// Unordered is set or the partition has no such log.
//
// In JSON it is the member "ordered", and so has the opposite value.
type Unordered bool

// MarshalJSON implements [json.Marshaler].
func (u Unordered) MarshalJSON() ([]byte, error) { return json.Marshal(!bool(u)) }

// UnmarshalJSON implements [json.Unmarshaler].
func (u *Unordered) UnmarshalJSON(data []byte) error {
	ordered := true
	err := json.Unmarshal(data, &ordered)
	*u = Unordered(!ordered)
	return err
}

// parameter returns the value of the query parameter "ordered", which is empty for the default.
func (u Unordered) parameter() string {
	if u {
		return "false"
	}
	return ""
}

// Partition is one log of a partition, with its live counts.
type Partition struct {
	Original
	ID          string    `json:"id"`
	Name        string    `json:"name"`
	Queue       string    `json:"queue"`
	Unordered   Unordered `json:"ordered,omitempty"`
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
// Of a partition with both kinds of messages, it describes the ordered ones.
func (c *Client) Partition(ctx context.Context, queue, name string) (Partition, error) {
	return c.partition(ctx, queue, name, false)
}

// UnorderedPartition is [Client.Partition] for the unordered messages.
func (c *Client) UnorderedPartition(ctx context.Context, queue, name string) (Partition, error) {
	return c.partition(ctx, queue, name, true)
}

func (c *Client) partition(ctx context.Context, queue, name string, unordered Unordered) (Partition, error) {
	return callFor[Partition](ctx, c, Request{Path: Path(queuePath+"/partitions/%s", queue, name), Query: queryOf("ordered", unordered.parameter())})
}
