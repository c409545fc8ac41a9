package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"
)

// MaxFetchEntries is the most entries of one [Client.Fetch].
const MaxFetchEntries = 1024

// Errors of reads by offset.
var (
	// ErrOffsetOutOfRange means that an offset is no longer stored, or beyond the next one to be written.
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrPartitionReplaced means that the partition to which an offset belongs was removed. Its name starts again at offset 0.
	ErrPartitionReplaced = errors.New("the partition was removed")
	// ErrPopMaintenance means that the broker withholds all messages until pop maintenance ends.
	ErrPopMaintenance = errors.New("pop maintenance is on, so the broker withholds all messages")
)

// The codes of a [FetchError] that have a sentinel.
const (
	codeUnknownQueue = "UNKNOWN_TOPIC_OR_PARTITION"
	codeReplaced     = "PARTITION_REPLACED"
	codeOutOfRange   = "OFFSET_OUT_OF_RANGE"
)

// Record is a message that was read by its offset. It has no lease and cannot be acknowledged.
type Record struct {
	Queue, Partition string
	Unordered        Unordered `json:"ordered,omitempty"`
	Offset           int64
	TransactionID    string
	Data             json.RawMessage
	Headers          map[string]string
	CreatedAt        time.Time
	// ReplayOf is set if the message is a replayed dead letter.
	ReplayOf *ReplayOf `json:",omitempty"`
	// These are as in a [Message]. A reader that stores its offset must store PartitionID and Unordered with it.
	ID, PartitionID, TraceID, ProducerSub string `json:",omitempty"`
}

// Decode decodes the payload into value.
func (r *Record) Decode(value any) error { return (&Message{Data: r.Data}).Decode(value) }

// FetchEntry asks for the messages of one partition from an offset on.
type FetchEntry struct {
	Queue string `json:"queue"`
	// Partition defaults to DefaultPartition. One that does not exist yet reads as empty.
	Partition string `json:"partition,omitempty"`
	// Unordered selects the partition's unordered messages.
	Unordered Unordered `json:"ordered,omitempty"`
	Offset    int64     `json:"offset"`
	// PartitionID is that of the result or record from which Offset was taken. If that partition was
	// removed since, the entry fails with [ErrPartitionReplaced].
	PartitionID string `json:"partitionId,omitempty"`
	// MaxBytes limits the JSON of the records, except for the first. The broker's default is 1 MiB.
	MaxBytes int `json:"maxBytes,omitempty"`
}

// FetchResult is the broker's result for one [FetchEntry].
type FetchResult struct {
	// Records are consecutive, except that replays for one group are left out. There may be none although
	// the offset is below HighWatermark, if the response is full or the queue delays its messages.
	Records []*Record
	// LogStart is the lowest offset that is stored, and HighWatermark the next one to be written.
	LogStart, HighWatermark int64
	// PartitionID is empty while the partition does not exist.
	PartitionID string
	// Unordered says which of the partition's logs was read.
	Unordered Unordered
	// Err is a [*FetchError] if the entry could not be read.
	Err error
}

// FetchError says why a queue or partition cannot be read. It matches [ErrNotFound] if the queue
// does not exist, and [ErrOffsetOutOfRange] or [ErrPartitionReplaced] if the position is wrong.
type FetchError struct {
	Queue, Partition string
	Offset           int64
	// Code and Detail are the entry's error and detail, for example segment_corrupt.
	Code, Detail string
}

func (e *FetchError) Error() string {
	switch {
	case e.Code == codeUnknownQueue:
		return fmt.Sprintf("queue %q does not exist", e.Queue)
	case e.Partition == "":
		return fmt.Sprintf("queue %q: %s", e.Queue, withDetail(e.Code, e.Detail))
	}
	return fmt.Sprintf("queue %q, partition %q, offset %d: %s", e.Queue, e.Partition, e.Offset, withDetail(e.Code, e.Detail))
}

// Is reports whether target is the kind of this error.
func (e *FetchError) Is(target error) bool {
	return target == ErrNotFound && e.Code == codeUnknownQueue || target == ErrOffsetOutOfRange && e.Code == codeOutOfRange ||
		target == ErrPartitionReplaced && e.Code == codeReplaced
}

// fetchedEntry is a result as the API sends it.
type fetchedEntry struct {
	Queue, Partition, PartitionID, Error, Detail string
	Unordered                                    Unordered `json:"ordered"`
	LogStartOffset, HighWatermark                int64
	Records                                      []struct {
		Offset        int64
		TransactionID string
		Payload       json.RawMessage
		Headers       map[string]string
		TS            time.Time
		ReplayOf      *ReplayOf

		ID, TraceID, ProducerSub string
	}
}

func (e fetchedEntry) result(offset int64) FetchResult {
	result := FetchResult{LogStart: e.LogStartOffset, HighWatermark: e.HighWatermark, PartitionID: e.PartitionID, Unordered: e.Unordered}
	if e.Error != "" {
		result.Err = &FetchError{Queue: e.Queue, Partition: e.Partition, Offset: offset, Code: e.Error, Detail: e.Detail}
	}
	for _, r := range e.Records {
		result.Records = append(result.Records, &Record{
			Queue: e.Queue, Partition: e.Partition, PartitionID: e.PartitionID, Unordered: e.Unordered, Offset: r.Offset, TransactionID: r.TransactionID,
			Data: r.Payload, Headers: r.Headers, CreatedAt: r.TS, ReplayOf: r.ReplayOf, ID: r.ID, TraceID: r.TraceID, ProducerSub: r.ProducerSub,
		})
	}
	return result
}

// Fetch reads partitions from the given offsets, without a lease and without moving a cursor. If no
// entry has a record, it waits for one for up to wait. [Client.Read] keeps the offsets for you.
//
// There is one result for each entry. If some entries fail, or the error is [ErrPopMaintenance],
// Fetch returns all results together with the errors.
func (c *Client) Fetch(ctx context.Context, wait time.Duration, entries ...FetchEntry) ([]FetchResult, error) {
	results, err := c.fetch(ctx, wait, entries)
	failures := []error{err}
	for _, result := range results {
		failures = append(failures, result.Err)
	}
	return results, errors.Join(failures...)
}

// fetch is Fetch, but leaves the errors of entries in their results.
func (c *Client) fetch(ctx context.Context, wait time.Duration, entries []FetchEntry) ([]FetchResult, error) {
	switch {
	case wait < 0:
		return nil, invalid("the wait of a fetch is %s; it must not be negative", wait)
	case len(entries) > MaxFetchEntries:
		return nil, invalid("a fetch has %d entries; at most %d are allowed", len(entries), MaxFetchEntries)
	case len(entries) == 0:
		return nil, nil
	}
	var response struct {
		Entries []fetchedEntry
		Paused  bool
	}
	body := map[string]any{"entries": entries, "maxWaitMs": roundUp(wait, time.Millisecond)}
	if err := c.Do(ctx, Request{Method: http.MethodPost, Path: "/api/v1/fetch", Body: body, Wait: wait, Idempotent: true}, &response); err != nil {
		return nil, err
	}
	if len(response.Entries) != len(entries) {
		return nil, fmt.Errorf("the response to a fetch of %d entries has %d results", len(entries), len(response.Entries))
	}
	results := make([]FetchResult, len(entries))
	for i, entry := range response.Entries {
		results[i] = entry.result(entries[i].Offset)
	}
	if response.Paused {
		return results, ErrPopMaintenance
	}
	return results, nil
}
