package client

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"time"
)

// writeTimeLag exceeds the second by which a partition's LastWriteAt can trail its newest message.
const writeTimeLag = 2 * time.Second

// ChangedPartition is a partition with the offsets that it stores.
type ChangedPartition struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Unordered Unordered `json:"ordered,omitempty"`
	// LogStart is the first stored offset and LastOffset the last. If there is none, LogStart is higher.
	LogStart   int64 `json:"logStart"`
	LastOffset int64 `json:"lastOffset"`
	// LastWriteAt can be up to a second before the newest message.
	LastWriteAt time.Time `json:"lastWriteAt"`
}

// ChangedPage is one page of [Client.ChangedPartitions].
type ChangedPage struct {
	Partitions []ChangedPartition
	// SafeTime is a time before which no further write can appear. Pass that of the first page as
	// since to the next listing.
	SafeTime time.Time
	// SafeTimeDegraded reports that the broker could not see all database sessions, and assumed a
	// limit on the length of their transactions.
	SafeTimeDegraded bool
	// next is the token of the next page, or empty after the last.
	next string
}

// ChangedPartitions lists the partitions of a queue that were written since a time, ordered by
// their last write; one that is written meanwhile can appear again. With the zero time, it lists
// all partitions once, by name. There is at least one page, which may be empty.
func (c *Client) ChangedPartitions(ctx context.Context, queue string, since time.Time) iter.Seq2[ChangedPage, error] {
	return func(yield func(ChangedPage, error) bool) {
		for after := ""; ; {
			page, err := c.changedPage(ctx, queue, since, after)
			if !yield(page, err) || page.next == "" {
				return
			}
			after = page.next
		}
	}
}

func (c *Client) changedPage(ctx context.Context, queue string, since time.Time, after string) (ChangedPage, error) {
	entry := struct {
		Queue string    `json:"queue"`
		Since time.Time `json:"since,omitzero"`
		After string    `json:"after,omitempty"`
	}{queue, since.UTC(), after}
	var response struct {
		SafeTime         time.Time
		SafeTimeDegraded bool
		Entries          []struct {
			Partitions  []ChangedPartition
			Next, Error string
		}
	}
	body := map[string]any{"entries": []any{entry}}
	if err := c.Do(ctx, Request{Method: http.MethodPost, Path: "/api/v1/partitions/changed", Body: body, Idempotent: true}, &response); err != nil {
		return ChangedPage{}, err
	}
	if len(response.Entries) != 1 {
		return ChangedPage{}, fmt.Errorf("the list of the partitions of one queue has %d results", len(response.Entries))
	}
	result := response.Entries[0]
	if result.Error != "" {
		return ChangedPage{}, &FetchError{Queue: queue, Code: result.Error}
	}
	return ChangedPage{result.Partitions, response.SafeTime, response.SafeTimeDegraded, result.Next}, nil
}
