package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"
)

// ErrQueryChanged means that a stream query is registered with another ConfigHash.
var ErrQueryChanged = errors.New("the stream query is registered with another config hash")

// StreamQuery describes a computation that reads a queue and keeps state for each partition.
type StreamQuery struct {
	Name string `json:"name"`
	// SourceQueue is required and SinkQueue optional. Both are only shown in the list.
	SourceQueue string `json:"source_queue"`
	SinkQueue   string `json:"sink_queue,omitempty"`
	// ConfigHash identifies the shape of the state, so that a changed query does not read old state.
	ConfigHash string `json:"config_hash"`
	// Reset deletes the state if the stored hash differs. Stop the old runners first.
	Reset bool `json:"reset,omitempty"`
}

// StreamRegistration is the result of [Client.RegisterStreamQuery].
type StreamRegistration struct {
	QueryID string `json:"query_id"`
	// Fresh reports that the call created the query, and Reset that it deleted the state.
	Fresh bool `json:"fresh"`
	Reset bool `json:"reset"`
}

// RegisterStreamQuery creates a query or finds the existing one. Without Reset, another hash is an
// error that matches [ErrQueryChanged].
func (c *Client) RegisterStreamQuery(ctx context.Context, query StreamQuery) (registration StreamRegistration, err error) {
	err = c.Do(ctx, Request{Method: http.MethodPost, Path: "/streams/v1/queries", Body: query, Idempotent: true}, &registration)
	if e, ok := errors.AsType[*Error](err); ok && e.StatusCode == http.StatusConflict {
		err = fmt.Errorf("%w: %w", ErrQueryChanged, err)
	}
	return registration, err
}

// StreamQuerySummary is a stream query in a list.
type StreamQuerySummary struct {
	StreamQuery
	QueryID   string    `json:"query_id"`
	CreatedAt time.Time `json:"created_at"`
	// UpdatedAt is the time of the last registration.
	UpdatedAt time.Time `json:"updated_at"`
	// Clearing reports that a reset or a deletion has removed only a part of the state.
	Clearing   bool  `json:"clearing"`
	StateRows  int64 `json:"state_rows"`
	StateBytes int64 `json:"state_bytes"`
}

// StreamQueries lists the stream queries by name.
func (c *Client) StreamQueries(ctx context.Context) iter.Seq2[StreamQuerySummary, error] {
	return listOf[StreamQuerySummary](ctx, c, "/streams/v1/queries", nil, "queries")
}

// DeleteStreamQuery deletes a query and its state, and reports whether it existed. The consumer
// group stays.
func (c *Client) DeleteStreamQuery(ctx context.Context, name string) (bool, error) {
	var response struct{ Deleted bool }
	err := c.Do(ctx, Request{Method: http.MethodDelete, Path: Path("/streams/v1/queries/%s", name), Idempotent: true}, &response)
	return response.Deleted, err
}

// StateFilter selects rows of state. A row must pass all filters that are set.
type StateFilter struct {
	Keys      []string `json:"keys,omitempty"`
	KeyPrefix string   `json:"key_prefix,omitempty"`
	// RipeAtOrBefore keeps the rows whose value has a numeric windowEnd up to this number.
	RipeAtOrBefore *float64 `json:"ripe_at_or_before,omitempty"`
}

// StateRow is one key of the state of a stream query.
type StateRow struct {
	Key       string          `json:"key"`
	Value     json.RawMessage `json:"value"`
	UpdatedAt time.Time       `json:"updated_at"`
	// Version is for [StateOp.IfVersion].
	Version int64 `json:"version"`
}

// StreamState reads the state of a query in one source partition, in byte order of the keys.
func (c *Client) StreamState(ctx context.Context, queryID, partitionID string, filter StateFilter) ([]StateRow, error) {
	body := struct {
		StateFilter
		QueryID     string `json:"query_id"`
		PartitionID string `json:"partition_id"`
	}{filter, queryID, partitionID}
	var response struct{ Rows []StateRow }
	err := c.Do(ctx, Request{Method: http.MethodPost, Path: "/streams/v1/state/get", Body: body, Idempotent: true}, &response)
	return response.Rows, err
}
