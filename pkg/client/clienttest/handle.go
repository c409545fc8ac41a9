// Package clienttest tests code that uses the SDK, without a broker. [Handle] runs a handler on one
// message, and a [Recorder] provides a client and reports what was sent through it.
package clienttest

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/queenmq/queen/pkg/client"
)

// Result is what a consumer would do with a handled message.
type Result struct {
	// Status is the status of the ack.
	Status client.AckStatus
	// Delay is the delay of client.RetryAfter.
	Delay time.Duration
	// Err is the handler's error, a *client.PanicError, or the reason why the payload did not decode.
	Err error
}

// Handle runs a handler as a consumer would, on the first delivery of a message.
func Handle[T any](ctx context.Context, handler client.Handler[T], message client.Outgoing, middleware ...client.Middleware) Result {
	return HandleMessage(ctx, handler, NewMessage(message), middleware...)
}

// HandleMessage is [Handle] for a message from [NewMessage] that the test has changed, for example
// to a later Attempt.
func HandleMessage[T any](ctx context.Context, handler client.Handler[T], m *client.Message, middleware ...client.Middleware) Result {
	err := handler.Wrap(middleware...)(ctx, m)
	ack := m.Outcome(ctx, err)
	return Result{Status: ack.Status, Delay: ack.Delay, Err: err}
}

// NewMessage returns the message as a pop would deliver it. The queue defaults to "test", which is
// also the group. It panics if the payload cannot be encoded, which is a mistake in the test.
func NewMessage(message client.Outgoing) *client.Message {
	data, raw := message.Payload.(json.RawMessage)
	if !raw {
		var err error
		if data, err = json.Marshal(message.Payload); err != nil {
			panic(fmt.Sprintf("clienttest: encode the payload: %v", err))
		}
	}
	return &client.Message{
		ID: newUUID(), Queue: cmp.Or(message.Queue, "test"), Group: "test",
		Partition: cmp.Or(message.Partition, client.DefaultPartition), PartitionID: newUUID(), Unordered: message.Unordered,
		TransactionID: cmp.Or(message.TransactionID, rand.Text()), Data: data, Headers: maps.Clone(message.Headers),
		CreatedAt: time.Now().UTC(), LeaseID: newUUID(), DeliveryAttempt: 1, Attempt: 1,
	}
}

func newUUID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // It never fails.
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
