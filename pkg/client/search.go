package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"
)

// MessageSearch says what [Client.SearchMessages] looks for. At least one of the first three fields is
// required, and all that are set must match.
type MessageSearch struct {
	// TransactionID is a whole id. White space and quotes around it, and the letter case of a UUID, do not matter.
	TransactionID string
	// Contains and Header are as in [MessageFilter], and so are the fields that narrow the search.
	Contains, Header string

	Queue, Partition, Namespace, Task, Status string
	From, To                                  time.Time

	// Limit is the largest number of messages on the page. Zero selects a default.
	Limit int
	// After is the Next of the previous page.
	After string
}

// SearchProgress says how far a search has come.
type SearchProgress struct {
	// Searched counts the messages or partitions that this call examined.
	Searched int64 `json:"searched"`
	// Unreadable counts the messages of this call that are damaged or need a missing encryption key.
	Unreadable int64 `json:"unreadable"`
	// Progress estimates the finished share of the whole search, from 0 to 1. It is nil without statistics.
	Progress *float64 `json:"progress"`
	Complete bool     `json:"complete"`
}

// MessageSearchPage is the result of one call of a search.
type MessageSearchPage struct {
	Messages []StoredMessage
	// DeadLetters have the transaction id, and come without their payloads. Only the first page has any.
	DeadLetters []DeadLetter
	Search      SearchProgress
	// Next is empty when the search is complete.
	Next string
}

// SearchMessages searches all stored messages, one partition after another. A call works for about a second
// at most, so repeat it until Next is empty, also after a page without messages.
func (c *Client) SearchMessages(ctx context.Context, search MessageSearch) (MessageSearchPage, error) {
	query := pageQueryOf(cmp.Or(search.Limit, payloadPageSize),
		"transactionId", search.TransactionID, "contains", search.Contains, "header", search.Header,
		"queue", search.Queue, "partition", search.Partition, "namespace", search.Namespace, "task", search.Task,
		"status", search.Status, "from", timeParameter(search.From), "to", timeParameter(search.To), "after", search.After)
	var response searchResponse
	if err := c.Do(ctx, Request{Path: "/api/v1/messages/search", Query: query}, &response); err != nil {
		return MessageSearchPage{}, err
	}
	page := MessageSearchPage{Search: response.Search, Next: response.Next}
	err := errors.Join(appendResults(&page.Messages, response.Messages), appendResults(&page.DeadLetters, response.DeadLetters))
	return page, err
}

// PartitionSearch says what [Client.SearchPartitions] looks for.
type PartitionSearch struct {
	// Contains is any part of the partition's name, in any letter case.
	Contains string
	// Queue is optional.
	Queue string
	// Limit and After are as in [MessageSearch].
	Limit int
	After string
}

// PartitionSearchPage is the result of one call of a search.
type PartitionSearchPage struct {
	Partitions []Partition
	Search     SearchProgress
	// Next is empty when the search is complete.
	Next string
}

// SearchPartitions finds partitions by a part of their name. Repeat it as described for [Client.SearchMessages].
func (c *Client) SearchPartitions(ctx context.Context, search PartitionSearch) (PartitionSearchPage, error) {
	query := pageQueryOf(cmp.Or(search.Limit, listPageSize), "contains", search.Contains, "queue", search.Queue, "after", search.After)
	var response searchResponse
	if err := c.Do(ctx, Request{Path: "/api/v1/resources/partitions", Query: query}, &response); err != nil {
		return PartitionSearchPage{}, err
	}
	page := PartitionSearchPage{Search: response.Search, Next: response.Next}
	err := appendResults(&page.Partitions, response.Partitions)
	return page, err
}

type searchResponse struct {
	Messages    []json.RawMessage `json:"messages"`
	DeadLetters []json.RawMessage `json:"deadLetters"`
	Partitions  []json.RawMessage `json:"partitions"`
	Search      SearchProgress    `json:"search"`
	Next        string            `json:"next"`
}

// appendResults decodes rows so that each keeps its [Original].
func appendResults[T any](to *[]T, rows []json.RawMessage) (err error) {
	yieldResults(rows, nil, func(result T, rowErr error) bool {
		if err = rowErr; err == nil {
			*to = append(*to, result)
		}
		return err == nil
	})
	return err
}
