package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
)

// ErrStateConflict means that a row of state did not have the version that a cycle expected.
var ErrStateConflict = errors.New("the state has changed")

// StateOp changes one key of the state in a [Cycle].
type StateOp struct {
	Key string
	// Value is stored under the key, encoded by encoding/json. Delete removes the key instead.
	Value  any
	Delete bool
	// IfVersion rolls the cycle back unless the row has this version. 0 expects no row.
	IfVersion *int64
}

// Cycle is one step of a stream query in one source partition.
type Cycle struct {
	QueryID string
	// Source holds all messages that a pop delivered from the partition. The cycle completes them.
	Source []*Message
	// KeepLease commits a part of the batch. Source then holds only the next messages of the batch,
	// and the lease stays for the rest.
	KeepLease bool
	// Redeliver ends the lease without completing Source. State and Push are still committed.
	Redeliver bool
	// PartitionID names the partition of a cycle without Source, which needs no lease.
	PartitionID string
	// State is applied in order.
	State []StateOp
	// Push holds the messages for sink queues.
	Push []Outgoing
}

// CycleResult describes a committed cycle.
type CycleResult struct {
	// Acked counts the completed source messages, and Duplicates the sink messages that were skipped.
	Acked, Duplicates int
	LeaseReleased     bool
}

// CycleError means that a cycle was rolled back. By its code, it matches [ErrLeaseLost],
// [ErrStateConflict], [ErrNotFound] or [ErrInvalid].
type CycleError struct {
	Code, Message string
	// AckCode says why the ack was rejected, if Code is ack_rejected.
	AckCode AckCode
}

func (e *CycleError) Error() string {
	return "the cycle was rolled back: " + withDetail(e.Code, e.Message)
}

// Is reports whether target is the kind of this error.
func (e *CycleError) Is(target error) bool {
	switch e.Code {
	case "ack_rejected":
		return target == ErrLeaseLost
	case "state_conflict":
		return target == ErrStateConflict
	case "query_not_found", "partition_not_found":
		return target == ErrNotFound
	}
	return target == ErrInvalid && e.Code == "bad_request"
}

// CommitCycle commits the state, the sink messages and the ack together, so that every source
// message takes effect exactly once. A cycle with Source is repeated after a lost response, and then
// fails with [ErrLeaseLost] if the first attempt was committed. After that error, pop again: what
// was not committed is delivered again.
func (c *Client) CommitCycle(ctx context.Context, cycle Cycle) (CycleResult, error) {
	body, err := c.cycleBody(ctx, cycle)
	if err != nil {
		return CycleResult{}, err
	}
	var response struct {
		Success     bool
		Code, Error string
		AckCode     AckCode                     `json:"ack_code"`
		Pushed      []struct{ Dups []struct{} } `json:"push_results"`
		Ack         struct {
			Count         int
			LeaseReleased bool `json:"lease_released"`
		} `json:"ack_result"`
	}
	request := Request{Method: http.MethodPost, Path: "/streams/v1/cycle", Body: body, Idempotent: len(cycle.Source) > 0}
	if err := c.Do(ctx, request, &response); err != nil {
		return CycleResult{}, err
	}
	if !response.Success {
		return CycleResult{}, &CycleError{Code: response.Code, Message: response.Error, AckCode: response.AckCode}
	}
	result := CycleResult{LeaseReleased: response.Ack.LeaseReleased}
	if !cycle.Redeliver {
		result.Acked = response.Ack.Count
	}
	for _, partition := range response.Pushed {
		result.Duplicates += len(partition.Dups)
	}
	return result, nil
}

func (c *Client) cycleBody(ctx context.Context, cycle Cycle) (json.RawMessage, error) {
	members := map[string]any{"query_id": cycle.QueryID, "partition_id": cycle.PartitionID}
	if err := cycle.addAck(members); err != nil {
		return nil, err
	}
	ops := make([]map[string]any, len(cycle.State))
	for i, op := range cycle.State {
		var err error
		if ops[i], err = op.members(); err != nil {
			return nil, fmt.Errorf("state key %q: %w", op.Key, err)
		}
	}
	members["state_ops"] = ops
	body, err := encodeJSON(members)
	if err != nil {
		return nil, invalid("encode the cycle: %w", err)
	}
	items, err := c.prepareUndelayed(ctx, "a cycle", cycle.Push)
	if err != nil {
		return nil, err
	}
	// The sink messages are appended by hand, so that their payloads stay as they are.
	body = append(body[:len(body)-1], `,"push_items":`...)
	return append(appendItems(body, items), '}'), nil
}

// addAck adds the members that follow from Source.
func (c Cycle) addAck(members map[string]any) error {
	switch {
	case len(c.Source) == 0 && (c.PartitionID == "" || c.KeepLease || c.Redeliver):
		return invalid("a cycle without Source needs a PartitionID, and has no lease to keep or end")
	case len(c.Source) == 0:
		return nil
	case c.KeepLease && c.Redeliver:
		return invalid("set only one of KeepLease and Redeliver")
	}
	last := c.Source[len(c.Source)-1]
	for _, m := range c.Source {
		if m.Unordered {
			return invalid("the source of a cycle must be ordered messages, because a stream query keeps state for each partition")
		}
		if m.PartitionID != last.PartitionID || m.LeaseID != last.LeaseID || c.PartitionID != "" && c.PartitionID != m.PartitionID {
			return invalid("the source of a cycle must be from one partition and one pop")
		}
	}
	status := AckCompleted
	if c.Redeliver {
		status = AckRetry
	}
	members["partition_id"], members["consumer_group"], members["release_lease"] = last.PartitionID, last.Group, !c.KeepLease
	members["ack"] = map[string]any{
		"leaseId": last.LeaseID, "status": status, "count": len(c.Source), "transactionId": last.TransactionID,
		"offset": last.Offset, // the id can occur again later in the batch
	}
	return nil
}

func (op StateOp) members() (map[string]any, error) {
	members := map[string]any{"type": "delete", "key": op.Key, "expected_version": op.IfVersion}
	switch {
	case op.Delete && op.Value != nil:
		return nil, invalid("set only one of Value and Delete")
	case op.Delete:
		return members, nil
	}
	value, err := encodePayload(op.Value)
	members["type"], members["value"] = "upsert", value
	return members, err
}
