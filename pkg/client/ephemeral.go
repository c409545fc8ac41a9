package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"
)

// MaxEphemeralBatch is the most messages or acks of one call on an ephemeral queue.
const MaxEphemeralBatch = 10_000

// EphemeralQueue is a queue in the memory of one broker, whose messages are lost when that broker
// stops. A durable queue of the same name is unrelated.
type EphemeralQueue struct {
	client *Client
	name   string
}

// Ephemeral returns the ephemeral queue of that name. The first push or pop creates it.
func (c *Client) Ephemeral(name string) EphemeralQueue { return EphemeralQueue{c, name} }

// EphemeralOutgoing is a message to send to an ephemeral queue.
type EphemeralOutgoing struct {
	// Payload is encoded by encoding/json. A json.RawMessage is sent byte for byte.
	Payload any
	Headers map[string]string
}

// Push stores all messages in the partition, or none. An empty partition is DefaultPartition.
// There is no deduplication, so a request that may have taken effect is not repeated.
func (q EphemeralQueue) Push(ctx context.Context, partition string, messages ...EphemeralOutgoing) error {
	if len(messages) == 0 {
		return nil
	}
	var body json.RawMessage
	var destination partitionKey
	for i, m := range messages {
		item, err := q.client.prepare(ctx, Outgoing{Queue: q.name, Partition: partition, Payload: m.Payload, Headers: m.Headers})
		if err != nil {
			return fmt.Errorf("message %d: %w", i, err)
		}
		switch key := (partitionKey{queue: item.queue, partition: item.partition}); {
		case i == 0:
			destination = key
			body = appendString(append(body, `{"queue":`...), item.queue)
			body = appendString(append(body, `,"partition":`...), item.partition)
			body = append(body, `,"messages":[{`...)
		case key != destination:
			return invalid("OnSend gave message %d another queue or partition than the first; an ephemeral push has only one", i)
		default:
			body = append(body, ",{"...)
		}
		body = appendContent(body, item.headers, item.payload)
	}
	return q.client.Do(ctx, Request{Method: http.MethodPost, Path: "/api/v1/ephemeral/push", Body: append(body, "]}"...)}, nil)
}

// EphemeralPopOptions selects the messages of [EphemeralQueue.Pop].
type EphemeralPopOptions struct {
	// Partition restricts the pop to one partition.
	Partition string
	// Group is the consumer group. Empty means the default group.
	Group string
	// Batch is the most messages to return. The default is 1.
	Batch int
	// Wait is how long to wait for messages. With zero, the pop returns at once.
	Wait time.Duration
	// AutoAck settles the messages as they are delivered. They are lost if the response is,
	// so the pop is then not repeated, and its error matches [ErrOutcomeUnknown].
	AutoAck bool
}

// EphemeralMessage is a message that a pop of an ephemeral queue delivered.
type EphemeralMessage struct {
	ID        string            `json:"id"`
	Partition string            `json:"partition"`
	Data      json.RawMessage   `json:"payload"`
	Headers   map[string]string `json:"headers,omitempty"`
	// Attempts counts the earlier deliveries to this group.
	Attempts int `json:"attempts"`
}

// Decode decodes the payload into value.
func (m *EphemeralMessage) Decode(value any) error { return (&Message{Data: m.Data}).Decode(value) }

// Pop leases the oldest messages that the group has not received. Each has a lease of its own.
func (q EphemeralQueue) Pop(ctx context.Context, options EphemeralPopOptions) ([]*EphemeralMessage, error) {
	if options.Batch < 0 || options.Wait < 0 {
		return nil, invalid("the batch and wait of a pop must not be negative")
	}
	query := queryOf("queue", q.name, "partition", options.Partition, "group", options.Group, "batch", strconv.Itoa(max(options.Batch, 1)))
	if options.Wait > 0 {
		query.Set("wait", "true")
		query.Set("timeout", strconv.FormatInt(roundUp(options.Wait, time.Millisecond), 10))
	}
	if options.AutoAck {
		query.Set("autoAck", "true")
	}
	var response struct{ Messages []*EphemeralMessage }
	err := q.client.Do(ctx, Request{Path: "/api/v1/ephemeral/pop", Query: query, Wait: options.Wait}, &response)
	return response.Messages, err
}

// EphemeralAck acknowledges one message of an ephemeral queue, and no earlier one.
type EphemeralAck struct {
	ID string `json:"id"`
	// Status defaults to AckCompleted. AckFailed and AckRetry deliver the message again.
	Status AckStatus `json:"status,omitempty"`
}

// EphemeralOutcome is the effect of an [EphemeralAck].
type EphemeralOutcome string

// The outcomes of an ephemeral ack.
const (
	// EphemeralAcked means that the message is settled for the group.
	EphemeralAcked EphemeralOutcome = "acked"
	// EphemeralRedelivered means that the message is available again, unless it was dropped.
	EphemeralRedelivered EphemeralOutcome = "redelivered"
	// EphemeralUnknown means that this queue and group have no such lease.
	EphemeralUnknown EphemeralOutcome = "unknown"
	// EphemeralStale means that the queue has moved, or its broker has restarted, since the pop.
	EphemeralStale EphemeralOutcome = "stale"
)

// EphemeralAckResult is the broker's result for one ephemeral ack.
type EphemeralAckResult struct {
	ID      string           `json:"id"`
	Outcome EphemeralOutcome `json:"outcome"`
	// Dropped reports that the message has reached the retry limit and is not delivered again.
	Dropped bool `json:"dropped,omitempty"`
}

// Ack acknowledges messages that the group popped. If some have no lease, it returns all results
// and an error that matches [ErrLeaseLost].
func (q EphemeralQueue) Ack(ctx context.Context, group string, acks ...EphemeralAck) ([]EphemeralAckResult, error) {
	if len(acks) == 0 {
		return nil, nil
	}
	for _, ack := range acks {
		if s := ack.Status; s != "" && s != AckCompleted && s != AckFailed && s != AckRetry {
			return nil, invalid("the status %q of an ephemeral ack is not one of completed, failed and retry", s)
		}
	}
	body := struct {
		Queue string         `json:"queue"`
		Group string         `json:"group,omitempty"`
		Acks  []EphemeralAck `json:"acks"`
	}{q.name, group, acks}
	var response struct{ Results []EphemeralAckResult }
	if err := q.client.Do(ctx, Request{Method: http.MethodPost, Path: "/api/v1/ephemeral/ack", Body: body}, &response); err != nil {
		return nil, err
	}
	if len(response.Results) != len(acks) {
		return nil, fmt.Errorf("the response to %d acks has %d results", len(acks), len(response.Results))
	}
	var rejections []error
	for _, r := range response.Results {
		if r.Outcome != EphemeralAcked && r.Outcome != EphemeralRedelivered {
			rejections = append(rejections, fmt.Errorf("message %q is %s: %w", r.ID, r.Outcome, ErrLeaseLost))
		}
	}
	return response.Results, errors.Join(rejections...)
}
